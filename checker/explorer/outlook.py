"""Look ahead from a state: can a property still be violated, and can it still be satisfied?

A bounded breadth-first search answers both. `explore` marks each next step with the result, and
trace pages use it to find the step after which a violation is unavoidable.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from math import inf
from time import process_time

import networkx as nx

from roamcheck.checker.core.engines import auto
from roamcheck.checker.core.verdicts.verdict import Holds, Violated
from roamcheck.model.interface import Model, Property, PropertyKind, State
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.violation import Violation

from .sampling.lazy_graph import HandlerRaised, LazyGraph, StateNode
from .sampling.monitor import final_cycle

MAX_STATES = 3_000  # per look-ahead
# For `point_of_no_return`. A limit on states does not bound its time: a step of a program can take
# a thousand times as long as a step of a protocol.
MAX_CPU_SECONDS = 3
SUPPORTED_KINDS = (
    PropertyKind.EVERY_STATE,
    PropertyKind.QUIESCENT,
    PropertyKind.RUN,
    PropertyKind.EVENTUALLY_ALWAYS,
)
LIVENESS_KINDS = (PropertyKind.RUN, PropertyKind.EVENTUALLY_ALWAYS)


class Prospect(StrEnum):
    """What may become of a property. The value is the mark that `explore` shows beside a step."""

    UNKNOWN = ""
    SAFE = "safe"
    SAFE_WITHIN_BOUNDS = "no failure within bounds"
    MIGHT_FAIL = "might fail"  # in a widened model, perhaps at no real time
    CAN_FAIL = "can fail"
    MUST_FAIL = "must fail"


@dataclass(frozen=True, slots=True)
class Outlook:
    """A summary of all executions that continue from a state."""

    violation_distance: int | None  # steps to the nearest violation, or None if there is none
    can_succeed: bool  # some execution becomes quiescent or cycles without a violation
    has_cycle: bool = False
    is_bounded: bool = False  # some execution leaves the state constraint

    @property
    def label(self) -> Prospect:
        if self.violation_distance is None:
            return Prospect.SAFE_WITHIN_BOUNDS if self.is_bounded else Prospect.SAFE
        return Prospect.CAN_FAIL if self.can_succeed else Prospect.MUST_FAIL


class Lookahead:
    """Computes the outlook of one property from any state of a model.

    An outlook says how far the nearest violation is, and whether some execution can still succeed:
    end or cycle without a violation. One search visits at most `max_states` states.
    """

    def __init__(
        self,
        model: Model,
        prop: Property,
        max_states: int = MAX_STATES,
        graph: LazyGraph | None = None,
    ) -> None:
        self.graph = LazyGraph(model) if graph is None else graph  # may be shared by properties
        self.model = model
        self.property = prop
        self.max_states = max_states

    def is_end_state(self, node: StateNode) -> bool:
        """Return whether the state is quiescent or, for a liveness property, terminal."""
        is_final = self.property.kind in LIVENESS_KINDS
        return self.graph.is_terminal(node) if is_final else self.graph.is_quiescent(node)

    def violation_in(self, node: StateNode) -> Violation | None:
        """Return the violation in a state; None if the property holds or is not checked there."""
        if self.property.kind is not PropertyKind.EVERY_STATE and not self.is_end_state(node):
            return None
        return self.graph.first_violation(self.property.predicates, node.row)

    def outlook_from(self, state: State) -> Outlook | None:
        """Return the outlook from a state, or None if the bounded search cannot decide it."""
        outlook = self.try_explore(state, set())
        if outlook is None or outlook.violation_distance is not None:
            return outlook
        # No state violates the property. Only a liveness property can still fail, on a cycle.
        if not outlook.has_cycle or self.property.kind not in LIVENESS_KINDS:
            return outlook
        # Whether a cycle is a counterexample depends on fairness, which the checker decides.
        model = replace(self.model, initial_states=(state,), properties=(self.property,))
        verdict = auto.explore(model).verdicts[self.property.name]
        if isinstance(verdict, Violated):
            return replace(outlook, violation_distance=verdict.counterexample.length)
        return outlook if isinstance(verdict, Holds) else None

    def try_explore(
        self, state: State, doomed: set[StateNode], deadline: float = inf
    ) -> Outlook | None:
        """As `explore`, but None if a handler raises or a step needs the model to be rebuilt."""
        try:
            return self.explore(state, doomed, deadline)
        except (HandlerRaised, RebuildModel):
            return None

    def explore(self, state: State, doomed: set[StateNode], deadline: float) -> Outlook | None:
        """Search breadth first from `state`. Return None beyond `max_states` or `deadline`.

        The search skips `doomed`, the states from which no execution succeeds, and extends that
        set. The deadline is a value of `process_time`.
        """
        start = self.graph.node_of(state)
        if self.property.kind not in SUPPORTED_KINDS:
            return None
        is_invariant = self.property.kind is PropertyKind.EVERY_STATE
        distance = {start: 0}
        queue = [start]
        nearest = None  # the distance of the first violation
        can_succeed = False
        successors: dict[StateNode, list[StateNode]] = {}
        is_bounded = False
        for node in queue:  # the queue grows during the loop
            if not self.graph.is_within(node):
                can_succeed = is_bounded = True  # what follows is unknown
                continue
            is_end = self.is_end_state(node)
            is_violated = self.violation_in(node) is not None
            if is_violated and nearest is None:
                nearest = distance[node]
            can_succeed = can_succeed or (is_end and not is_violated)
            if is_violated and is_invariant:
                continue  # no later step can undo this violation
            # `enabled` omits the steps that count only if they change the state, and do not.
            targets = dict(self.graph.successors(node))
            successors[node] = [targets[step] for step in self.graph.enabled(node)]
            for successor in successors[node]:
                if successor not in distance and successor not in doomed:
                    distance[successor] = distance[node] + 1
                    queue.append(successor)
            if len(queue) > self.max_states or process_time() > deadline:
                return None
        has_cycle = is_cyclic(successors)
        # An endless execution may succeed too, except for a RUN property, which needs it to end.
        if has_cycle and not can_succeed and self.property.kind is not PropertyKind.RUN:
            can_succeed = self.has_satisfying_cycle(successors)
        if not can_succeed:
            doomed |= distance.keys()
        return Outlook(nearest, can_succeed, has_cycle, is_bounded)

    def has_satisfying_cycle(self, successors: Mapping[StateNode, Sequence[StateNode]]) -> bool:
        """Return whether some cycle satisfies the property. Unfair self-loops do not count."""
        prop = self.property
        graph = self.graph
        return is_cyclic(
            {
                # A self-loop is fair only if every enabled fair step stays in the state.
                node: targets if final_cycle(graph, node) else [t for t in targets if t is not node]
                for node, targets in successors.items()
                # "Eventually always" must hold in every state of the cycle.
                if prop.kind is not PropertyKind.EVENTUALLY_ALWAYS or not graph.failing(prop, node)
            }
        )

    def point_of_no_return(self, states: Sequence[State]) -> int | None:
        """Return the number of the first step after which a violation is unavoidable.

        Return None if a later move can still repair the last state, or the search exceeds its
        limits.

        `states` are those of an execution, so step n leads to `states[n]`. The result is also None
        if a violation is unavoidable from the start.
        """
        # States from which no execution succeeds. Going backwards lets each search skip them.
        doomed: set[StateNode] = set()
        deadline = process_time() + MAX_CPU_SECONDS
        for number in range(len(states) - 1, -1, -1):
            outlook = self.try_explore(states[number], doomed, deadline)
            if outlook is None or outlook.can_succeed:
                # This is the last state that can succeed, so the step out of it is the answer.
                return number + 1 if outlook and number < len(states) - 1 else None
        return None


def is_cyclic(successors: Mapping[StateNode, Sequence[StateNode]]) -> bool:
    """Return whether the graph, restricted to the keys of `successors`, has a cycle."""
    graph: nx.DiGraph[StateNode] = nx.DiGraph()
    graph.add_edges_from(
        (node, successor)
        for node in successors
        for successor in successors[node]
        if successor in successors
    )
    return not nx.is_directed_acyclic_graph(graph)
