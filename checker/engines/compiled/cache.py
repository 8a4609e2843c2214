"""The folder of compiled kernels, which can be inspected without importing Numba."""

from __future__ import annotations

import os
import tempfile
from functools import cache
from pathlib import Path

from roamcheck.checker.storage.sources import digest

KERNELS = f"{__package__}.kernels"
COMPLETION_PREFIX = "complete-"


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
