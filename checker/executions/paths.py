"""Keep one execution as a path through the state graph, and check the properties along it."""

from __future__ import annotations

from collections.abc import Collection

from roamcheck.checker.counterexamples.traces.deadlines import late_violations, undisturbed_after
from roamcheck.checker.counterexamples.traces.lassos import awaited_goals
from roamcheck.checker.counterexamples.traces.violations import find_violations
from roamcheck.checker.engines.liveness.properties import LIVENESS
from roamcheck.checker.executions.lazy_graph import HandlerRaised, LazyGraph, StateNode
from roamcheck.checker.verdicts.failures import summarize
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
)
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.counterexamples.traces.traps import may_be_left

Choices = list[tuple[int, StateNode]]  # (step index, target), in the model's order
EXCEPTION = -1  # the index of the built-in property no_exception


class SampledRun:
    """A path through the state graph.

    Safety properties are checked in every state, and liveness properties when a cycle closes or
    their deadline has passed.
    """

    def __init__(
        self, graph: LazyGraph, property_indices: Collection[int], initial: int = 0
    ) -> None:
        """Start at initial state number `initial`. Only the given properties are checked."""
        self.graph = graph
        self.property_indices = property_indices
        self.initial = initial
        self.steps: list[int] = []
        self.nodes = [graph.initial(initial)]
        # By property index: the violation in the last state, and the cycle start for a lasso.
        self.violations: dict[int, tuple[Violation, int | None]] = {}
        # By property index: the number of steps up to the first violating cycle that a draw can
        # leave. Only a search can tell whether it needs endless bad luck.
        self.unlucky: dict[int, int] = {}
        self.failing_step: int | None = None  # a step whose handler raises in the last state
        self._first_visit: dict[StateNode, int] = {}  # position of each possible cycle start
        properties = enumerate(graph.model.properties)
        # (index, property) for the liveness properties among those to check.
        self._liveness = [
            (i, p) for i, p in properties if i in property_indices and p.kind in LIVENESS
        ]
        self._with_deadline = [(i, p) for i, p in self._liveness if p.deadline is not None]
        self._awaited: dict[int, tuple[bool, ...]] = {}  # by index of a `leads_to` property
        self._undisturbed = 0.0  # microseconds since the last move or fault, for deadlines
        # A run whose initial state violates the state constraint takes no steps.
        self._is_admitted = graph.is_within(self.node)
        if self._is_admitted:
            self._check_last_state()

    @property
    def node(self) -> StateNode:
        """The last state of the run."""
        return self.nodes[-1]

    @property
    def is_over(self) -> bool:
        """Whether the run has violated a property or the state constraint."""
        return bool(self.violations) or not self._is_admitted

    def choices(self) -> Choices:
        """Return all possible next steps; there are none after a violation or an exception."""
        try:
            return [] if self.is_over else self.graph.choices(self.node)
        except HandlerRaised as raised:
            self.record_exception(raised)
            return []

    def record_exception(self, raised: HandlerRaised) -> None:
        if EXCEPTION in self.property_indices:
            self.failing_step = raised.step
            self.violations[EXCEPTION] = Violation(summarize(raised.cause)), None  # no cycle

    def take(self, step: int, target: StateNode, is_checked: bool = True) -> None:
        """Append a step. If `is_checked`, evaluate the properties in the new state."""
        if self.graph.has_move_budget and not self.graph.fairness.is_internal[step]:
            self._first_visit.clear()  # with a budget of moves, no cycle contains a move
        if self._with_deadline:
            model = self.graph.model
            before = self.graph.state(self.node)
            self._undisturbed = undisturbed_after(
                model, self._undisturbed, model.steps[step], before
            )
        self.steps.append(step)
        self.nodes.append(target)
        if is_checked:
            self._check_last_state()
        else:
            self._awaited.clear()  # the goals may have been met in this state

    def follow(self, step: int) -> bool:
        """Take the step if it is enabled, and return whether it was."""
        try:
            target = None if self.is_over else self.graph.target(self.node, step)
        except HandlerRaised as raised:
            self.record_exception(raised)
            return False
        if target is not None:
            self.take(step, target)
        return target is not None

    def close_cycle(self, loop: int) -> None:
        """Record the liveness properties that fail if `steps[loop:]` repeat forever.

        This does not check that the run has returned to an earlier state. The caller must know that
        the steps can repeat (`Model.can_repeat`).
        """
        for index, prop in self._liveness:
            violations = find_violations(self.graph, prop, self.steps, self.nodes, loop)
            if not isinstance(violations, str):
                self.violations[index] = violations[0], loop

    def counterexample(self, property_index: int) -> Counterexample:
        """Return this run as a counterexample to a property that it violates."""
        violation, loop = self.violations[property_index]
        # A step that raises has no target state, so it is not yet in `steps`.
        last = () if self.failing_step is None else (self.failing_step,)
        return Counterexample(self.initial, (*self.steps, *last), loop, violation)

    def _check_last_state(self) -> None:
        """Record what the last state violates, alone or by closing a cycle."""
        node = self.nodes[-1]
        predecessor = self.nodes[-2] if self.steps else None
        for property_index, violation in self.graph.violations(node, predecessor).items():
            if property_index in self.property_indices:
                self.violations[property_index] = violation, None
        for index, prop in self._with_deadline:
            if late := late_violations(self.graph, prop, self._undisturbed, node):
                self.violations.setdefault(index, (late[0], None))
        # Evaluate the awaited goals now, so that a run that is cut short reports their exceptions.
        for index, prop in self._liveness:
            if prop.kind is PropertyKind.LEADS_TO:
                before = self._awaited.get(index, ())
                self._awaited[index] = awaited_goals(self.graph, prop, node, before)
        # Cycles are considered only once the budget of moves and faults is spent.
        if not self._liveness or not node.is_budget_spent or self.violations:
            return
        first_visit = self._first_visit.setdefault(node, len(self.steps))
        # The position at which the cycle starts, or None if this state is new.
        repeated = first_visit if first_visit < len(self.steps) else None
        for index, prop in self._liveness:
            loop = None if index in self.unlucky else repeated  # that search covers later cycles
            # A `leads_to` can also fail without a cycle, if the run ends before its goal holds.
            if loop is not None or prop.kind is PropertyKind.LEADS_TO:
                # Try the longest cycle through this state, and the shortest.
                for start in dict.fromkeys((loop, self._previous_visit(loop))):
                    violations = find_violations(self.graph, prop, self.steps, self.nodes, start)
                    # `violations` is a list, or a string that says why there are none.
                    if isinstance(violations, str):
                        continue
                    if start is not None and self._may_be_left(start):
                        self.unlucky[index] = len(self.steps)
                    else:
                        self.violations.setdefault(index, (violations[0], start))

    def _may_be_left(self, loop: int) -> bool:
        """Return whether a lucky draw may lead out of the cycle `steps[loop:]`."""
        if not self.graph.fairness.drawing.action:
            return False
        try:
            return may_be_left(self.graph, self.steps[loop:], self.nodes[loop:-1])
        except HandlerRaised:
            return True

    def _previous_visit(self, first: int | None) -> int | None:
        """Return where the shortest cycle through the last state starts.

        `first` is the position of the first visit to that state, or None if there is no cycle.
        """
        if first is None:
            return None
        return max(i for i in range(first, len(self.steps)) if self.nodes[i] is self.node)
