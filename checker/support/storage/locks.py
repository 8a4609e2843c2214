"""Locks on files and folders, which end with their process."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
lazy import msvcrt

from roamcheck.nodes.support.quoting import printable

from .files import FileError

try:
    import fcntl
except ImportError:  # Windows
    fcntl = None  # type: ignore[assignment]

HAS_LOCKS = fcntl is not None
LOCK_RETRIES = 20
RETRY_SECONDS = 0.05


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
    except OSError, ValueError:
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


def wait_for_lock(handle: int) -> None:
    """Lock an open file until it is closed. Raises OSError if its file system has no locks."""
    if fcntl is not None:
        fcntl.flock(handle, fcntl.LOCK_EX)
    elif sys.platform == "win32":
        os.lseek(handle, 1 << 30, os.SEEK_SET)  # nobody could read a byte that is locked
        msvcrt.locking(handle, msvcrt.LK_LOCK, 1)


def lock(path: Path, is_shared: bool = False) -> int:
    """Lock a file or folder and return a file descriptor; closing it releases the lock.

    Raises BlockingIOError if another process holds the lock, and OSError if there are no locks.
    """
    if fcntl is None:
        raise OSError("this system has no locks")
    handle = os.open(path, os.O_RDONLY)
    try:
        fcntl.flock(handle, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
    except OSError:
        os.close(handle)
        raise
    return handle
