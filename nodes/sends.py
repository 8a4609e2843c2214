"""What a handler can send, and where the order of its sends matters."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from .values.identity import identity


@dataclass(frozen=True, slots=True)
class Note:
    """A send that calls `noted(word)` on node `to` within the same step.

    It updates auxiliary (ghost) state, which only properties should read.
    """

    to: str
    word: Any


@dataclass(frozen=True, slots=True)
class Open:
    """A request, listed among the sends, to open a link. It takes effect in a separate step."""

    other: str


@dataclass(frozen=True, slots=True)
class Close:
    """A request, listed among the sends, to close a link. With an `Open`, it is a hand-over."""

    other: str


@dataclass(frozen=True, slots=True)
class ResetTimer:
    """A request, listed among the sends, to restart a running timer from its full duration."""

    name: str


@dataclass(frozen=True, slots=True)
class Raised:
    """Internal: the only send of an outcome in which the handler raised, when it has others."""

    error: Exception


class SendOrder(NamedTuple):
    """What the network can observe of the order in which one node sends."""

    is_fifo: bool = True
    observed: Collection[str] = ()  # sends to these nodes take effect one by one within the step

    def normalize(self, sends: Iterable[Any], across_receivers: bool) -> tuple[Any, ...]:
        """Sort the sends, keeping the order that each receiver can observe.

        With `across_receivers`, also keep the order of all sends that take effect one by one.
        """

        def queue(send: Any) -> tuple[str, str]:
            """Return a send's sort key. The sort is stable, so equal keys keep their order."""
            if isinstance(send, Note):
                return "note", str(send.to)
            if isinstance(send, ResetTimer):
                return "timer", str(send.name)
            if isinstance(send, Open | Close):
                return "link", "" if across_receivers else str(send.other)
            if send[0] in self.observed:
                return "observed", "" if across_receivers else send[0]
            return "channel", send[0] if self.is_fifo else identity(send)

        return tuple(sorted(sends, key=queue))


FIFO = SendOrder()
