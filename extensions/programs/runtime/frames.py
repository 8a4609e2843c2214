"""Find the lines of a program in a stack of frames, leaving out asyncio's and the checker's."""

from __future__ import annotations

import gc
from collections.abc import Collection, Iterable, Iterator
from functools import lru_cache
from types import FrameType
from typing import Any, NamedTuple, override

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import (
    Origin,
    module_origin,
    origin_of,
    short_path,
)

# For coroutines, asynchronous generators and generators: the prefix of their attributes, and the
# attribute that has what they wait for, as in `cr_await`.
SUSPENDED = {"cr": "await", "ag": "await", "gi": "yieldfrom"}
# The types that `await` wraps around coroutines and generators. They expose no frame.
WRAPPERS = {
    "coroutine_wrapper",
    "async_generator_asend",
    "async_generator_athrow",
    "anext_awaitable",
}
ENTRANCES = {"Handle._run", "Loop.create_task", "Program._construct", "Program._step"}
RUNTIME_MODULES = ("asyncio.", "contextlib", roles.PROGRAMS, roles.NODES)


class Line(NamedTuple):
    function: str
    file: str  # for a library, the path begins with its package
    number: int

    @override
    def __str__(self) -> str:
        return f"{self.file}:{self.number}"


class Place(NamedTuple):
    """A location in a stack: the innermost line of the user's code, or else of a library."""

    line: Line
    inside: Line | None  # the innermost library line that `line` has called, if any


def module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def is_program_code(frame: FrameType) -> bool:
    """Return whether this is code under test: the user's, a library's or a built-in program's."""
    return origin_of(frame.f_globals).is_checked or module_of(frame).startswith(roles.OWN_PROGRAMS)


def is_program_module(name: str) -> bool:
    return module_origin(name).is_checked or name.startswith(roles.OWN_PROGRAMS)


def is_users(frame: FrameType) -> bool:
    return origin_of(frame.f_globals) is Origin.USER


def line_of(frame: FrameType) -> Line:
    code = frame.f_code
    return Line(code.co_name, short_path(code.co_filename), frame.f_lineno or code.co_firstlineno)


def place_in(frames: Iterable[FrameType]) -> Place | None:
    """Return the `Place` of a stack (outermost first), or None without user or library code."""
    shown = [frame for frame in frames if is_program_code(frame)]
    if not shown:
        return None
    main = next(filter(is_users, reversed(shown)), shown[-1])
    return Place(line_of(main), None if main is shown[-1] else line_of(shown[-1]))


def suspended_frames(awaited: Any) -> Iterator[FrameType]:
    """Yield the frames of a suspended coroutine and of all that it awaits, outermost first."""
    while awaited is not None:
        if type(awaited).__name__ in WRAPPERS:
            # Only the garbage collector can tell what a wrapper holds.
            awaited = next(iter(gc.get_referents(awaited)), None)
            continue
        prefix = next((p for p in SUSPENDED if hasattr(awaited, f"{p}_frame")), None)
        if prefix is None or (frame := getattr(awaited, f"{prefix}_frame")) is None:
            return
        yield frame
        awaited = getattr(awaited, f"{prefix}_{SUSPENDED[prefix]}", None)


def running_frames(innermost: FrameType | None) -> list[FrameType]:
    """Return the frames of the program that is running now, outermost first."""
    frames = []
    # Stop at the handler's caller: the code that started the check may be the user's too.
    while innermost is not None and module_of(innermost) != roles.HANDLER_CALLER:
        frames.append(innermost)
        innermost = innermost.f_back
    return frames[::-1]


def function_name(frame: FrameType) -> str:
    return f"{module_of(frame)}.{frame.f_code.co_qualname}".replace(".<locals>", "")


def running_functions(frame: FrameType | None) -> tuple[str, ...]:
    """Return the dotted names of the running task's or callback's functions, innermost first.

    The setting `dormant_timers` selects timers by these names. The walk stops at `ENTRANCES`, the
    functions from which the runtime calls the program's code.
    """
    names = []
    # An eager task begins inside its creator's call, but is no part of it.
    while frame is not None and (function := frame.f_code.co_qualname) not in ENTRANCES:
        if name := timer_function(str(frame.f_globals.get("__name__")), function):
            names.append(name)
        frame = frame.f_back
    return tuple(names)


@lru_cache(10_000)
def timer_function(module: str, name: str) -> str | None:
    """Return the name by which `dormant_timers` knows a function; None for asyncio's and ours."""
    is_runtime = module.startswith(RUNTIME_MODULES)
    return None if is_runtime else f"{module}.{name}".replace(".<locals>", "")


def is_any_named(functions: Iterable[str], names: Collection[str]) -> bool:
    """Return whether one of the names is that of a function, or an end of it such as `C.f`."""
    ends = tuple(f".{name}".replace(".<locals>", "") for name in names)
    return any(f".{function}".endswith(ends) for function in functions)
