"""Turn a path through a widened model into a trace in real time.

The ticks of such a model say little about when a step happens, and their number is an accident of
the search. So they are folded into the step that follows them, and the times come from `solve`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from roamcheck.nodes.errors import ReplayMismatch

from .elapsed import is_tick
from .trace import Trace, TraceStep

if TYPE_CHECKING:
    from roamcheck.checker.verdicts.conflict import Conflict


class ImpossibleTiming(ReplayMismatch):
    """A path exists only because durations were widened."""

    def __init__(self, conflict: Conflict, executed: int = 0) -> None:
        super().__init__(f"the steps are not possible in real time: {conflict}", executed)
        self.conflict = conflict


def in_real_time(trace: Trace, outlasts: int | None = None) -> Trace:
    """Return the trace of a widened model with real times, and any other trace as it is.

    Raises ImpossibleTiming. A run of ticks remains a step only where no other step follows it: at
    the end of the trace, and before its cycle. For `outlasts`, see `solve`.
    """
    if not trace.is_widened:
        return trace
    from .timing import Timing, solve, with_times

    trace = trace.unfolded
    timing = solve(trace.model, trace.steps, trace.loop_start, outlasts)
    if not isinstance(timing, Timing):
        raise ImpossibleTiming(timing, sum(not is_tick(step.step) for step in trace.steps))
    return with_times(trace, timing)


def extended(trace: Trace, *steps: TraceStep) -> Trace:
    """Return a plain execution with further steps. Raises ImpossibleTiming."""
    path = enumerate((*trace.unfolded.steps, *steps), 1)
    numbered = tuple(replace(step, number=number) for number, step in path)
    return in_real_time(Trace(trace.system, trace.model, trace.initial_index, numbered))
