"""The graph of a model as far as runs have come, by look-up (`engines/rows.py`).

Where a state leads is worked out once.  What is found here is replayed by `fire` before it counts.
"""

from __future__ import annotations

from dataclasses import dataclass

from roamcheck.checker.engines.memo_tables import Question, Row, Rows, question
from roamcheck.checker.failures import is_handler_failure
from roamcheck.checker.traces.violations import ReferenceSpace, StateSpace
from roamcheck.model.interface import Measure, Model, Predicate, Property, PropertyKind, Slot, State
from roamcheck.spec.violation import Violation

MOST = 200_000  # states kept; beyond them the graph is forgotten and begun anew


class Raised(Exception):
    """A handler raised `cause` in the step with index `step`."""

    def __init__(self, step: int, cause: Exception) -> None:
        super().__init__(step, cause)
        self.step, self.cause = step, cause

    def __str__(self) -> str:
        return str(self.cause)


@dataclass(slots=True, eq=False)
class Node:
    """A state that some run has come to."""

    row: Row
    quiescent: bool
    spent: bool
    # enabled steps in the model's order and where they lead, once asked for
    out: list[tuple[int, Node]] | None = None
    breaches: dict[int, Violation] | None = None  # by property: what fails here, once asked for
    measured: list[float] | None = None  # by measure, once asked for


class Graph(StateSpace[Node]):
    """Grows as runs go on.

    `Node`s are the same objects for the same states until the graph is forgotten.
    """

    def __init__(self, model: Model, measures: tuple[Measure, ...] = ()) -> None:
        super().__init__(model)
        self.rows = Rows(model)
        self.measures = [question(of.reads, of.value) for of in measures]
        self._questions: dict[int, Question] = {}  # by predicate
        self._asked: dict[tuple[int, tuple[Slot, ...]], tuple[Predicate, ...]] = {}
        self.nodes: dict[Row, Node] = {}

    def initial(self, which: int = 0) -> Node:
        """One of the model's initial states."""
        if len(self.nodes) > MOST:
            self.nodes, self.fairness_classes = {}, {}
        return self.of(self.model.initial_states[which])

    def of(self, state: State) -> Node:
        """The node of a state in full."""
        return self.node(self.rows.known_as(state))

    def state(self, node: Node) -> State:
        """The state in full."""
        return self.rows.state(node.row)

    def node(self, row: Row) -> Node:
        """The node of a state."""
        found = self.nodes.get(row)
        if found is None:
            over = bool(self.rows.answer(self.rows.over, row))
            found = self.nodes[row] = Node(row, self.rows.is_quiescent(row), over)
        return found

    def busy(self, node: Node) -> frozenset[Slot]:
        """The slots that are not idle."""
        return self.rows.busy_in(node.row)

    def out(self, node: Node) -> list[tuple[int, Node]]:
        """The enabled steps, in the model's order, and where they lead.  Raises Raised."""
        if node.out is None:
            try:
                ways = list(self.rows.onward(node.row, node.quiescent))
            except Exception as cause:
                if not is_handler_failure(self.model, cause):
                    raise
                raise Raised(self.rows.firing, cause) from cause
            node.out = [(step, self.node(after)) for step, after in ways]
        return node.out

    def is_step(self, node: Node, step: int, target: Node) -> bool:
        return not self.model.steps[step].needs_effect or target.row != node.row

    def enabled(self, node: Node) -> list[int]:
        try:
            return [step for step, target in self.out(node) if self.is_step(node, step, target)]
        except Raised:
            return [*ReferenceSpace(self.model).enabled(self.state(node))]

    def evaluate(self, predicate: Predicate, node: Node) -> Violation | None:
        return self.breach((predicate,), node.row)

    def is_quiescent(self, node: Node) -> bool:
        return node.quiescent if self.model.declares_quiescence else super().is_quiescent(node)

    def is_terminal(self, node: Node) -> bool:
        return (
            node.quiescent and node.spent
            if self.model.declares_quiescence
            else super().is_terminal(node)
        )

    def is_within(self, node: Node) -> bool:
        """Return whether the state satisfies the model's state constraint."""
        return self.breach(self.model.constraints, node.row) is None

    def choices(self, node: Node) -> list[tuple[int, Node]]:
        """Return the transitions that an exhaustive search would follow. Raises Raised."""
        if self.model.declares_quiescence:
            return self.out(node)
        return [
            (s, to) for s, to in self.out(node) if self.is_step(node, s, to) and self.is_within(to)
        ]

    def is_checked(self, prop: Property, node: Node) -> bool:
        """Return whether the state alone can violate the property."""
        match prop.kind:
            case PropertyKind.EVERY_STATE | PropertyKind.REACHABILITY:
                return True
            case PropertyKind.QUIESCENT:
                return self.is_quiescent(node)
            case PropertyKind.RUN | PropertyKind.EVENTUALLY_ALWAYS:
                return self.is_terminal(node)
        return False

    # ---- what is asked ---------------------------------------------------------------------------

    def measured(self, node: Node) -> list[float]:
        """The value of each measure in this state."""
        if node.measured is None:
            node.measured = [float(self.rows.answer(of, node.row)) for of in self.measures]
        return node.measured

    def breaches(self, node: Node, before: Node | None = None) -> dict[int, Violation]:
        """What fails in this state, by property; `before` is a state that a
        step leads here from, where it is known.
        """
        if node.breaches is None:
            violations = {}
            known = None if before is None else before.breaches
            changed = () if before is None else differing(before.row, node.row)
            for i, of in enumerate(self.model.properties):
                if self.is_checked(of, node):
                    same = (
                        of.kind is PropertyKind.EVERY_STATE and known is not None and i not in known
                    )
                    breach = self.breach(
                        self._touched(i, changed) if same else of.predicates, node.row
                    )
                    if breach is not None:
                        violations[i] = breach
            node.breaches = violations
        return node.breaches

    def _touched(self, of: int, changed: tuple[Slot, ...]) -> tuple[Predicate, ...]:
        """The property's predicates that look at a slot that has changed;
        where none failed before, only these may.
        """
        key = of, changed
        if key not in self._asked:
            self._asked[key] = tuple(
                p
                for p in self.model.properties[of].predicates
                if not set(changed).isdisjoint(p.reads)
            )
        return self._asked[key]

    def breach(self, asked: tuple[Predicate, ...], row: Row) -> Violation | None:
        """What the first of the predicates says that fails in a state."""
        for predicate in asked:
            of = self._questions.get(id(predicate))
            if of is None:
                of = question(predicate.reads, predicate.check)
                self._questions[id(predicate)] = of
            breach: Violation | None = self.rows.answer(of, row)
            if breach is not None:
                return breach
        return None


def differing(one: Row, other: Row) -> tuple[Slot, ...]:
    """The slots in which two states differ."""
    return tuple(slot for slot, (a, b) in enumerate(zip(one, other, strict=True)) if a != b)
