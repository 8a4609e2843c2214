"""Help to explain why a subscriber missed an event in a publish/subscribe counterexample.

The general code in `checker/counterexamples/clues/` follows the event through the trace. This file
tells it which nodes may hold the event, and how many hops each is from the subscriber.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from math import inf

from roamcheck.checker.counterexamples.clues.investigation import Affected, Investigation
from roamcheck.checker.counterexamples.clues.values import Path, contains
from roamcheck.checker.counterexamples.traces.fates import DELIVERED
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.hooks import NetworkHooks

from .environment import World
from .reconnect import ATTRIBUTES


class EventInvestigation(Investigation):
    def __init__(self, trace: Trace, affected: Affected | None) -> None:
        super().__init__(trace, NetworkHooks.of(getattr(trace.system, "network", None)).hides_file)
        self.affected = affected
        self.world = next(value for value in self.vectors[-1] if isinstance(value, World))

    def keepers(self) -> Sequence[str]:
        return [*dict(self.world.parents), *(self.affected[:1] if self.affected else ())]

    @cached_property
    def other_subscribers(self) -> set[str]:
        assert self.affected is not None
        publisher = self.affected.event.partition("@")[2]
        return {each.name for each in self.world.clients} - {self.affected.subscriber, publisher}

    def is_bookkeeping(self, path: Path) -> bool:
        return path[0].removeprefix(".") in ATTRIBUTES

    def overtaking(self) -> TrackedMessage | None:
        """Return the message with which a later event first gets ahead of the affected one.

        The later event is followed back from the subscriber, to a node that had the two in order.
        The result is None if that node is the subscriber itself.
        """
        if self.affected is None or not self.affected.overtaker:
            return None
        node, event, _, later = self.affected
        taken = [m for m in self.messages if m.fate == DELIVERED]
        copies = [m for m in taken if self.carries(m.payload) or contains(m.payload, later)]
        found: TrackedMessage | None = None
        while node != event.partition("@")[2]:  # the publisher has its events in order
            end = found.sent_at if found else inf
            arrivals = (m for m in copies if m.receiver == node and m.sent_at < end)
            first = min(arrivals, key=lambda m: m.ended_at or 0, default=None)
            if first is None or self.carries(first.payload):
                break
            found = first
            node = first.sender
        return found

    def distance(self, node: str) -> float:
        return self.distances.get(node, inf)

    @cached_property
    def distances(self) -> dict[str, int]:
        assert self.affected is not None
        links = [*self.world.parents, *((c.name, c.at) for c in self.world.clients)]
        queue = [self.affected.subscriber]
        distances = {self.affected.subscriber: 0}
        for name in queue:  # the queue grows during the loop
            for other in (a if b == name else b for a, b in links if name in (a, b)):
                if other is not None and other not in distances:
                    distances[other] = distances[name] + 1
                    queue.append(other)
        return distances
