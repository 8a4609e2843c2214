"""Help to explain why a subscriber missed an event in a publish/subscribe counterexample.

The general code in `checker/counterexamples/clues/` follows the event through the trace. This file
tells it which nodes may hold the event, and how many hops each is from the subscriber.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from math import inf

from roamcheck.checker.counterexamples.clues.investigation import Investigation, Subject
from roamcheck.checker.counterexamples.clues.values import Path, contains
from roamcheck.checker.counterexamples.traces.fates import DELIVERED
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.verdicts.ending import Clue

from .environment import World
from .reconnect import ATTRIBUTES

RETURN_TO = 'return-to=table; return_to="original" follows TR19 §5'


class EventInvestigation(Investigation):
    def __init__(self, trace: Trace, subject: Subject | None) -> None:
        super().__init__(trace, NetworkHooks.of(getattr(trace.system, "network", None)).hides_file)
        self.subject = subject
        self.world = next(value for value in self.vectors[-1] if isinstance(value, World))

    def keepers(self) -> Sequence[str]:
        return [*dict(self.world.parents), *(self.subject[:1] if self.subject else ())]

    @cached_property
    def other_subscribers(self) -> set[str]:
        assert self.subject is not None
        publisher = self.subject.event.partition("@")[2]
        return {client.name for client in self.world.clients} - {self.subject.subscriber, publisher}

    def is_bookkeeping(self, path: Path) -> bool:
        return path[0].removeprefix(".") in ATTRIBUTES

    @cached_property
    def returns_by_table(self) -> dict[tuple[int, str], str]:
        """What our default `return-to=table` does to cause the violation, by (step, node)."""
        # Only the papers' brokers have a `family`. Other protocols need not load the papers.
        if self.subject is None or not hasattr(type(self.node(self.keepers()[0], 0)), "family"):
            return {}
        from .returned import changed_copies

        with HandlerOutput().diverted(runs_own_handlers=True):  # steps run again
            found = [*changed_copies(self, self.subject)]
        return {(k, b): f"{text}. That is our modelling choice {RETURN_TO}" for k, b, text in found}

    @cached_property
    def known_drops(self) -> dict[tuple[int, str], str]:
        return self.returns_by_table if self.subject and self.subject.is_missing else {}

    def leading_clues(self) -> Iterator[Clue]:
        if (
            self.subject and not self.subject.is_missing
        ):  # a drop is already among the event's fates
            yield from (Clue("fate", k, text) for (k, _), text in self.returns_by_table.items())

    def overtaking(self) -> TrackedMessage | None:
        """Return the message with which a later event first gets ahead of the subject.

        The later event is followed back from the subscriber, to a node that had the two in order.
        The result is None if that node is the subscriber itself.
        """
        if self.subject is None or not self.subject.overtaker:
            return None
        node, event, _, later = self.subject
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
        assert self.subject is not None
        links = [*self.world.parents, *((c.name, c.at) for c in self.world.clients)]
        queue = [self.subject.subscriber]
        distances = {self.subject.subscriber: 0}
        for name in queue:  # the queue grows during the loop
            for other in (a if b == name else b for a, b in links if name in (a, b)):
                if other is not None and other not in distances:
                    distances[other] = distances[name] + 1
                    queue.append(other)
        return distances
