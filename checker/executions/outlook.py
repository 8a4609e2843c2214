"""Look ahead from a state: can a property still be violated, and can it still be satisfied?

The answers are the state's *outlook*. The interactive `explore` command shows them beside each step
that the user can take next. The bounded search itself is in
`checker/counterexamples/traces/outlook.py`.
"""

from __future__ import annotations

from dataclasses import replace
from enum import StrEnum

from roamcheck.checker.counterexamples.traces.outlook import LIVENESS_KINDS, Outlook, OutlookSearch
from roamcheck.checker.engines import auto
from roamcheck.checker.verdicts.verdict import Holds, Violated
from roamcheck.model.interface import Model, Property, State
from roamcheck.nodes.errors import RebuildModel

from .lazy_graph import HandlerRaised, LazyGraph, StateNode

MAX_STATES = 3_000  # the most states that one look-ahead visits


class Prospect(StrEnum):
    """What may become of a property. The value is the mark that `explore` shows beside a step."""

    UNKNOWN = ""
    SAFE = "safe"
    SAFE_WITHIN_BOUNDS = "no failure within bounds"
    MIGHT_FAIL = "might fail"  # with rounded durations, but perhaps not with the exact ones
    CAN_FAIL = "can fail"
    MUST_FAIL = "must fail"

    @classmethod
    def of(cls, outlook: Outlook) -> Prospect:
        if outlook.violation_distance is None:
            return cls.SAFE_WITHIN_BOUNDS if outlook.is_bounded else cls.SAFE
        return cls.CAN_FAIL if outlook.can_succeed else cls.MUST_FAIL


class Lookahead(OutlookSearch[StateNode]):
    """Computes the outlook of one property. Several properties may share one `graph`."""

    def __init__(
        self,
        model: Model,
        prop: Property,
        max_states: int = MAX_STATES,
        graph: LazyGraph | None = None,
    ) -> None:
        super().__init__(LazyGraph(model) if graph is None else graph, prop, max_states)
        self.model = model

    def outlook_from(self, state: State) -> Outlook | None:
        """Return the outlook from a state, or None if the bounded search cannot decide it."""
        try:
            outlook = self.explore(state, set())
        except HandlerRaised, RebuildModel:
            return None
        if outlook is None or outlook.violation_distance is not None:
            return outlook
        # No state violates the property. Only a liveness property can still fail, on a cycle.
        if not outlook.has_cycle or self.property.kind not in LIVENESS_KINDS:
            return outlook
        # Whether a cycle is a counterexample depends on fairness, which the checker decides.
        model = replace(self.model, initial_states=(state,), properties=(self.property,))
        verdict = auto.explore(model).verdicts[self.property.name]
        if isinstance(verdict, Violated):
            return outlook._replace(violation_distance=verdict.counterexample.length)
        return outlook if isinstance(verdict, Holds) else None
