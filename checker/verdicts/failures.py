"""Format exceptions from the user's code, with only the relevant frames of their tracebacks."""

from __future__ import annotations

import linecache
import traceback
from collections.abc import Iterator
from pathlib import Path
from types import FrameType
from typing import NamedTuple

import roamcheck
from roamcheck.nodes.analysis.origins import cell_or_path
from roamcheck.nodes.class_node import NO_EXCEPTION as NO_EXCEPTION
from roamcheck.nodes.errors import HandlerError, ModelError
from roamcheck.nodes.runtime import RUNTIME_PACKAGES

PACKAGE_FOLDER = Path(roamcheck.__file__).parent
SERVER_FOLDER = PACKAGE_FOLDER / "server"
ASYNCIO_FOLDER = Path(traceback.__file__).with_name("asyncio")  # without importing it
INDENT = " " * 8
MAX_CHAIN = 6  # the most causes that are shown; a loop of retries may chain hundreds


class UserCodeError(ModelError):
    """An exception in the user's property, bound or move.

    Counterexamples found earlier stay valid. Other model errors, such as a changed global, may have
    corrupted the memoized steps.
    """


class Cause(NamedTuple):
    """An exception that a program caught before it exited, and where in the user's code it
    arose.
    """

    summary: str
    function: str
    path: str
    number: int

    def lines(self) -> list[str]:
        source = linecache.getline(self.path, self.number).strip()
        return [
            f"{INDENT}before that, {self.summary.partition(':')[0]} was raised at",
            f"{INDENT}{cell_or_path(self.path)}:{self.number} in {self.function}: {source}",
        ]


def original(error: BaseException) -> BaseException:
    """Return the exception as the user's code raised it."""
    return error.error if isinstance(error, HandlerError) else error


def summarize(error: BaseException) -> str:
    """Return the exception's type and message on one line."""
    name = type(original(error)).__name__
    try:
        message = " ".join(str(original(error)).split())
    except Exception:  # a bad `__str__` must not lose a counterexample
        message = ""
    return f"{name}: {message}" if message else name


def user_frames(error: BaseException) -> list[str]:
    """Return an indented line for each distinct traceback frame of the code under test."""
    lines = (
        f"{INDENT}{cell_or_path(frame.filename)}:{frame.lineno} in {frame.name}: {frame.line}"
        for frame in tested_frames(error)
    )
    return list(dict.fromkeys(lines))


def chain_lines(error: BaseException) -> list[str]:
    """Return indented lines on each exception that led to `error`, the original one last."""
    parts = [
        [f"{INDENT}{relation} {summarize(earlier)}", *user_frames(earlier)]
        for relation, earlier in chain_of(original(error))
    ]
    if len(parts) > MAX_CHAIN:
        parts[MAX_CHAIN - 2 : -1] = [[f"{INDENT}… {len(parts) - MAX_CHAIN + 1} more exceptions"]]
    return [line for part in parts for line in part]


def chain_of(error: BaseException) -> Iterator[tuple[str, BaseException]]:
    """Yield the exceptions that Python would print before `error`, each with its relation.

    A group, as from a `TaskGroup`, leads to its first member.

    The chain ends at an exception that the checker or its caller was handling while the user's code
    ran. That exception has passed through no frame of the tested code that the later ones have.
    """
    seen = {id(error)}
    passed: set[FrameType] = set()
    while True:
        passed |= {frame for frame, _ in traceback.walk_tb(error.__traceback__)}
        is_implicit = error.__cause__ is None and not error.__suppress_context__
        earlier = error.__context__ if is_implicit else error.__cause__
        relation = "while handling" if is_implicit else "caused by"
        if error.__cause__ is None and isinstance(error, BaseExceptionGroup):
            earlier = error.exceptions[0]
            relation = "beginning with"
            is_implicit = False
        if earlier is None or id(earlier) in seen:
            return
        shared = (frame for frame, _ in traceback.walk_tb(earlier.__traceback__) if frame in passed)
        paths = (Path(cell_or_path(frame.f_code.co_filename)) for frame in shared)
        if is_implicit and earlier.__traceback__ and not any(map(is_shown, paths)):
            return
        yield relation, earlier
        seen.add(id(earlier))
        error = earlier


def tested_frames(error: BaseException) -> list[traceback.FrameSummary]:
    """Return the traceback frames of the code under test, outermost first."""
    frames = []
    runtimes = {PACKAGE_FOLDER.parent.joinpath(*name.split(".")) for name in RUNTIME_PACKAGES}
    is_in_runtime = False
    for frame in traceback.extract_tb(original(error).__traceback__):
        path = Path(cell_or_path(frame.filename))
        is_in_runtime |= not runtimes.isdisjoint(path.parents)
        # Code in `server/` is under test only if a simulated program calls it, through one of
        # `RUNTIME_PACKAGES`. Otherwise the server is just running a node.
        if is_shown(path) or (is_in_runtime and SERVER_FOLDER in path.parents):
            frames.append(frame)
    return frames


def is_shown(path: Path) -> bool:
    return not (
        PACKAGE_FOLDER in path.parents
        or path == Path("native", "scans.py")  # compiled frames name the file as the build saw it
        or str(path).startswith("<")
        or path.parent == ASYNCIO_FOLDER
        or path.parent.name == "importlib"
        or path.name in ("contextlib.py", "functools.py")
    )


def format_error(error: BaseException) -> str:
    """Return the exception's summary, followed by the user's traceback and the causes."""
    return "\n".join([summarize(error), *user_frames(error), *chain_lines(error)])
