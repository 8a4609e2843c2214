"""Turn a path through a widened model into a trace in real time.

The ticks of such a model say little about when a step happens, and their number is an accident of
the search. So they are folded into the step that follows them, and the times come from `solve`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.nodes.errors import ReplayMismatch

from .elapsed import is_tick
from .trace import Trace, TraceStep

if TYPE_CHECKING:
    from roamcheck.checker.core.verdicts.conflict import Conflict


class ImpossibleTiming(ReplayMismatch):
    """A path exists only because durations were widened."""

    def __init__(self, conflict: Conflict, executed: int = 0) -> None:
        super().__init__(f"the steps are not possible in real time: {conflict}", executed)
        self.conflict = conflict


def in_real_time(trace: Trace) -> Trace:
    """Return the trace of a widened model with real times, and any other trace as it is.

    Raises ImpossibleTiming. A run of ticks remains a step only where no other step follows it: at
    the end of the trace, and before its cycle.
    """
    if not trace.is_widened:
        return trace
    from .timing import Timing, solve

    trace = trace.unfolded
    timing = solve(trace.model, trace.steps, trace.loop_start)
    if not isinstance(timing, Timing):
        raise ImpossibleTiming(timing, sum(not is_tick(step.step) for step in trace.steps))
    steps: list[TraceStep] = []
    ticks: list[TraceStep] = []
    loop_start = trace.loop_start
    event = previous = 0
    for step, time in zip(trace.steps, timing.times, strict=True):
        if is_tick(step.step) and step.number not in (trace.loop_start, trace.length):
            ticks.append(step)
            continue
        before = timing.state_at(event, previous if is_tick(step.step) else time)
        event += not is_tick(step.step)
        timed = replace(
            step,
            number=len(steps) + 1,
            time=time / MICROSECONDS,
            elapsed=(time - previous) / MICROSECONDS,
            ticks=tuple(ticks),
            real_states=(before, timing.state_at(event, time)),
        )
        steps.append(timed)
        if step.number == trace.loop_start:
            loop_start = len(steps)
        ticks = []
        previous = time
    period = timing.period and timing.period / MICROSECONDS
    return replace(trace, steps=tuple(steps), loop_start=loop_start, period=period)


def extended(trace: Trace, *steps: TraceStep) -> Trace:
    """Return a plain execution with further steps. Raises ImpossibleTiming."""
    path = enumerate((*trace.unfolded.steps, *steps), 1)
    numbered = tuple(replace(step, number=number) for number, step in path)
    return in_real_time(Trace(trace.system, trace.model, trace.initial_index, numbered))
