"""Offer the states of a trace as `State`s, which can be compared and continued.

A trace's own vectors cannot serve for that. Its model was built for one search: it may merge states
that differ in the order of a dict, round durations, or omit the records of properties that were not
selected. So the trace's steps are taken again, in the model that `start` builds. That happens on
first use, since most states of traces are only read.
"""

from __future__ import annotations

from typing import Any, cast

from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.masking import masking

from .stepping import Session, State, Stored, outline


def states_of(trace: Trace) -> tuple[State, ...]:
    """Return the value of `Trace.states`."""
    return tuple(TraceState(trace, position) for position in range(len(trace.steps) + 1))


class TraceState(State):
    """The state after `position` steps of a trace."""

    __slots__ = ("_position", "_source")

    def __init__(self, trace: Trace, position: int) -> None:
        self._source = trace
        self._position = position

    def __getattr__(self, name: str) -> Any:
        """Fill in the attributes of `State` when one is first needed. Raises UsageError."""
        if name not in State.__slots__:
            raise AttributeError(f"'State' object has no attribute {name!r}")
        trace = self._source
        way = trace.remembered(("states", trace.initial_index), lambda: [first_state(trace)])
        for step in trace.steps[len(way) - 1 : self._position]:
            way.append(way[-1] if step.error else way[-1].step(step))
        for each in State.__slots__:
            setattr(self, each, getattr(way[self._position], each))
        return getattr(self, name)

    def _shown(self) -> Stored:
        trace = self._source
        vector = trace.steps[self._position - 1].after if self._position else trace.vectors[0]
        return cast(System, trace.system), trace.model, vector

    def _comparable(self) -> Stored:
        try:
            return super()._comparable()
        except UsageError:  # `start` refuses programs, whose states can still be compared
            return self._shown()

    @masking
    def __repr__(self) -> str:
        return f"State(nodes={self.nodes!r}, in_flight={self.in_flight!r})"


def first_state(trace: Trace) -> State:
    """Return the state at which a trace begins, in a new session."""
    session = Session(cast(System, trace.system).as_loaded())
    model = session.graph.model
    session.initial = trace.initial_index
    if len(model.initial_states) > 1:  # another build may number them differently
        recorded = outline(trace.model, trace.vectors[0])
        states = enumerate(model.initial_states)
        matches = [index for index, state in states if outline(model, state) == recorded]
        if matches and session.initial not in matches:
            session.initial = matches[0]
    return State(session, session.graph.initial(session.initial))
