"""Replay a path that a search has found, and require real times for it if the model is widened."""

from __future__ import annotations

from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.compiler.faults.ticks import is_widened
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ReplayMismatch

from .replay import Execution, build_trace
from .timing import Conflict, solve
from .trace import Trace, TraceSource


class ImpossibleTiming(ReplayMismatch):
    """A path exists only because durations were widened."""

    def __init__(self, conflict: Conflict) -> None:
        super().__init__(str(conflict))
        self.conflict = conflict


def confirmed_trace(
    system: TraceSource,
    model: Model,
    path: Execution | Counterexample,
    property: str | None = None,
    *,
    engine: str,
    seed: int | None = None,
) -> Trace:
    """As `build_trace`. Raises ImpossibleTiming if the exact durations rule the path out."""
    trace = build_trace(system, model, path, property, engine=engine, seed=seed)
    if is_widened(system.branch_limits):
        timing = solve(model, trace.steps, trace.loop_start)
        if isinstance(timing, Conflict):
            raise ImpossibleTiming(timing)
    return trace
