"""Keep a named client's events at its broker until the application has finished with them.

Such a client's greeting has `window`, the most events that may be unfinished, and a broker that
keeps them answers with `keeps`. The client lists the IDs of finished events in its
acknowledgements, which no full queue or disk can hold up. When the link ends, the others go back
into the queue. If they then reach the same client again, it discards them as duplicates.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

from roamcheck.spec.messages import EventId

from .content import event_id

MEAN_EVENT_BYTES = 2_048  # limits the bytes in a window


class Unfinished:
    """The events that a broker has sent over one link, and still keeps."""

    def __init__(self, window: int) -> None:
        self.window = window
        self.copies: dict[str, list[EventId]] = {}  # by ID, oldest first
        self.size = 0  # in bytes

    def __iter__(self) -> Iterator[EventId]:
        return (event for copies in self.copies.values() for event in copies)

    @property
    def is_full(self) -> bool:
        return len(self.copies) >= self.window or self.size >= self.window * MEAN_EVENT_BYTES

    def add(self, event: EventId) -> None:
        self.copies.setdefault(event_id(event), []).append(event)
        self.size += len(event)

    def remove(self, identifier: str) -> list[EventId]:
        copies = self.copies.pop(identifier, [])
        self.size -= sum(map(len, copies))
        return copies


def has_failed(task: asyncio.Task[object]) -> bool:
    # `task.exception()` would keep asyncio from logging an exception that nobody retrieves.
    return task.cancelled() or getattr(task, "_exception", None) is not None
