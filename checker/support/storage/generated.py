"""Write the files that roamcheck names itself, in a folder that may hold the user's files too.

No file is lost unless it is an unedited output. A file whose path is printed, such as a trace,
takes the next free number (`write_numbered`). A file with a fixed name, such as a figure, moves the
earlier file to a subfolder (`write_generated`).

A CSV or PDF file has no room for a checksum, so each folder lists those of its outputs in
`CHECKSUMS`, in the format of `sha256sum`. The list is only appended to, so that several commands
can share it. Without it, every file counts as the user's.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path

from roamcheck.nodes.support.hashing import text_hash

from .files import FileError
from .locks import wait_for_lock
from .writing import encoded, is_read_only, write_errors, write_file

LOG = logging.getLogger("roamcheck")
ARCHIVE_PREFIX = "previous-"
CHECKSUMS = ".roamcheck-checksums"


def checksum_line(name: str, data: bytes) -> bytes:
    """Return a file's entry in `CHECKSUMS`."""
    return f"{text_hash(data)}  ".encode() + os.fsencode(name)


def is_unedited(path: Path) -> bool:
    """Return whether `path` is a generated file that nobody has changed."""
    with suppress(OSError):
        listed = path.with_name(CHECKSUMS).read_bytes().splitlines()
        return checksum_line(path.name, path.read_bytes()) in listed
    return False


def has_content(path: Path, content: str | bytes) -> bool:
    """Return whether `path` is a regular file with this content, whatever its line endings."""
    data = encoded(content)
    with suppress(OSError):
        if path.is_file() and path.stat().st_size <= 2 * len(data):  # CRLF at most doubles a text
            return text_hash(path.read_bytes()) == text_hash(data)
    return False


def write_generated(path: Path, content: str | bytes) -> None:
    """Write and list a file, after moving an edited or foreign one aside. Raises FileError."""
    data = encoded(content)
    if not has_content(path, data):
        kept = make_room(path)
        try:
            write_file(path, data)
        except FileError:
            if kept is not None:
                with suppress(OSError):
                    (kept / path.name).rename(path)
                    kept.rmdir()
            raise
        if kept is not None:
            LOG.warning(
                "note: the earlier %s may be your work, so it was moved to %s", path.name, kept
            )
    if not is_unedited(path):
        with suppress(OSError), path.with_name(CHECKSUMS).open("ab") as checksums:
            checksums.write(checksum_line(path.name, data) + b"\n")


def make_room(path: Path) -> Path | None:
    """Move an edited or foreign file aside, and return its new folder. Raises FileError."""
    if is_read_only(path):
        raise FileError(f"{path}: is read-only; make it writable, or name another folder")
    if not os.path.isfile(path) or is_unedited(path):
        return None
    if path.is_symlink():
        raise FileError(f"{path}: links to a file that may be your work; remove the link")
    return move_aside(path.parent, [path.name])


def remove_generated(path: Path) -> None:
    """Delete an outdated output, or move it aside if it is edited or foreign. Raises FileError."""
    if kept := make_room(path):
        LOG.warning("note: the outdated %s was moved to %s", path.name, kept)
    elif os.path.isfile(path):
        with write_errors(path):
            os.unlink(os.path.realpath(path))


def numbered(path: Path) -> Iterator[Path]:
    """Yield STEM.SUFFIX, then STEM.2.SUFFIX and so on, without end."""
    yield path
    yield from (path.with_name(f"{path.stem}.{n}{path.suffix}") for n in count(2))


@contextmanager
def choosing_names(folder: Path) -> Iterator[None]:
    """Keep other processes from choosing a name in `folder` during the block. Raises FileError."""
    with write_errors(folder), ExitStack() as stack:
        folder.mkdir(parents=True, exist_ok=True)
        with suppress(OSError):  # the list is another user's, or the file system has no locks
            wait_for_lock(stack.enter_context((folder / CHECKSUMS).open("ab")).fileno())
        yield


def write_numbered(first: Path, text: str) -> Path:
    """Write `text` under the first of the `numbered` names that has no other content.

    Return that path. Raises FileError.
    """
    with choosing_names(first.parent):
        path = next(p for p in numbered(first) if has_content(p, text) or not os.path.lexists(p))
        write_generated(path, text)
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
