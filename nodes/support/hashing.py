"""Hash the contents of files. Git may change the line endings of a text, which is no edit."""

from functools import cache
from hashlib import sha256
from pathlib import Path

BLOCK_BYTES = 1 << 20


def text_hash(data: bytes) -> str:
    """Return the SHA-256 of a text, with LF for each CRLF."""
    return sha256(data.replace(b"\r\n", b"\n")).hexdigest()


def data_hash(data: bytes) -> str:
    """Return the SHA-256 of a file that may be binary. As in Git, a NUL byte marks it as binary."""
    return sha256(data).hexdigest() if b"\0" in data else text_hash(data)


@cache
def file_hash(path: Path, version: object) -> str:
    """Hash a file of any size as `data_hash` does, but block by block. Raises OSError.

    The file is read once for each `version`, such as its size and time of change.
    """
    digest = sha256()
    with path.open("rb") as file:
        # A block ends with a line, so that it does not split a CRLF.
        while block := file.read(BLOCK_BYTES) + file.readline(BLOCK_BYTES):
            digest.update(block if b"\0" in block else block.replace(b"\r\n", b"\n"))
    return digest.hexdigest()
