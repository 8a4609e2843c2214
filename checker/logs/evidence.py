"""Decide whether logs show a violation: every execution that matches them must have it.

Logs record neither faults nor time, so the first matching execution may violate a property that
the real one did not.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace

from roamcheck.checker.sampling.lazy_graph import LazyGraph
from roamcheck.checker.sampling.monitor import Monitor
from roamcheck.model.interface import Property, PropertyKind

from .fault_search import Exploration, FaultSearch, Visit
from .matching import Cursor, Match, MonitorFailure
from .search import LogMatch


class SatisfyingSearch(Exploration):
    """Explores only the matching executions that satisfy one property."""

    def __init__(self, search: FaultSearch, prop: Property) -> None:
        super().__init__(search)
        self.search, self.prop = search, prop
        self.monitor = Monitor(LazyGraph(replace(search.model, properties=(prop,))))
        self.visible_slots = {slot for predicate in prop.predicates for slot in predicate.reads}

    def key(self, visit: Visit) -> Hashable | None:
        monitor = self.monitor
        monitor.findings.clear()
        monitor.waiting = visit.history = {**visit.parent.history} if visit.parent else {}
        monitor.observe(monitor.graph.node_of(tuple(visit.cursor.state)))
        return None if monitor.findings else (super().key(visit), frozenset(monitor.waiting))

    def may_reorder(self, cursor: Cursor, match: Match) -> bool:
        """Return whether the step is invisible to the property."""
        changed = {self.search.model.steps[match.step].footprint.takes, *match.context.sent}
        for slot, value in match.context.items():
            before = cursor.state[slot]
            if getattr(value, "node", value) != getattr(before, "node", before):
                changed.add(slot)
        is_order_sensitive = self.prop.kind is PropertyKind.QUIESCENT
        return not is_order_sensitive and self.visible_slots.isdisjoint(changed)

    def replacement(self, match: LogMatch) -> LogMatch | None:
        """Return an execution that explains the logs as well as `match`, without the violation.

        None means that there is none, unless `gave_up` is set.
        """
        search, monitor = self.search, self.monitor
        must_finish = match.is_complete and not match.pending and search.have_logs_ended
        try:
            for visit in self:
                cursor, state = visit.cursor, tuple(visit.cursor.state)
                if cursor.matched < match.lines or (must_finish and not search.is_finished(cursor)):
                    continue
                monitor.finish(monitor.graph.node_of(state))
                if not monitor.findings:
                    pending = () if search.is_finished(cursor) else search.next_events(state)
                    return replace(visit.to_match(match.is_complete), pending=pending)
        except MonitorFailure:
            self.gave_up = True
        return None
