"""A thread-local variable, for data about the call that is currently running."""

from __future__ import annotations

from threading import local


class PerThread[T](local):
    """A thread-local value, used like a `ContextVar` whose default is None.

    A real `ContextVar` would fail in asyncio code. A task copies its context, so it would keep the
    value from the step that created it. A task may also be given an empty context.
    """

    value: T | None = None

    def set(self, value: T | None) -> T | None:
        """Set the value, and return the previous value for `reset`."""
        previous = self.value
        self.value = value
        return previous

    def reset(self, previous: T | None) -> None:
        self.value = previous
