"""Write the files that roamcheck names itself, in a folder that may hold the user's files too.

No file is lost unless it is an unedited output. A file whose path is printed, such as a trace,
takes the next free number (`write_numbered`). A file with a fixed name, such as a figure, moves the
earlier file to a subfolder (`write_generated`).

A CSV or PDF file has no room for a checksum, and a list of checksums would litter the folder. So an
output is *sealed*: the last digits of its modification time are a checksum of its content. An edit
or a copy breaks the seal, and a file system with coarse times never keeps one. Both err towards
keeping a file.
"""

from __future__ import annotations

import logging
import os
import time
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

from .files import FileError
from .writing import atomic_file, encoded, write_errors

LOG = logging.getLogger("roamcheck")
ARCHIVE_PREFIX = "previous-"
SEAL_STEP = 100  # nanoseconds, the resolution of NTFS
SEAL_PERIOD = 10_000_000  # nanoseconds; a seal makes a file seem older by less than this


def seal_of(checksum: int) -> int:
    return checksum * SEAL_STEP % SEAL_PERIOD


def is_unedited(path: Path) -> bool:
    """Return whether `path` is a generated file that nobody has changed."""
    with suppress(OSError), path.open("rb") as file:
        checksum = 0
        while block := file.read(1 << 20):
            checksum = zlib.crc32(block, checksum)
        return path.stat().st_mtime_ns % SEAL_PERIOD == seal_of(checksum)
    return False


def has_content(path: Path, content: str | bytes) -> bool:
    """Return whether `path` is a regular file with exactly this content."""
    data = encoded(content)
    with suppress(OSError):
        return path.is_file() and path.stat().st_size == len(data) and path.read_bytes() == data
    return False


def write_generated(path: Path, content: str | bytes, is_own: bool = False) -> None:
    """Write a sealed file, after moving an edited or foreign file aside. Raises FileError.

    With `is_own`, the caller knows without a seal that the earlier file is an unedited output.
    """
    data = encoded(content)
    is_precious = os.path.isfile(path) and not (
        is_own or has_content(path, data) or is_unedited(path)
    )
    kept = move_aside(path.parent, [path.name]) if is_precious else None
    try:
        with write_errors(path), atomic_file(path) as file:
            file.write(data)
            file.flush()
            now = time.time_ns()
            with suppress(OSError):  # some network file systems refuse to set times
                os.utime(file.name, ns=(now, now - (now - seal_of(zlib.crc32(data))) % SEAL_PERIOD))
    except FileError:
        if kept is not None:
            with suppress(OSError):
                (kept / path.name).rename(path)
                kept.rmdir()
        raise
    if kept is not None:
        LOG.warning("note: the earlier %s may be your work, so it was moved to %s", path.name, kept)


def remove_generated(path: Path, is_own: bool = False) -> None:
    """Delete an outdated output, or move it aside if it is edited or foreign. Raises FileError."""
    if not os.path.isfile(path):
        return
    if is_own or is_unedited(path):
        with write_errors(path):
            path.unlink(missing_ok=True)
    else:
        kept = move_aside(path.parent, [path.name])
        LOG.warning("note: the outdated %s was moved to %s", path.name, kept)


def numbered(path: Path) -> Iterator[Path]:
    """Yield STEM.SUFFIX, then STEM.2.SUFFIX and so on, without end."""
    yield path
    yield from (path.with_name(f"{path.stem}.{n}{path.suffix}") for n in count(2))


@contextmanager
def reservation(path: Path) -> Iterator[bool]:
    """Keep other processes from choosing `path` during the block. Raises FileError.

    Yield False if another process is just deciding about that name, so that nobody waits.
    """
    marker = path.with_name(f".{path.name}.lock")
    with write_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        try:
            marker.touch(exist_ok=False)
        except FileExistsError:
            yield False
            return
        try:
            yield True
        finally:
            marker.unlink(missing_ok=True)


def write_numbered(first: Path, text: str) -> Path:
    """Write `text` under the first of the `numbered` names that has no other content.

    Return that path. Raises FileError.
    """
    paths = numbered(first)
    while not has_content(path := next(paths), text):
        with reservation(path) as is_reserved:
            if is_reserved and not os.path.lexists(path):
                write_generated(path, text)
                break
    return path


def move_aside(folder: Path, entries: Sequence[str]) -> Path:
    """Move `entries` to a numbered subfolder, without overwriting any, and return that subfolder.

    They move in order. So if a manifest is last, the next attempt completes an interrupted move.
    Raises FileError.
    """
    try:
        names = [name for name in entries if (folder / name).exists()]
        candidates = (folder / f"{ARCHIVE_PREFIX}{number}" for number in count(1))
        target = next(
            path
            for path in candidates
            if not path.is_file() and not any((path / name).exists() for name in names)
        )
        target.mkdir(exist_ok=True)
        for name in names:
            (folder / name).rename(target / name)
    except OSError as error:
        raise FileError(
            f"{folder}: cannot move the earlier files to a subfolder: {error.strerror}; name"
            " another folder"
        ) from None
    return target
