"""Build a model's state graph on demand, as random runs visit its states.

A caller asks for all successors of a state, or for the outcomes of one *action*: a group of steps,
one for each outcome of a handler call. A state is stored as a *row*, with one value id per slot,
and steps are cached in `MemoTables`. Counterexamples found on this graph are replayed without
caches before they are reported.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter

from roamcheck.checker.counterexamples.traces.spaces import ReferenceSpace, StateGraph
from roamcheck.checker.engines.memoized.memo_tables import (
    NEVER_ENABLED,
    Case,
    MemoizedFunction,
    MemoTables,
    Row,
    memoize,
)
from roamcheck.model.interface import (
    Measure,
    Model,
    Predicate,
    Property,
    PropertyKind,
    Slot,
    State,
    Step,
)
from roamcheck.nodes.violation import Violation

MAX_CACHED_STATES = 200_000  # beyond this, the cache is cleared before the next run
IS_NODE_STEP = attrgetter("kind.is_node_step")
IS_FAIR = attrgetter("kind.is_fair")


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
    targets: dict[int, StateNode | None] | None = None  # the results of `target`, by step
    violations: dict[int, Violation] | None = None  # by property index
    measure_values: list[float] | None = None  # by measure index


class LazyGraph(StateGraph[StateNode]):
    """The visited part of a model's state graph.

    Equal states share one `StateNode` until the cache is cleared. A *measure* is a numeric function
    of the state that guides the search.
    """

    def __init__(
        self, model: Model, measures: tuple[Measure, ...] = (), tables: MemoTables | None = None
    ) -> None:
        super().__init__(model)
        # Encodes states as rows, and caches the effects of steps on them.
        self.rows = tables or MemoTables(model)
        self.measures = [memoize(measure.reads, measure.value) for measure in measures]
        self._memoized: dict[int, MemoizedFunction] = {}  # by id() of the predicate
        # By property index and changed slots: the predicates that read one of those slots.
        self._affected: dict[tuple[int, tuple[Slot, ...]], tuple[Predicate, ...]] = {}
        self._may_drop = bool(model.constraints) or any(step.needs_effect for step in model.steps)
        self.nodes: dict[Row, StateNode] = {}  # the cache of visited states

    def initial(self, index: int = 0) -> StateNode:
        """Return the node of an initial state, clearing the cache first if it is full."""
        if len(self.nodes) > MAX_CACHED_STATES:
            self.forget_states()
        return self.node_of(self.model.initial_states[index])

    def forget_states(self) -> None:
        """Drop all that is stored by state. The tables of steps and predicates stay."""
        self.nodes = {}
        self.fairness_classes = {}
        self.known_strong_classes = {}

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
        """Return the slots that have pending work."""
        return self.rows.busy_slots(node.row)

    def transitions(
        self, node: StateNode, cases: Sequence[Case] | None = None
    ) -> Iterator[tuple[int, Row | None]]:
        """Yield each enabled step with its successor row, or with None if a constraint prunes it.

        `cases` limits this to some of the actions. Raises HandlerRaised.
        """
        try:
            yield from self.rows.transitions(node.row, node.quiescent, cases)
        except Exception as cause:
            # Only an error in a handler is a finding about the model.
            if not self.model.semantics.is_failure(cause):
                raise
            raise HandlerRaised(self.rows.current_step, cause) from cause

    def actions(self, node: StateNode) -> dict[int, Case]:
        """Return the actions that may be enabled, by their first step. No handler is called."""
        cases = self.rows.cases_in(node.row)
        return {case[0].first: case for case in cases if case[4] is not NEVER_ENABLED}

    def outcomes(self, node: StateNode, action: Case) -> Iterator[tuple[int, Row]]:
        """Yield the step and successor row of each outcome of one action. Raises HandlerRaised.

        Like `choices`, this omits steps that an exhaustive search would not follow. No other action
        is evaluated.
        """
        for step, row in self.transitions(node, (action,)):
            if row is None or (self.model.steps[step].needs_effect and row == node.row):
                continue
            if self.first_violation(self.model.constraints, row) is None:
                yield step, row

    def target(self, node: StateNode, step: int) -> StateNode | None:
        """Return where a step leads, or None if it is not among `choices`. Raises HandlerRaised."""
        if node.targets is None:
            node.targets = {}
        if step not in node.targets:
            rows = (
                row
                for first, action in self.actions(node).items()
                if first <= step < first + action[0].group.size
                for outcome, row in self.outcomes(node, action)
                if outcome == step
            )
            node.targets[step] = next(map(self.node, rows), None)
        return node.targets[step]

    def successors(self, node: StateNode) -> list[tuple[int, StateNode]]:
        """Return (step index, target) for each enabled step, in order. Raises HandlerRaised."""
        if node.successors is None:
            transitions = [*self.transitions(node)]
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
        """Return whether a transition counts. A step with `needs_effect` must change the state."""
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

    def is_quiescent(self, node: StateNode) -> bool:
        if self.model.declares_quiescence:
            return node.quiescent
        return all(row == node.row for row in self.pending_rows(node, IS_NODE_STEP))

    def is_terminal(self, node: StateNode) -> bool:
        if self.has_move_budget:
            return super().is_terminal(node)
        return not any(True for _ in self.pending_rows(node, IS_FAIR))

    def may_stay(self, node: StateNode) -> bool:
        return self.is_terminal(node)

    def pending_rows(
        self, node: StateNode, is_wanted: Callable[[Step], bool]
    ) -> Iterator[Row | None]:
        """Yield the successor row of each enabled step that `is_wanted` accepts.

        Yield None if a step is pruned or raises. Steps are evaluated lazily, since callers can
        usually stop after the first.
        """
        cases = [case for case in self.rows.cases_in(node.row) if is_wanted(case[0].step)]
        try:
            for step, row in self.transitions(node, cases):
                if row != node.row or not self.model.steps[step].needs_effect:
                    yield row
        except HandlerRaised:
            yield None

    def is_idle(self, node: StateNode) -> bool:
        return node.quiescent

    def is_budget_spent(self, node: StateNode) -> bool:
        return node.is_budget_spent

    def is_within(self, node: StateNode) -> bool:
        """Return whether the state satisfies the model's state constraint."""
        return self.first_violation(self.model.constraints, node.row) is None

    def choices(self, node: StateNode) -> list[tuple[int, StateNode]]:
        """Return the transitions that an exhaustive search follows. Raises HandlerRaised.

        This omits `needs_effect` steps that change nothing, and steps whose target violates the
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
        """Return whether the property can be judged in this state, without a path or cycle."""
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
            # The predecessor's violations, or None if unknown. With None, all predicates run.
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
