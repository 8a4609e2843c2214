"""Check a model's properties on one execution of any length, state by state.

Simulations and the validation of logs use this, so the execution is not stored. Only a `leads_to`
property needs the past: it requires that whenever its premise holds, its goal holds then or later.
For each, the monitor remembers one state whose premise still awaits the goal. The verdicts follow
the rules of `checker/counterexamples/traces/violations.py`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.lassos import has_unmet_premise
from roamcheck.checker.counterexamples.traces.violations import find_violations
from roamcheck.checker.engines.liveness.properties import LIVENESS
from roamcheck.checker.verdicts.verdict import RECURRENCE_KINDS, Counterexample
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.violation import Violation

from .lazy_graph import HandlerRaised, LazyGraph, StateNode

INVARIANTS = (PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY)
QUIESCENT_KINDS = (PropertyKind.QUIESCENT, PropertyKind.RUN)


class SampledOutcome(NamedTuple):
    """A violation, or a goal that was reached, after `length` steps."""

    length: int
    violation: Violation
    cycle: tuple[int, ...] = ()  # steps that repeat forever from there

    def path(self, initial: int, steps: tuple[int, ...]) -> Counterexample:
        """Return the prefix of the execution, plus any cycle, that demonstrates this finding."""
        loop = self.length if self.cycle else None
        return Counterexample(initial, steps[: self.length] + self.cycle, loop, self.violation)


class Monitor:
    """Collects each property's first finding. Call `observe` for every state, then `finish`.

    A finding is a violation, or a reachability goal that was reached.
    """

    def __init__(self, graph: LazyGraph) -> None:
        self.graph = graph
        self.length = -1  # steps so far; observing the initial state makes it 0
        self.findings: dict[str, SampledOutcome] = {}  # by property name
        # The names of the properties that were checked in at least one state.
        self.evaluated: set[str] = set()
        # Each (premise, goal) pair of a `leads_to`, as a property of its own.
        self.instances = [
            replace(prop, predicates=prop.predicates[i : i + 2])
            for prop in graph.model.properties
            if prop.kind is PropertyKind.LEADS_TO
            for i in range(0, len(prop.predicates), 2)
        ]
        # By index in `instances`: a state whose premise still awaits the goal.
        self.waiting: dict[int, StateNode] = {}

    def observe(self, node: StateNode, is_busy: bool = False) -> None:
        """Check the next state. Pass `is_busy` if the state is known not to be quiescent."""
        graph = self.graph
        self.length += 1
        for prop in graph.model.properties:
            applies = prop.kind in INVARIANTS or (prop.kind in QUIESCENT_KINDS and not is_busy)
            if applies and prop.name not in self.findings and graph.is_checked(prop, node):
                self.evaluated.add(prop.name)
                if graph.first_violation(prop.predicates, node.row) is not None:
                    self.record_violation(prop, [node])
        # For each `leads_to`, keep the state in which its premise held, until its goal is met.
        for index, prop in enumerate(self.instances):
            since = self.waiting.pop(index, node)
            if has_unmet_premise(graph, prop, [since, node], loop=1):
                self.waiting[index] = since

    def finish(self, last: StateNode) -> set[str]:
        """Check liveness in the last observed state; return the properties that stay undecided."""
        graph = self.graph
        properties = graph.model.properties
        if all(prop.kind in INVARIANTS for prop in properties):
            return set()  # `observe` has already checked these in every state
        # The steps that repeat forever in `last`, or None if the execution could still progress.
        cycle = () if graph.is_terminal(last) else final_cycle(graph, last)
        if cycle is None:
            # An unfinished execution decides only the properties checked in its states.
            return {prop.name for prop in properties} - self.evaluated
        for prop in properties:
            if prop.kind in LIVENESS:
                self.record_violation(prop, [last], cycle)
        for index, since in self.waiting.items():
            self.record_violation(self.instances[index], [since, last], cycle)
        # A property about what happens infinitely often stays undecided while a step is enabled.
        return {
            prop.name
            for prop in properties
            if prop.kind in RECURRENCE_KINDS and graph.enabled(last)
        }

    def record_violation(
        self, prop: Property, states: list[StateNode], cycle: tuple[int, ...] = ()
    ) -> None:
        """Record a violation by an execution that visits `states` and stays in the last one.

        `cycle` holds the steps that then repeat forever without changing the state. Nothing is
        recorded if the property holds on that execution.
        """
        stem = len(states) - 1
        # The stem is the path before the cycle. Its steps do not matter, so 0 stands in for each.
        steps = [0] * stem + [*cycle]
        states = states + states[-1:] * len(cycle)
        # The last argument is the position at which the cycle starts, or None without a cycle.
        violations = find_violations(self.graph, prop, steps, states, stem if cycle else None)
        # `violations` is a list, or a string that says why there are none.
        if not isinstance(violations, str):
            self.findings.setdefault(prop.name, SampledOutcome(self.length, violations[0], cycle))

    def clear_cache(self) -> None:
        """Continue on an empty graph, so that memory does not grow with the execution."""
        old = self.graph
        self.graph = LazyGraph(old.model)
        self.waiting = {i: self.graph.node_of(old.state(node)) for i, node in self.waiting.items()}


def final_cycle(graph: LazyGraph, node: StateNode) -> tuple[int, ...] | None:
    """Return the enabled fair steps if all of them lead back to the same state, or else None."""
    try:
        fair = [
            (s, target) for s, target in graph.successors(node) if graph.model.steps[s].kind.is_fair
        ]
    except HandlerRaised:
        return None  # a step that raises does not lead back
    # The run is not stuck if a step constraint has pruned a fair step: the real system could still
    # take that step.
    if any(graph.model.steps[s].kind.is_fair for s in graph.pruned(node)):
        return None
    return tuple(s for s, _ in fair) if all(to.row == node.row for _, to in fair) else None
