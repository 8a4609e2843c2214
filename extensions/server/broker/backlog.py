"""Queue one subscriber's events, and drop the oldest if the queue must not grow."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from roamcheck.spec.messages import EventId

from . import content

MAX_QUEUED_EVENTS = 50_000
MAX_QUEUED_BYTES = 1 << 26


class Backlog:
    """A FIFO queue that knows its size."""

    def __init__(self) -> None:
        self.events = deque[EventId]()
        self.size = 0  # in bytes

    def __len__(self) -> int:
        return len(self.events)

    @property
    def is_overfull(self) -> bool:
        """Whether the queue is beyond its limits. A loss report at its head takes no place."""
        has_report = bool(self.events) and content.is_loss_report(self.events[0])
        return len(self.events) - has_report > MAX_QUEUED_EVENTS or self.size > MAX_QUEUED_BYTES

    def append(self, event: EventId) -> None:
        self.events.append(event)
        self.size += len(event)

    def prepend(self, event: EventId) -> None:
        self.events.appendleft(event)
        self.size += len(event)

    def pop(self) -> EventId:
        self.size -= len(self.events[0])
        return self.events.popleft()

    def drain(self) -> Iterator[EventId]:
        while self.events:
            yield self.pop()

    def trim(self, at_least: int = 0) -> list[EventId]:
        """Drop and return the oldest events, until the queue fits and `at_least` have gone.

        A loss report takes their place. A dropped report counts as the events that it reported.
        """
        dropped: list[EventId] = []
        while self.events and (self.is_overfull or len(dropped) < at_least):
            dropped.append(self.pop())
        if dropped:
            self.prepend(content.loss_report(sum(map(content.events_in, dropped))))
        return dropped
