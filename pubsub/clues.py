"""Help to explain why a subscriber missed an event in a publish/subscribe counterexample.

The general code in `checker/core/clues/` follows the event through the trace. This file tells it
which nodes may hold the event, and how many hops each is from the subscriber.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from math import inf

from roamcheck.checker.core.clues.investigation import Investigation, Subject
from roamcheck.checker.core.clues.values import Path
from roamcheck.checker.core.hooks import NetworkHooks
from roamcheck.checker.core.traces.trace import Trace

from .environment import World
from .reconnect import ATTRIBUTES


class EventInvestigation(Investigation):
    def __init__(self, trace: Trace, subject: Subject | None) -> None:
        super().__init__(trace, NetworkHooks.of(getattr(trace.system, "network", None)).hides_file)
        self.subject = subject
        self.world = next(value for value in self.vectors[-1] if isinstance(value, World))

    def keepers(self) -> Sequence[str]:
        return [*dict(self.world.parents), *(self.subject[:1] if self.subject else ())]

    def is_bookkeeping(self, path: Path) -> bool:
        return path[0].removeprefix(".") in ATTRIBUTES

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
