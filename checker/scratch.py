"""Folders for temporary files, which outlive no process for long."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

try:
    import fcntl
except ImportError:  # Windows
    fcntl = None  # type: ignore[assignment]

NAME, UNLOCKED = "roamcheck-scratch-", "roamcheck-new-"


@contextmanager
def scratch() -> Iterator[Path]:
    """A folder that is removed at the end.

    Folders of processes that were killed are removed first: nobody holds their lock.
    """
    if fcntl is None:  # without locks, an abandoned folder cannot be told from one in use
        with tempfile.TemporaryDirectory(prefix=UNLOCKED, ignore_cleanup_errors=True) as folder:
            yield Path(folder)
        return
    for left in Path(tempfile.gettempdir()).glob(f"{NAME}*"):
        with suppress(OSError):
            os.close(lock(left))
            shutil.rmtree(left, ignore_errors=True)
    path = Path(tempfile.mkdtemp(prefix=UNLOCKED))
    handle = lock(path)
    path = path.rename(path.with_name(path.name.replace(UNLOCKED, NAME)))
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)
        os.close(handle)


def lock(folder: Path) -> int:
    """Take the folder's lock until the answer, a file descriptor, is closed.

    Raises OSError where another process has it.
    """
    handle = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(handle)
        raise
    return handle
