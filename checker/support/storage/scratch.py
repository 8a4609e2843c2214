"""Temporary folders that are cleaned up even if their process is killed."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from .locks import HAS_LOCKS, lock

# The name prefix of scratch folders. A folder gets it only once it is locked, so that no other
# process removes the folder as abandoned.
LOCKED_PREFIX = "roamcheck-scratch-"
UNLOCKED_PREFIX = "roamcheck-new-"


@contextmanager
def scratch() -> Iterator[Path]:
    """Yield a locked temporary folder, and remove it afterwards.

    First removes the folders of killed processes, which are those whose lock is free.
    """
    if not HAS_LOCKS:  # without locks, an abandoned folder cannot be told from one in use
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
