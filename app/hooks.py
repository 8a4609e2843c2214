"""Give a trace its `State`s. They are built on the API, which therefore loads them on first use."""

from __future__ import annotations

from typing import Any


def states_of(trace: Any) -> tuple[Any, ...]:
    """Return the value of `Trace.states`."""
    from .trace_states import TraceState

    return tuple(TraceState(trace, position) for position in range(len(trace.steps) + 1))
