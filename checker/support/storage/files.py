"""Read whole files of bounded size, with one-line errors."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from roamcheck.nodes.errors import UsageError, why_not_text
from roamcheck.nodes.support.parsing import LimitError
from roamcheck.nodes.support.quoting import printable

MAX_TRACE_BYTES = 128 << 20  # over 1 kB for each step of a run of the greatest `--steps`
MAX_MANIFEST_BYTES = 1 << 30  # large, since a sweep's manifest has a key for each configuration


class FileError(UsageError):
    """A file cannot be read or written. The message gives the path and the reason."""


def exists(name: str) -> bool:
    """Return whether the path exists. An invalid path does not."""
    try:
        return Path(name).exists()
    except OSError, ValueError:  # too long, or contains NUL
        return False


def read_text(name: str, limit: int = MAX_TRACE_BYTES) -> str:
    """Return the text of a regular file of at most `limit` bytes. Raises FileError.

    A byte-order mark is removed, and all line endings become LF.
    """
    with _reading(name, limit) as path:
        return path.read_text(encoding="utf-8-sig")


def read_bytes(name: str, limit: int) -> bytes:
    """Return the content of a regular file of at most `limit` bytes. Raises FileError."""
    with _reading(name, limit) as path:
        return path.read_bytes()


@contextmanager
def _reading(name: str, limit: int) -> Iterator[Path]:
    """Yield the path if the file is within `limit`, and turn a failure to read into a FileError."""
    where = printable(name)
    path = Path(name)
    try:
        size = path.stat().st_size  # first, since `is_file` hides every error
        if path.is_dir():
            raise FileError(f"{where}: is a folder; expected a file")
        if not path.is_file():
            raise FileError(f"{where}: is not a regular file")
        if size > limit:
            raise FileError(f"{where}: {size:,} bytes; at most {limit:,} are read")
        yield path
    except MemoryError:
        raise FileError(f"{where}: {LimitError.of_memory()}") from None
    except FileNotFoundError, NotADirectoryError:
        raise FileError(f"{where}: no such file") from None
    except UnicodeDecodeError as error:
        raise FileError(f"{where}: {why_not_text(error.object)}") from None
    except (OSError, ValueError) as error:
        if isinstance(error, FileError):
            raise
        raise FileError(
            f"{where}: cannot be read: {getattr(error, 'strerror', None) or error}"
        ) from None
