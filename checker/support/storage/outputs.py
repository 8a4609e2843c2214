"""Claim the files and folders that a user names for output, before any work starts.

An output may replace only a missing or empty file, a pipe or device, or an earlier output of its
own `Kind`. Kinds are told by content, so a link or a misleading suffix changes nothing. Files that
roamcheck names itself, inside a folder, follow the rules of `generated.py`.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple, TextIO
lazy from tempfile import TemporaryFile

from roamcheck.model.support.formats import RESULT
from roamcheck.nodes.support.quoting import printable
lazy from roamcheck.model.support.format_versions import newer_version_problem

from .files import FileError
from .jsonlines import is_comment, parse_object
lazy from .writing import is_read_only, write_errors, write_file

LOG = logging.getLogger("roamcheck")
MAX_LINE = 64 << 20  # characters; the record of a report is one line
MAX_PAGE_HEAD = 1 << 20  # characters; the styles precede the marks of a page
# Sweeps, comparisons and checkpoints keep these files in their folders.
STORE_FILES = ("sweep.json", "grid.jsonl", "runs.parquet", "compare.json", "checkpoint.json")
# The records of `--json` that are in a stored format have its marker instead of RESULT.
OTHER_RESULTS = ("roamcheck-scenario/", "roamcheck-probability/", "roamcheck-comparison/")
PAGE_MARKS = ('<link rel="icon" href="data:,">', '<svg width="0" height="0" style="position:')
PLOT_START = '<svg xmlns="http://www.w3.org/2000/svg" class="probability"'


class Kind(NamedTuple):
    """A kind of output file."""

    noun: str
    is_own: Callable[[TextIO], bool]  # whether an open file that is not empty has this kind


def first_record(file: TextIO) -> dict[str, Any]:
    """Return the first JSON line that is neither blank nor a comment; {} if it is no object."""
    for line in iter(lambda: file.readline(MAX_LINE), ""):
        if line.strip() and not is_comment(line):
            return parse_object(line) or {}
    return {}


def is_result(file: TextIO) -> bool:
    """Return whether each line is a record of `--json`."""
    lines = filter(str.strip, iter(lambda: file.readline(MAX_LINE), ""))
    markers = (str((parse_object(line) or {}).get("format")) for line in lines)
    return all(marker == RESULT or marker.startswith(OTHER_RESULTS) for marker in markers)


def is_trace(file: TextIO) -> bool:
    """Return whether the file is a trace, but not one of a newer release."""
    header = first_record(file)
    marker = str(header.get("format"))
    is_newer = newer_version_problem(marker, header.get("version"))
    return marker.startswith(("roamcheck-trace/", "roamcheck-network-trace/")) and not is_newer


def is_log(file: TextIO) -> bool:
    """Return whether the file is a node's log. A killed node may have cut its only line short."""
    line = next(filter(str.strip, iter(lambda: file.readline(MAX_LINE), "")), "")
    return line.startswith('{"do":') or is_comment(line) or "do" in (parse_object(line) or {})


def is_page(file: TextIO) -> bool:
    head = file.read(MAX_PAGE_HEAD)
    return head.startswith("<!doctype html>") and all(mark in head for mark in PAGE_MARKS)


RESULTS = Kind("result of --json", is_result)
TRACE = Kind("trace that this release can read", is_trace)
NODE_LOG = Kind("log of a node", is_log)
PAGE = Kind("page of roamcheck", is_page)
PLOT = Kind("plot of roamcheck", lambda file: file.read(len(PLOT_START)) == PLOT_START)


def may_replace(path: Path, kind: Kind) -> bool:
    """Return whether an output of `kind` may take the place of whatever is at `path`."""
    if not os.path.isfile(path):
        return not os.path.isdir(path)
    real = Path(os.path.realpath(path))
    if real.name == "grid.jsonl" and os.path.exists(real.with_name("sweep.json")):
        return False  # a sweep's own file, although its lines may equal those of `--json`
    with suppress(OSError), path.open(encoding="utf-8-sig", errors="replace") as file:
        return not is_read_only(path) and (not path.stat().st_size or kind.is_own(file))
    return False


def claim_file(path: Path, kind: Kind, others: Iterable[str] = ()) -> None:
    """Raise FileError unless an output of `kind` can be written to `path`. Creates nothing.

    `others` are the other paths that the command reads or writes.
    """
    where = printable(str(path))
    if os.path.isdir(path):
        raise FileError(f"{where}: is a folder; expected a file")
    if not may_replace(path, kind):
        problem = "is read-only" if is_read_only(path) else f"exists, and is not a {kind.noun}"
        raise FileError(f"{where}: {problem}; name another output file")
    if os.path.exists(path) and not os.path.isfile(path):
        return  # a pipe or device, which several outputs can share
    with write_errors(path), suppress(FileNotFoundError, NotADirectoryError):
        path.stat()  # fails for a name that is too long, or a cycle of links
    real = Path(os.path.realpath(path))
    for other in map(Path, map(os.path.realpath, others)):
        if other == real or (other == real.parent and real.name in STORE_FILES):
            raise FileError(f"{where}: the command also uses this file; name another output file")
    claim_folder(real.parent)


def claim_folder(folder: Path) -> None:
    """Raise FileError unless `folder` is writable or can be created. Creates nothing."""
    try:
        nearest_existing = next(
            path for path in (folder.absolute(), *folder.absolute().parents) if path.exists()
        )
        with suppress(AttributeError, OSError):  # on Linux, avoid the slow import of `tempfile`
            return os.close(os.open(nearest_existing, os.O_TMPFILE | os.O_WRONLY, 0o600))
        TemporaryFile(dir=nearest_existing).close()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise FileError(
            f"{printable(str(folder))}: cannot write files here: {reason}; name a writable folder"
        ) from None


def write_output(path: Path, kind: Kind, text: str) -> None:
    """Write a file that the user has named. Raises FileError.

    The file is claimed again, since something else may have been saved there during the work.
    """
    claim_file(path, kind)
    write_file(path, text)


@contextmanager
def keeping_verdict() -> Iterator[None]:
    """Turn a failure to save a trace or page into a warning, so that the exit code stays."""
    try:
        yield
    except FileError as error:
        LOG.warning("warning: %s; it is not saved", error)
