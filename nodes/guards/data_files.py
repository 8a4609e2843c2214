"""Observe which files a model reads, so that a search is not resumed after one has changed."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextvars import ContextVar
from hashlib import file_digest
from pathlib import Path
from types import FrameType

from roamcheck.nodes.analysis.origins import Origin, is_user_path, origin_of
from roamcheck.nodes.support.hashing import data_hash

MAX_TEXT_BYTES = 64 << 20  # a larger file is hashed as it is, without loading it into memory
# The folder of the model whose code is running, and the SHA-256 of each file that it has read. A
# hash is empty until a checkpoint needs it.
DATA_FILES = ContextVar[tuple[Path, dict[str, str]] | None]("data files", default=None)


def note_read(file: object, frame: FrameType | None) -> None:
    """Record `file`, if the user's code reads it, directly or through a library."""
    if (current := DATA_FILES.get()) is None or not isinstance(file, str | bytes | os.PathLike):
        return
    while frame is not None and origin_of(frame.f_globals) in (Origin.STANDARD, Origin.LIBRARY):
        frame = None if "importlib._boot" in frame.f_code.co_filename else frame.f_back
    if frame is not None and origin_of(frame.f_globals) is Origin.USER:
        (folder, hashes), path = current, os.path.abspath(os.fsdecode(file))
        if is_user_path(path) and not path.startswith(("/proc/", "/sys/")):
            hashes.setdefault(path.removeprefix(f"{folder}{os.sep}"), "")  # a project may be moved


def data_file_hashes(earlier: Iterable[str] = ()) -> dict[str, str]:
    """Return the hash of each file that the model has read, in this run or an `earlier` one."""
    folder, hashes = DATA_FILES.get() or (Path(), {})
    for name in [*hashes, *earlier]:
        if not hashes.get(name) and os.path.isfile(folder / name):
            with (folder / name).open("rb") as file:
                if os.path.getsize(file.name) <= MAX_TEXT_BYTES:
                    hashes[name] = data_hash(file.read())
                else:
                    hashes[name] = file_digest(file, "sha256").hexdigest()
    return {name: digest for name, digest in hashes.items() if digest}
