"""Find the function whose loop keeps setting a timer, and so keeps a search from ending.

The advice to the user names that function in `dormant_timers`, so that its timers never fire.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.bytecode import enclosing_loops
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
    frames = task_frames(program)
    looping = {function_name(each) for each in frames if enclosing_loops(each.f_code, each.f_lasti)}
    return next(iter([*filter(looping.__contains__, functions), *functions]), None)


def dormant_line(program: Any, functions: Iterable[str]) -> str:
    """Return a `dormant_timers = ...` line that adds `functions` to the program's present list."""
    return f"dormant_timers = {tuple_text(sorted({*program.dormant_timers, *functions}))}"


def tuple_text(names: Sequence[str]) -> str:
    items = ", ".join(f'"{name}"' for name in names)
    return f"({items},)" if len(names) == 1 else f"({items})"
