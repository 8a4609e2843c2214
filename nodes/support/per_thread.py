"""`PerThread`: a variable that describes the call that is running in this thread."""

from __future__ import annotations

from threading import local
from typing import Generic, TypeVar

T = TypeVar("T")


class PerThread(local, Generic[T]):
    """Used like a `ContextVar` whose default is None.

    A `ContextVar` would outlive the call: an asyncio task copies its context, and would still see
    the value from the step that created it. A task may also be given an empty context.
    """

    value: T | None = None

    def set(self, value: T | None) -> T | None:
        """Return the previous value, for `reset`."""
        previous = self.value
        self.value = value
        return previous

    def reset(self, previous: T | None) -> None:
        self.value = previous
