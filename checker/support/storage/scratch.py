"""Locks on folders, and temporary folders that are cleaned up even if their process is killed."""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from roamcheck.nodes.support.quoting import printable

from .files import FileError

try:
    import fcntl
except ImportError:  # Windows
    fcntl = None  # type: ignore[assignment]

# The name prefix of scratch folders. A folder gets it only once it is locked, so that no other
# process removes the folder as abandoned.
LOCKED_PREFIX = "roamcheck-scratch-"
UNLOCKED_PREFIX = "roamcheck-new-"
LOCK_RETRIES = 20
RETRY_SECONDS = 0.05


@contextmanager
def scratch() -> Iterator[Path]:
    """Yield a locked temporary folder, and remove it afterwards.

    First removes the folders of killed processes, which are those whose lock is free.
    """
    if fcntl is None:  # without locks, an abandoned folder cannot be told from one in use
        with tempfile.TemporaryDirectory(
            prefix=UNLOCKED_PREFIX, ignore_cleanup_errors=True
        ) as folder:
            yield Path(folder)
        return
    for leftover in Path(tempfile.gettempdir()).glob(f"{LOCKED_PREFIX}*"):
        with suppress(OSError):
            os.close(lock(leftover))
            shutil.rmtree(leftover, ignore_errors=True)
    path = Path(tempfile.mkdtemp(prefix=UNLOCKED_PREFIX))
    handle = lock(path)
    path = path.rename(path.with_name(path.name.replace(UNLOCKED_PREFIX, LOCKED_PREFIX)))
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)
        os.close(handle)


@contextmanager
def exclusive(folder: Path) -> Iterator[None]:
    """Create the folder and lock it against other runs. Raises FileError if it is in use.

    Other errors are ignored. Some file systems have no locks, and a missing folder is reported
    later, on the first write.
    """
    handle = None
    try:
        if fcntl is not None:
            folder.mkdir(parents=True, exist_ok=True)
            handle = lock_patiently(folder)
    except BlockingIOError:
        raise FileError(
            f"{printable(str(folder))}: is in use by another run of roamcheck; wait for it to end,"
            " or name another folder"
        ) from None
    except (OSError, ValueError):
        pass
    try:
        yield
    finally:
        if handle is not None:
            # Closing is not enough: the caller's program may have forked a copy of the descriptor.
            fcntl.flock(handle, fcntl.LOCK_UN)
            os.close(handle)


def lock_patiently(folder: Path) -> int:
    """Lock the folder, retrying briefly: a killed run's child process may still hold the lock."""
    for _ in range(LOCK_RETRIES):
        with suppress(BlockingIOError):
            return lock(folder)
        time.sleep(RETRY_SECONDS)
    return lock(folder)


def lock(folder: Path) -> int:
    """Lock the folder and return a file descriptor; closing it releases the lock.

    Raises OSError if another process holds the lock.
    """
    handle = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(handle)
        raise
    return handle
