"""Give real times to a trace that a search found with rounded durations.

The ticks of a widened model are coarse, so they say little about when a step happens. They are
merged into the step that follows them, and `timing.solve` computes the times from the exact
durations.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.nodes.errors import ReplayMismatch
lazy from roamcheck.checker.verdicts.conflict import Conflict

from .elapsed import is_tick
from .trace import Trace, TraceStep
lazy from .timing import Timing, solve, with_times


class ImpossibleTiming(ReplayMismatch):
    """The error for a path that is possible only with rounded durations."""

    def __init__(self, conflict: Conflict, executed: int = 0) -> None:
        super().__init__(f"the steps are not possible in real time: {conflict}", executed)
        self.conflict = conflict


def in_real_time(trace: Trace, outlasts: int | None = None) -> Trace:
    """Return the trace with real times if its model is widened, and otherwise unchanged.

    Ticks remain steps only at the end of the trace and just before its cycle. With `outlasts`, the
    trace must end more than that many microseconds after its last move or fault. Raises
    ImpossibleTiming.
    """
    if not trace.is_widened:
        return trace
    trace = trace.unfolded
    timing = solve(trace.model, trace.steps, trace.loop_start, outlasts)
    if not isinstance(timing, Timing):
        raise ImpossibleTiming(timing, sum(not is_tick(step.step) for step in trace.steps))
    return with_times(trace, timing)


def extended(trace: Trace, *steps: TraceStep) -> Trace:
    """Return the trace with `steps` appended, and no violation. Raises ImpossibleTiming."""
    path = enumerate((*trace.unfolded.steps, *steps), 1)
    numbered = tuple(replace(step, number=number) for number, step in path)
    return in_real_time(Trace(trace.system, trace.model, trace.initial_index, numbered))
