"""Name the loop that keeps setting a timer, and write the setting that silences it."""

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

    The `functions` were on the stack when it was set, the innermost first. The first in which a
    task now waits inside a loop is chosen, or else the innermost.
    """
    looping = {function_name(frame) for frame in task_frames(program) if is_in_loop(frame)}
    return next(iter([*filter(looping.__contains__, functions), *functions]), None)


def is_in_loop(frame: FrameType) -> bool:
    """Return whether a frame waits in a `for` or `while`: a later jump leads back over it.

    `argval` is a jump's target, `offset` its own position, and `f_lasti` where the frame waits.
    """
    # Each `await` is a small loop too, whose jump is not interrupted.
    return any(
        each.argval <= frame.f_lasti < each.offset
        for each in dis.get_instructions(frame.f_code)
        if "JUMP_BACKWARD" in each.opname and "NO_INTERRUPT" not in each.opname
    )


def dormant_line(program: Any, functions: Iterable[str]) -> str:
    """The line replaces the program's setting, so it must keep the present names."""
    return f"dormant_timers = {tuple_text(sorted({*program.dormant_timers, *functions}))}"


def tuple_text(names: Sequence[str]) -> str:
    items = ", ".join(f'"{name}"' for name in names)
    return f"({items},)" if len(names) == 1 else f"({items})"
