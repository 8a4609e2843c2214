"""The reference explorer's search, run on the memo tables of `memo_tables.py`.

It needs neither NumPy nor Numba, which makes it the fastest engine for small models.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import replace

from roamcheck.checker.verdict import Exploration, Growth, StepFailed
from roamcheck.model.interface import (
    Model,
    Predicate,
    Step,
    fire,
)
from roamcheck.spec.violation import Violation

from . import reference
from .memo_tables import MemoizedFunction, MemoTables, Row, memoize
from .reference import PER_STATE_KINDS

TRANSITIONS_PER_MISS = 5  # with more frequent cache misses, the kernels would not help
# A frontier above this share of all states predicts a much larger model. That is first tested at
# the given fraction of the compile threshold.
LARGE_FRONTIER_RATIO, FIRST_DECISION_RATIO = 0.45, 0.3


class MemoizedSearch(MemoTables, reference.ReferenceSearch):
    """A breadth-first search over rows of value ids."""

    def __init__(
        self, model: Model, max_states: int | None, max_depth: int | None, first: bool
    ) -> None:
        reference.ReferenceSearch.__init__(self, model, max_states, max_depth, first)
        MemoTables.__init__(self, model)
        self.state_limit = max_states  # the caller's limit; `max_states` may be lower
        self.compile_threshold = 0
        self.last_evaluations = self.last_transitions = 0  # as of the last `should_continue`
        predicates = [
            *model.constraints,
            *(p for prop in model.properties for p in prop.predicates),
        ]
        self.memoized = {id(p): memoize(p.reads, p.check) for p in predicates}
        # The property name and memoized predicate of each invariant that reads a slot.
        self.invariants_by_slot: list[list[tuple[str, MemoizedFunction]]] = [
            [] for _ in self.value_ids
        ]
        for prop in model.properties:
            for predicate in prop.predicates if prop.kind in PER_STATE_KINDS else ():
                function = self.memoized[id(predicate)]
                for slot in set(function.reads):
                    self.invariants_by_slot[slot].append((prop.name, function))

    def stop_for_compiled_engine(self, threshold: int) -> None:
        """Stop at about `threshold` states if the compiled engine is expected to be faster."""
        self.compile_threshold, self.max_states = threshold, int(FIRST_DECISION_RATIO * threshold)

    def add(self, state: Row, origin: int, arrival: int) -> None:
        """Add a state, postponing the switch to the compiled engine if this one is still faster."""
        if len(self.states) == self.max_states != self.state_limit and self.should_continue(origin):
            self.max_states = min(
                max(self.compile_threshold, 2 * self.max_states), self.state_limit or sys.maxsize
            )
        super().add(state, origin, arrival)

    def should_continue(self, current: int) -> bool:
        """Return whether to stay in Python rather than switch to the compiled engine.

        It stays if few states after `current` await expansion, or if memo lookups often miss.
        """
        states, evaluations, transitions = len(self.states), sum(self.evaluated), sum(self.fired)
        misses_often = (
            evaluations - self.last_evaluations
        ) * TRANSITIONS_PER_MISS > transitions - self.last_transitions
        self.last_evaluations, self.last_transitions = evaluations, transitions
        return misses_often or (
            states < self.compile_threshold and states - current < LARGE_FRONTIER_RATIO * states
        )

    def successors(self, i: int) -> Iterator[tuple[int, Row | None]]:
        row: Row = self.states[i]
        try:
            yield from self.transitions(row, bool(self.quiescent[i]))
        except MemoryError:
            raise
        except Exception as cause:
            step = self.model.steps[self.current_step]
            raise StepFailed(
                step, self.current_step, *self.path(i), self.reference_error(step, row, cause)
            ) from cause

    def reference_error(self, step: Step, row: Row, cause: Exception) -> Exception:
        """Return the exception that `fire` raises for this step, or `cause` if it raises none."""
        try:
            fire(self.model, step, self.state(row))
        except Exception as raised:
            return raised
        return cause

    def check_state(self, i: int) -> None:
        """Check state i, unless it cannot violate anything that its parent satisfied."""
        if self.quiescent[i] or self.may_violate_invariant(i):
            super().check_state(i)

    def may_violate_invariant(self, i: int) -> bool:
        """Return whether state i is initial or fails a predicate that reads a changed slot."""
        row, origin = self.states[i], self.origin[i]
        return origin < 0 or any(
            name not in self.counterexamples and self.call(function, row) is not None
            for value, before, invariants in zip(
                row, self.states[origin], self.invariants_by_slot, strict=True
            )
            if value != before
            for name, function in invariants
        )

    def evaluate(self, predicate: Predicate, row: Row, /) -> Violation | None:
        violation: Violation | None = self.call(self.memoized[id(predicate)], row)
        return violation

    def is_at_limit(self) -> bool:
        """Return whether a limit ended the search; an engine switch counts only with `first`."""
        hands_over = self.hit_state_limit and self.max_states != self.state_limit
        return super().is_at_limit() and (self.first or not hands_over)

    def busy(self, i: int) -> frozenset[int]:
        """Return the variables of state i that have pending work."""
        return self.busy_slots(self.states[i])

    def is_budget_spent(self, i: int) -> bool:
        return bool(self.call(self.budget_spent, self.states[i]))

    def result(
        self, complete: bool, interrupted: bool, failed: StepFailed | None = None
    ) -> Exploration:
        """Return the result so far, with statistics of the memo tables."""
        slots, steps = self.model.layout.slots, self.model.steps
        values = {spec.name: len(ids) for spec, ids in zip(slots, self.value_ids, strict=True)}
        evaluations = {str(step): times for step, times in zip(steps, self.evaluated, strict=True)}
        return replace(
            super().result(complete, interrupted, failed),
            growth=Growth(values, evaluations, sum(self.evaluated)),
        )
