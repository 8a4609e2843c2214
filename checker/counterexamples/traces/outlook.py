"""Find the critical step of a counterexample, after which the violation is unavoidable.

A bounded search tells whether some execution from a state can still satisfy the property. In doubt,
it assumes that success is possible, so a violation is never called unavoidable by mistake.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from math import inf
from time import process_time
from typing import NamedTuple

from roamcheck.checker.engines.liveness.sccs import cyclic_sccs
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.model.interface import Property, PropertyKind, State
from roamcheck.nodes.violation import Violation

from .spaces import StateGraph

LIVENESS_KINDS = (PropertyKind.RUN, PropertyKind.EVENTUALLY_ALWAYS)
SUPPORTED_KINDS = (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, *LIVENESS_KINDS)


class Outlook(NamedTuple):
    """A summary of all executions that continue from a state."""

    violation_distance: int | None  # steps to the nearest violation, or None if there is none
    can_succeed: bool  # some execution becomes quiescent or cycles without a violation
    has_cycle: bool = False
    is_bounded: bool = False  # a constraint on the search cuts off some execution


class OutlookSearch[S: Hashable]:
    """Computes a property's `Outlook` from any state, expanding at most `max_states` states."""

    def __init__(self, graph: StateGraph[S], prop: Property, max_states: int) -> None:
        self.graph = graph
        self.property = prop
        self.max_states = max_states

    def is_end_state(self, node: S) -> bool:
        """Return whether an execution may end in this state.

        For a liveness property, no fair step may be enabled. For others, the protocol must have
        nothing left to do.
        """
        is_final = self.property.kind in LIVENESS_KINDS
        return self.graph.is_terminal(node) if is_final else self.graph.is_quiescent(node)

    def violation_in(self, node: S) -> Violation | None:
        """Return the violation in a state; None if the property holds or is not checked there."""
        if self.property.kind is not PropertyKind.EVERY_STATE and not self.is_end_state(node):
            return None
        return next(iter(self.graph.failing(self.property, node)), None)

    def explore(
        self, state: State, doomed: set[S], deadline: float = inf, seeks_success: bool = False
    ) -> Outlook | None:
        """Return the outlook from `state`; None beyond `max_states` or the CPU-time `deadline`.

        `doomed` holds the states from which no execution succeeds. The search skips them, and adds
        to the set. With `seeks_success` it goes depth first, and determines only `can_succeed`.
        """
        if self.property.kind not in SUPPORTED_KINDS:
            return None
        graph = self.graph
        distance = {graph.node_of(state): 0}
        queue = deque(distance)
        nearest = None  # the distance of the first violation
        can_succeed = is_bounded = False
        successors: dict[S, list[S]] = {}
        while queue:
            # A full search will expand its whole queue, so count the queued states too.
            expanded = successors if seeks_success else distance
            if len(doomed) + len(expanded) > self.max_states or process_time() > deadline:
                return None
            node = queue.pop() if seeks_success else queue.popleft()
            if any(graph.evaluate(each, node) for each in graph.model.constraints):
                can_succeed = is_bounded = True  # what follows is unknown
                continue
            if self.violation_in(node) is not None:
                nearest = distance[node] if nearest is None else nearest
                if self.property.kind is PropertyKind.EVERY_STATE:
                    continue  # no later step can undo this violation
            elif self.is_end_state(node):
                can_succeed = True
            if can_succeed and seeks_success:
                return Outlook(None, can_succeed=True)
            # `enabled` omits a step with `needs_effect` if it leaves the state unchanged.
            targets = dict(graph.successors(node))
            successors[node] = [targets[step] for step in graph.enabled(node)]
            if graph.pruned(node):
                can_succeed = is_bounded = True
            for successor in successors[node]:
                if successor not in distance and successor not in doomed:
                    distance[successor] = distance[node] + 1
                    queue.append(successor)
        has_cycle = is_cyclic(successors)
        # An endless execution may succeed too, except for a RUN property, which needs it to end.
        if has_cycle and not can_succeed and self.property.kind is not PropertyKind.RUN:
            can_succeed = self.has_satisfying_cycle(successors)
        if not can_succeed:
            doomed |= distance.keys()
        return Outlook(nearest, can_succeed, has_cycle, is_bounded)

    def has_satisfying_cycle(self, successors: Mapping[S, Sequence[S]]) -> bool:
        """Return whether some cycle satisfies the property. Unfair self-loops do not count."""
        prop = self.property
        graph = self.graph

        def may_loop(node: S) -> bool:
            """Return whether it is fair to stay in this state, by taking only self-loops."""
            targets = dict(graph.successors(node))
            fair = [step for step in graph.enabled(node) if graph.model.steps[step].kind.is_fair]
            served = {graph.fairness_class(node, step) for step in fair if targets[step] == node}
            return all(graph.fairness_class(node, step) in served for step in fair)

        return is_cyclic(
            {
                node: targets if may_loop(node) else [t for t in targets if t != node]
                for node, targets in successors.items()
                # "Eventually always" must hold in every state of the cycle.
                if prop.kind is not PropertyKind.EVENTUALLY_ALWAYS or not graph.failing(prop, node)
            }
        )

    def point_of_no_return(self, states: Sequence[State], seconds: float = inf) -> int | None:
        """Return the number of an execution's critical step. Step n leads to `states[n]`.

        Return None if success is still possible from the last state, if the violation is
        unavoidable from the start, or if the search exceeds its limits.
        """
        doomed: set[S] = set()  # going backwards, each search skips the states already doomed
        deadline = process_time() + seconds
        # These states lie outside the trace, so silence the handlers' output and breakpoints.
        debugger = sys.breakpointhook
        sys.breakpointhook = lambda *_, **__: None
        try:
            with suppress(Exception), HandlerOutput().diverted(runs_own_handlers=True):
                for number in reversed(range(len(states))):
                    outlook = self.explore(states[number], doomed, deadline, seeks_success=True)
                    if outlook is None or outlook.can_succeed:
                        # The answer is the step out of the last state that can succeed.
                        return number + 1 if outlook and number < len(states) - 1 else None
        finally:
            sys.breakpointhook = debugger
        return None


def is_cyclic[S: Hashable](successors: Mapping[S, Sequence[S]]) -> bool:
    """Return whether the graph, restricted to the keys of `successors`, has a cycle."""
    numbers = {node: number for number, node in enumerate(successors)}
    edges = [[numbers[to] for to in targets if to in numbers] for targets in successors.values()]
    return bool(cyclic_sccs(range(len(edges)), edges.__getitem__))
