"""Find the function whose loop keeps setting a timer, and so keeps a search from ending.

The advice to the user names that function in `dormant_timers`, so that its timers never fire.
"""

from __future__ import annotations

import dis
from collections.abc import Iterable, Iterator, Sequence
from types import FrameType
from typing import Any

from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.frames import function_name, suspended_frames


def task_frames(program: Any) -> Iterator[FrameType]:
    # COPIES keeps the tasks of each real program.
    for task in COPIES.hold(program).tasks.values():
        yield from suspended_frames(task.get_coro())


def looping_function(program: Any, functions: Sequence[str]) -> str | None:
    """Return the function that keeps setting a timer, rather than a helper that it calls.

    `functions` is the stack at the time the timer was set, innermost first. Choose the first
    function in which a task now waits inside a loop, or else the innermost function.
    """
    looping = {function_name(frame) for frame in task_frames(program) if is_in_loop(frame)}
    return next(iter([*filter(looping.__contains__, functions), *functions]), None)


def is_in_loop(frame: FrameType) -> bool:
    """Return whether a frame is suspended inside a `for` or `while` loop.

    It is if a later instruction (at `offset`) jumps back (to `argval`) over the frame's position.
    """
    # Skip `JUMP_BACKWARD_NO_INTERRUPT`, which belongs to the small loop of each `await`.
    return any(
        each.argval <= frame.f_lasti < each.offset
        for each in dis.get_instructions(frame.f_code)
        if "JUMP_BACKWARD" in each.opname and "NO_INTERRUPT" not in each.opname
    )


def dormant_line(program: Any, functions: Iterable[str]) -> str:
    """Return a `dormant_timers = ...` line that adds `functions` to the program's present list."""
    return f"dormant_timers = {tuple_text(sorted({*program.dormant_timers, *functions}))}"


def tuple_text(names: Sequence[str]) -> str:
    items = ", ".join(f'"{name}"' for name in names)
    return f"({items},)" if len(names) == 1 else f"({items})"
