"""Decide whether the logs of real nodes prove that a property was violated.

Logs record neither faults nor time, so several executions of the model may match them. The first
match may violate a property although the real run did not. So a violation counts only if every
matching execution has it.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable
from dataclasses import is_dataclass, replace
from time import monotonic
from typing import Any

from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.monitor import Monitor
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.snapshot import Snapshot

from .best_first import GRACE_SECONDS, Frontier, LogMatch, LogSearch, Visit
from .matching import Cursor, Match, MonitorFailure


def find_replacements(
    search: LogSearch, explanation: LogMatch, violated: Collection[str]
) -> tuple[dict[str, LogMatch], list[str]]:
    """Look for other executions that match the logs but satisfy the `violated` properties.

    `explanation` is the matching execution that violates them. Return the executions found, by
    property, and the properties for which the search gave up.
    """
    replacements = {}
    undecided = []
    for prop in search.model.properties:
        # If the logged state changes alone prove the violation, no other execution can avoid it.
        if prop.name in violated and not is_recorded(search, explanation, prop):
            search.deadline = max(search.deadline, monotonic() + GRACE_SECONDS)
            others = SatisfyingFrontier(search, prop)
            if (replacement := others.replacement(explanation)) is not None:
                replacements[prop.name] = replacement
            elif others.gave_up:
                undecided.append(prop.name)
    return replacements, undecided


def is_recorded(search: LogSearch, match: LogMatch, prop: Property) -> bool:
    """Return whether the logged state changes prove `prop` violated in every interleaving.

    The logs show each node's own states, but not how they interleave. That is enough to refute an
    invariant about one node. The final states can also refute an "eventually always". `match` is an
    execution that agrees with the logs.
    """
    slot = search.layout.slot
    known = known_initial_slots(search)  # the slots whose values the logs determine so far
    if not search.layout.channels:  # a property of `net` would seem to read only nodes
        return False
    cursor = search.initial_cursor(match.initial)
    is_invariant = prop.kind is PropertyKind.EVERY_STATE

    def is_violated() -> bool:
        return any(
            predicate.check(tuple(cursor.state[n] for n in predicate.reads)) is not None
            for predicate in prop.predicates
            if known.issuperset(predicate.reads) and (len(predicate.reads) == 1 or not is_invariant)
        )

    for number in match.steps:
        if is_invariant and is_violated():
            return True
        step = search.try_step(cursor, number)
        assert isinstance(step, Match)
        recorded = {node for node, line in step.lines if "changes" in line.data}
        # A node's state is unknown once one of its handlers runs without logging its changes.
        known -= {slot[node] for node, *_ in step.context.events if node not in recorded}
        search.advance(cursor, step)
    is_final = prop.kind is PropertyKind.EVENTUALLY_ALWAYS and is_whole_run(search, match)
    return (is_invariant or is_final) and is_violated()


def known_initial_slots(search: LogSearch) -> set[int]:
    """Return the slots of the nodes that have one initial state and can log all their changes."""
    layout = search.layout
    slots = set()
    for name in search.logs:
        states: list[Any] = [state[layout.slot[name]] for state in search.model.initial_states]
        # A log records changes field by field, so the node must have fields.
        has_fields = is_dataclass(states[0].node) or isinstance(states[0].node, Snapshot)
        # A `noted` handler changes the node in other nodes' steps.
        if has_fields and len(set(states)) == 1 and not layout.has_handler(name, "noted"):
            slots.add(layout.slot[name])
    return slots


def is_whole_run(search: LogSearch, match: LogMatch) -> bool:
    """Return whether the match accounts for everything that the nodes ever did."""
    return match.is_complete and not match.pending and search.have_logs_ended


class SatisfyingFrontier(Frontier):
    """Explores only the matching executions that satisfy one property."""

    max_stride = 1  # the monitor must observe every state

    def __init__(self, search: LogSearch, prop: Property) -> None:
        super().__init__(search)
        self.prop = prop
        self.monitor = Monitor(LazyGraph(replace(search.model, properties=(prop,))))
        self.visible_slots = {slot for predicate in prop.predicates for slot in predicate.reads}

    def key(self, visit: Visit) -> Hashable | None:
        """Return what identifies the visit, or None to prune it if it violates the property.

        The key includes `waiting`: the `leads_to` conditions that have occurred on this path and
        still await their goal. A visit inherits these from its parent.
        """
        monitor = self.monitor
        # One monitor serves all paths, so reset it to this path's history.
        monitor.findings.clear()
        inherited = visit.parent.waiting if visit.parent else None
        monitor.waiting = visit.waiting = dict(inherited or {})
        monitor.observe(monitor.graph.node_of(tuple(visit.cursor.state)))
        return None if monitor.findings else (super().key(visit), frozenset(monitor.waiting))

    def may_reorder(self, cursor: Cursor, match: Match) -> bool:
        """Return whether the step can be reordered without affecting the property.

        The step must change nothing that the property reads. A property of quiescent states allows
        no reordering, since the order decides which states are quiescent.
        """
        # The channels that the step takes from or sends on.
        changed = {self.search.model.steps[match.step].footprint.takes, *match.context.sent}
        for slot, value in match.context.items():
            before = cursor.state[slot]
            # Of a node's slot, compare only the node object, not its links or timers.
            if getattr(value, "node", value) != getattr(before, "node", before):
                changed.add(slot)
        is_order_sensitive = self.prop.kind is PropertyKind.QUIESCENT
        return not is_order_sensitive and self.visible_slots.isdisjoint(changed)

    def replacement(self, match: LogMatch) -> LogMatch | None:
        """Return an execution that explains the logs as well as `match`, without the violation.

        None means that there is none, unless `gave_up` is set.
        """
        search = self.search
        monitor = self.monitor
        # If `match` leaves no step pending and all logs have ended, so must its replacement.
        must_finish = is_whole_run(search, match)
        try:
            for visit in self:
                cursor = visit.cursor
                state = tuple(cursor.state)
                if cursor.matched < match.lines or (must_finish and not search.is_finished(cursor)):
                    continue
                monitor.finish(monitor.graph.node_of(state))
                if not monitor.findings:
                    pending = () if search.is_finished(cursor) else search.next_events(state)
                    return replace(visit.to_match(match.is_complete), pending=pending)
        except MonitorFailure:  # a monitor node raised, so the other executions stay unexplored
            self.gave_up = True
        return None
