"""The folder of compiled kernels, which can be inspected without importing Numba."""

from __future__ import annotations

import os
import tempfile
from contextlib import suppress
from functools import cache
from pathlib import Path

from roamcheck.checker.storage.sources import digest

KERNELS = f"{__package__}.kernels"
COMPLETION_PREFIX = "complete-"
LOST_TIME_FILE = "lost-milliseconds"


@cache
def cache_folder() -> Path | None:
    """Return the cache folder for these sources, or None unless it is writable and private."""
    from platformdirs import user_cache_path  # small models never need it

    try:
        path = user_cache_path("roamcheck", appauthor=False) / f"loops-{digest(KERNELS)}"
        if path.is_absolute():  # it is relative if there is no home directory
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            status = path.stat()
            # Private: owned by this user, and not writable by the group or by others.
            is_private = os.name == "nt" or (
                status.st_uid == os.getuid() and not status.st_mode & 0o022
            )
            tempfile.TemporaryFile(dir=path).close()
            return path if is_private else None
    except (OSError, RuntimeError):  # RuntimeError: no home directory
        pass
    return None


def seems_complete() -> bool:
    """Return whether all kernels have been compiled, though perhaps for another platform."""
    folder = cache_folder()
    return folder is not None and any(folder.glob(f"{COMPLETION_PREFIX}*"))


def lost_seconds() -> float:
    """Return the estimated time that earlier searches have lost for want of compiled kernels."""
    if (folder := cache_folder()) is not None:
        with suppress(OSError, ValueError, OverflowError):
            return max(0, int((folder / LOST_TIME_FILE).read_bytes())) / 1000
    return 0


def add_lost_seconds(seconds: float) -> None:
    """Add to the stored time that searches have lost for want of compiled kernels."""
    if seconds > 0 and (folder := cache_folder()) is not None:
        with suppress(OSError):
            (folder / LOST_TIME_FILE).write_text(f"{1000 * (lost_seconds() + seconds):.0f}")
