"""Say where a trace relies on a timer that `clock_limit` or `dormant_timers` keeps from firing.

A bound must not pass for a bug. It can cause a hang, since the timer would have ended the wait. It
can also cause an order that real time forbids: a later timer fires, and the silent one does not.
In any other trace, the silent timer is merely not due yet.
"""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.checker.core.traces.trace import Trace
from roamcheck.programs.runtime.time.timers import Timer

from .reruns import Life
from .steps import is_loop_timeout, lives_around, programs_in, timeout_scene

FIXES = {"clock_limit": "raise clock_limit", "dormant_timers": "use clock_limit instead"}


def silence_notes(trace: Trace) -> Iterator[str]:
    """Yield a note for each program and setting without which the trace might be impossible.

    The last scene's `silenced` pairs each setting that holds the clock back with its first timer;
    those matter if the trace hangs while the program is up. Its `overtaken` is a dormant timer
    whose deadline has passed, which matters in any trace.
    """
    end = trace.vectors[-1]
    last = trace.steps[-1] if trace.steps else None
    for name, node in programs_in(trace.model, end).items():
        # The bounds that have held a clock back anywhere in the search.
        cuts = node.variants[0].definition.precision.cuts
        if not any(f"{setting} of {name}" in cuts for setting in FIXES):
            continue  # to run the program again takes time
        scene = (Life.of(node) if last is None else lives_around(last)[1][name]).scene
        overtaken = scene.overtaken
        # A step that raises leaves the state as it was, but its timer may have overtaken one.
        if last and last.error and is_loop_timeout(last) and last.arguments["node"] == name:
            overtaken = (timeout_scene(last) or scene).overtaken
        is_hanging = trace.is_hang and name in programs_in(trace.model, end, only_up=True)
        needed = dict(scene.silenced) if is_hanging else {}
        if overtaken is not None:
            needed["dormant_timers"] = overtaken
        # With a latency, the other clocks go on.
        if (trace.time or 0) > scene.clock_limit:
            needed |= {key: timer for key, timer in scene.silenced if key == "clock_limit"}
        for setting, timer in needed.items():
            yield note(name, setting, timer)


def note(name: str, setting: str, timer: Timer | None) -> str:
    """Word the warning for the program `name`, with the change that would test the trace.

    `timer` is the one held back, and its `place` the line that set it. It is None if the clock has
    reached its limit with no timer waiting.
    """
    effect = (
        "has ended its clock" if timer is None else f"keeps its timer from {timer.place} silent"
    )
    return (
        f"this trace relies on a bound: {setting} of {name} {effect}, so the real program may"
        f" behave otherwise; to find out, {FIXES[setting]}"
    )
