"""Write files atomically, with one-line errors. `outputs.py` decides what may be replaced."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from roamcheck.nodes.support.quoting import printable

from .files import FileError


def privately(path: str, flags: int) -> int:
    """Create a file for its owner alone, since it keeps secrets unmasked. This is an `opener`."""
    return os.open(path, flags, 0o600)


def is_read_only(path: Path) -> bool:
    """Return whether a file is protected. To replace it would need only its folder's permission."""
    return os.path.isfile(path) and not (path.stat().st_mode & 0o222 and os.access(path, os.W_OK))


@contextmanager
def atomic_file(path: Path, durable: bool = False, private: bool = False) -> Iterator[BinaryIO]:
    """Yield a file that replaces `path` if the block succeeds. Raises OSError.

    A pipe or device is written directly, and a symbolic link is followed. Without `durable`, a
    crash of the host may leave an empty file under the final name. A `private` file is readable by
    its owner alone.
    """
    if path.exists() and not path.is_file():
        with path.open("wb") as file:
            yield file
        return
    path = Path(os.path.realpath(path))
    path.parent.mkdir(parents=True, exist_ok=True)
    # Parquet readers skip dot files. The name is cut so that the number fits into 255 bytes.
    name = os.fsencode(path.name)[:200].decode(errors="ignore")
    temporary = path.with_name(f".{name}.{int.from_bytes(os.urandom(6))}")
    try:
        with open(temporary, "xb", opener=privately if private else None) as file:
            if path.exists() and not private:
                temporary.chmod(stat.S_IMODE(path.stat().st_mode))
            yield file
            if durable:
                file.flush()
                os.fsync(file.fileno())
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)


@contextmanager
def write_errors(path: Path) -> Iterator[None]:
    """Turn the block's OSError into a FileError which says that `path` cannot be written."""
    try:
        yield
    except OSError as error:
        reason = error.strerror or error
        raise FileError(f"{printable(str(path))}: cannot be written: {reason}") from None


def encoded(content: str | bytes) -> bytes:
    """Return a text as UTF-8. It keeps its line endings on Windows too, so that hashes agree."""
    return content.encode(errors="backslashreplace") if isinstance(content, str) else content


def write_file(
    path: Path, content: str | bytes, durable: bool = False, private: bool = False
) -> None:
    """Replace the file atomically, whatever it holds. Raises FileError."""
    with write_errors(path), atomic_file(path, durable, private) as file:
        file.write(encoded(content))
