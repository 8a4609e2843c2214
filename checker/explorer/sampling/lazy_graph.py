"""A state graph that is expanded on demand, using the tables of the memoized engine.

Each state's successors are computed once. Counterexamples found on this graph are replayed with
`fire` before they are reported.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from roamcheck.checker.core.engines.memoized.memo_tables import (
    MemoizedFunction,
    MemoTables,
    Row,
    memoize,
)
from roamcheck.checker.core.traces.spaces import ReferenceSpace, StateSpace
from roamcheck.model.interface import Measure, Model, Predicate, Property, PropertyKind, Slot, State
from roamcheck.nodes.violation import Violation

MAX_CACHED_STATES = 200_000  # beyond this, the cache is cleared before the next run


class HandlerRaised(Exception):
    """A handler raised `cause` in the step with index `step`."""

    def __init__(self, step: int, cause: Exception) -> None:
        super().__init__(step, cause)
        self.step = step
        self.cause = cause

    def __str__(self) -> str:
        return str(self.cause)


@dataclass(slots=True, eq=False)
class StateNode:
    """A visited state. The optional fields are computed on first use."""

    row: Row
    quiescent: bool
    is_budget_spent: bool
    # (step index, target) for each enabled step, in the model's order
    successors: list[tuple[int, StateNode]] | None = None
    pruned: tuple[int, ...] = ()  # the steps that a constraint prunes; set with `successors`
    violations: dict[int, Violation] | None = None  # by property index
    measure_values: list[float] | None = None  # by measure index


class LazyGraph(StateSpace[StateNode]):
    """The visited part of a model's state graph.

    Equal states share one `StateNode` until the cache is cleared.

    A row is a state encoded as one integer per slot. A measure is a numeric function of the state
    that guides the search.
    """

    def __init__(self, model: Model, measures: tuple[Measure, ...] = ()) -> None:
        super().__init__(model)
        # Encodes states as rows, and caches the effects of steps on them.
        self.rows = MemoTables(model)
        self.measures = [memoize(measure.reads, measure.value) for measure in measures]
        self._memoized: dict[int, MemoizedFunction] = {}  # by id() of the predicate
        # By property index and changed slots: the predicates that read one of those slots.
        self._affected: dict[tuple[int, tuple[Slot, ...]], tuple[Predicate, ...]] = {}
        self._may_drop = bool(model.constraints) or any(step.needs_effect for step in model.steps)
        self.nodes: dict[Row, StateNode] = {}  # the cache of visited states

    def initial(self, index: int = 0) -> StateNode:
        """Return the node of an initial state, clearing the cache first if it is full."""
        if len(self.nodes) > MAX_CACHED_STATES:
            self.nodes = {}
            self.fairness_classes = {}
        return self.node_of(self.model.initial_states[index])

    def node_of(self, state: State) -> StateNode:
        """Return the node of a decoded state."""
        return self.node(self.rows.encode(state))

    def state(self, node: StateNode) -> State:
        """Decode a node's state vector."""
        return self.rows.state(node.row)

    def node(self, row: Row) -> StateNode:
        """Return the node of a state vector, creating it if necessary."""
        node = self.nodes.get(row)
        if node is None:
            is_budget_spent = bool(self.rows.call(self.rows.budget_spent, row))
            node = self.nodes[row] = StateNode(row, self.rows.is_quiescent(row), is_budget_spent)
        return node

    def busy_slots(self, node: StateNode) -> frozenset[Slot]:
        """Return the slots that are not idle."""
        return self.rows.busy_slots(node.row)

    def successors(self, node: StateNode) -> list[tuple[int, StateNode]]:
        """Return (step index, target) for each enabled step, in order. Raises HandlerRaised."""
        if node.successors is None:
            try:
                transitions = list(self.rows.transitions(node.row, node.quiescent))
            except Exception as cause:
                # Only an error in a handler is a finding about the model; others propagate as they
                # are.
                if not self.model.semantics.is_failure(cause):
                    raise
                raise HandlerRaised(self.rows.current_step, cause) from cause
            # A row of None marks a step that is pruned by a constraint, a condition on taking it.
            node.successors = [
                (step, self.node(row)) for step, row in transitions if row is not None
            ]
            if self.constrained:  # some step of the model has a constraint
                node.pruned = tuple(step for step, row in transitions if row is None)
        return node.successors

    def pruned(self, node: StateNode) -> Sequence[int]:
        return super().pruned(node) if node.successors is None else node.pruned

    def is_step(self, node: StateNode, step: int, target: StateNode) -> bool:
        """Return whether a transition counts: one that needs an effect must change the state."""
        return not self.model.steps[step].needs_effect or target.row != node.row

    def enabled(self, node: StateNode) -> list[int]:
        """Return the enabled steps by index. If a handler raises, ask the reference engine."""
        try:
            return [
                step for step, target in self.successors(node) if self.is_step(node, step, target)
            ]
        except HandlerRaised:
            return [*ReferenceSpace(self.model).enabled(self.state(node))]

    def evaluate(self, predicate: Predicate, node: StateNode) -> Violation | None:
        return self.first_violation((predicate,), node.row)

    def is_self_loop(self, node: StateNode, step: int) -> bool:
        try:
            return any(s == step and target.row == node.row for s, target in self.successors(node))
        except HandlerRaised:
            return super().is_self_loop(node, step)

    def is_idle(self, node: StateNode) -> bool:
        return node.quiescent

    def is_budget_spent(self, node: StateNode) -> bool:
        return node.is_budget_spent

    def is_within(self, node: StateNode) -> bool:
        """Return whether the state satisfies the model's state constraint."""
        return self.first_violation(self.model.constraints, node.row) is None

    def choices(self, node: StateNode) -> list[tuple[int, StateNode]]:
        """Return the transitions that an exhaustive search follows. Raises HandlerRaised.

        Two kinds are dropped: steps that need an effect and have none, and steps that leave the
        state constraint.
        """
        if not self._may_drop:
            return self.successors(node)
        return [
            (s, to)
            for s, to in self.successors(node)
            if self.is_step(node, s, to) and self.is_within(to)
        ]

    def is_checked(self, prop: Property, node: StateNode) -> bool:
        """Return whether the state alone can violate the property."""
        match prop.kind:
            case PropertyKind.EVERY_STATE | PropertyKind.REACHABILITY:
                return True
            case PropertyKind.QUIESCENT:
                return self.is_quiescent(node)
            case PropertyKind.RUN | PropertyKind.EVENTUALLY_ALWAYS:
                return self.is_terminal(node)
        return False

    # ---- measures and properties -----------------------------------------------------------------

    def measure_values(self, node: StateNode) -> list[float]:
        """Return the value of each measure in this state."""
        if node.measure_values is None:
            node.measure_values = [
                float(self.rows.call(measure, node.row)) for measure in self.measures
            ]
        return node.measure_values

    def violations(
        self, node: StateNode, predecessor: StateNode | None = None
    ) -> dict[int, Violation]:
        """Return the violations in this state, by property index.

        An invariant that held in `predecessor` is evaluated only on the slots that changed.
        """
        if node.violations is None:
            violations = {}
            # None also if the predecessor was never checked; then all predicates are evaluated.
            previous = None if predecessor is None else predecessor.violations
            changed = () if predecessor is None else changed_slots(predecessor.row, node.row)
            for i, prop in enumerate(self.model.properties):
                if self.is_checked(prop, node):
                    held_before = (
                        prop.kind is PropertyKind.EVERY_STATE
                        and previous is not None
                        and i not in previous
                    )
                    violation = self.first_violation(
                        self._affected_predicates(i, changed) if held_before else prop.predicates,
                        node.row,
                    )
                    if violation is not None:
                        violations[i] = violation
            node.violations = violations
        return node.violations

    def _affected_predicates(
        self, property_index: int, changed: tuple[Slot, ...]
    ) -> tuple[Predicate, ...]:
        """Return the property's predicates that read a changed slot."""
        key = property_index, changed
        if key not in self._affected:
            self._affected[key] = tuple(
                p
                for p in self.model.properties[property_index].predicates
                if not set(changed).isdisjoint(p.reads)
            )
        return self._affected[key]

    def first_violation(self, predicates: tuple[Predicate, ...], row: Row) -> Violation | None:
        """Return the violation of the first predicate that fails in the state, if any."""
        for predicate in predicates:
            memoized = self._memoized.get(id(predicate))
            if memoized is None:
                memoized = memoize(predicate.reads, predicate.check)
                self._memoized[id(predicate)] = memoized
            violation: Violation | None = self.rows.call(memoized, row)
            if violation is not None:
                return violation
        return None


def changed_slots(before: Row, after: Row) -> tuple[Slot, ...]:
    """Return the slots in which two state vectors differ."""
    return tuple(slot for slot, (a, b) in enumerate(zip(before, after, strict=True)) if a != b)
