"""Format exceptions from the user's code, with only the relevant frames of their tracebacks."""

from __future__ import annotations

import linecache
import traceback
from pathlib import Path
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
    message = " ".join(str(original(error)).split())
    return f"{name}: {message}" if message else name


def user_frames(error: BaseException) -> list[str]:
    """Return an indented line for each distinct traceback frame of the code under test."""
    lines = (
        f"{INDENT}{cell_or_path(frame.filename)}:{frame.lineno} in {frame.name}: {frame.line}"
        for frame in tested_frames(error)
    )
    return list(dict.fromkeys(lines))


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
        or str(path).startswith("<")
        or path.parent == ASYNCIO_FOLDER
        or path.parent.name == "importlib"
        or path.name in ("contextlib.py", "functools.py")
    )


def format_error(error: BaseException) -> str:
    """Return the exception's summary, followed by the user's traceback."""
    return "\n".join([summarize(error), *user_frames(error)])
