"""Write files atomically, with one-line errors. `outputs.py` decides what may be replaced."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path

from roamcheck.nodes.support.quoting import printable

from .files import FileError


def require_writable_folder(folder: Path) -> None:
    """Raise FileError unless `folder` is writable or can be created. Creates nothing."""
    try:
        nearest_existing = next(
            path for path in (folder.absolute(), *folder.absolute().parents) if path.exists()
        )
        with suppress(AttributeError, OSError):  # on Linux, avoid the slow import of `tempfile`
            return os.close(os.open(nearest_existing, os.O_TMPFILE | os.O_WRONLY, 0o600))
        from tempfile import TemporaryFile

        TemporaryFile(dir=nearest_existing).close()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise FileError(
            f"{printable(str(folder))}: cannot write files here: {reason}; name a writable folder"
        ) from None


def require_writable_file(path: Path) -> None:
    """Raise FileError unless `write_text` can write to `path`."""
    if path.is_dir():
        raise FileError(f"{printable(str(path))}: is a folder; expected a file")
    if path.is_file() or not path.exists():  # pipes and devices need no temporary file
        require_writable_folder(path.resolve().parent)


def write_text(path: Path, text: str) -> None:
    """Write the text atomically as UTF-8. Keep its line endings on Windows too, so hashes agree."""
    write_bytes(path, text.encode(errors="backslashreplace"))


def write_bytes(path: Path, content: bytes) -> None:
    """Replace the file atomically; a pipe or device is written directly. Raises FileError."""
    import tempfile

    try:
        if path.exists() and not path.is_file() and not path.is_dir():
            path.write_bytes(content)
            return
        path = path.resolve()
        path.parent.mkdir(parents=True, exist_ok=True)
        mode = stat.S_IMODE(path.stat().st_mode) if path.exists() else 0o666 & ~_umask()
        handle, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name[:40]}.")
        try:
            with os.fdopen(handle, "wb") as file:
                file.write(content)
            Path(temporary).chmod(mode)
            Path(temporary).replace(path)
        except BaseException:
            Path(temporary).unlink(missing_ok=True)
            raise
    except (OSError, ValueError, RuntimeError) as error:
        raise FileError(
            f"{printable(str(path))}: cannot be written:"
            f" {getattr(error, 'strerror', None) or error}"
        ) from None


def _umask() -> int:
    current = os.umask(0)  # it can be read only by setting it
    os.umask(current)
    return current
