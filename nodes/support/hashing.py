"""Hash the contents of files. Git may change the line endings of a text, which is no edit."""

from hashlib import sha256


def text_hash(data: bytes) -> str:
    """Return the SHA-256 of a text, with LF for each CRLF."""
    return sha256(data.replace(b"\r\n", b"\n")).hexdigest()


def data_hash(data: bytes) -> str:
    """Return the SHA-256 of a file that may be binary. As in Git, a NUL byte marks it as binary."""
    return sha256(data).hexdigest() if b"\0" in data else text_hash(data)
