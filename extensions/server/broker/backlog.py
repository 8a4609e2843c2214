"""Queue one subscriber's events within a bounded amount of memory.

On overflow the oldest events are dropped. The subscriber then gets a loss report, whose payload is
their number.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from roamcheck.spec.messages import EventId

from . import content

MAX_QUEUED_EVENTS = 50_000
MAX_QUEUED_BYTES = 1 << 26


class Backlog:
    """A FIFO queue. On overflow, a loss report takes the place of the oldest events."""

    def __init__(self) -> None:
        self.events = deque[EventId]()
        self.size = self.dropped = 0  # bytes queued; events lost since the last report

    def __bool__(self) -> bool:
        return bool(self.events or self.dropped)

    def append(self, event: EventId) -> None:
        """Add an event, and drop the oldest events while the queue exceeds its limits.

        A dropped loss report counts as all the events that it reported.
        """
        self.events.append(event)
        self.size += len(event)
        while len(self.events) > MAX_QUEUED_EVENTS or self.size > MAX_QUEUED_BYTES:
            oldest = self.events.popleft()
            self.size -= len(oldest)
            is_report = content.is_loss_report(oldest)
            self.dropped += content.decode_event(oldest).payload if is_report else 1

    def pop(self) -> EventId:
        """Remove and return the loss report if there is one, else the oldest event."""
        if self.dropped:
            count, self.dropped = self.dropped, 0
            return content.loss_report(count)
        self.size -= len(self.events[0])
        return self.events.popleft()

    def drain(self) -> Iterator[EventId]:
        """Remove and yield everything, in the order of `pop`."""
        while self:
            yield self.pop()
