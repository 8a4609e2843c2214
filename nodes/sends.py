"""Define what a node's event handler can emit: messages, and requests such as opening a link.

Both are called *sends*. `SendOrder` sorts them, so that two results of a handler compare equal if
they differ only in an order that nobody can observe.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any, Final, NamedTuple

from .support.records import record
from .values.identity import encode_tuple, encoders, identity

# The receiver of a broadcast. It is a string, so it fits wherever a node's name does. No link has
# this name, so test for it only after a link lookup fails.
IN_RANGE: Final = "<IN_RANGE>"
"""The receiver of a broadcast: every other node that has `receive` and a link to the sender now."""


@record(frozen=True, slots=True)
class Send:
    """A `message` to the node `to`, on the TCP connection that the sender calls `connection`.

    Without `connection`, it means the same as the pair (to, message).
    """

    to: str
    message: Any
    connection: int | None = None  # the sender's own number for the connection


@record(frozen=True, slots=True)
class Note:
    """A send that calls `noted(word)` on node `to` within the same step.

    It updates auxiliary (ghost) state, which only properties should read.
    """

    to: str
    word: Any


@record(frozen=True, slots=True)
class Open:
    """A request, listed among the sends, to open a link to `other` in a separate step."""

    other: str

    @property
    def is_idempotent(self) -> bool:
        """Whether further copies of this request can be dropped once enough are pending."""
        return True


@record(frozen=True, slots=True)
class Close:
    """A request, listed among the sends, to close the link to `other`.

    Together with an `Open`, it is a hand-over to another peer. Over TCP, it closes `connection`, or
    by default the newest connection.
    """

    other: str
    connection: int | None = None  # the node's own number for the connection; None: the newest

    def arguments(self) -> tuple[Any, ...]:
        """Return the fields, without an unset `connection`."""
        return (self.other,) if self.connection is None else (self.other, self.connection)

    def __repr__(self) -> str:
        keyword = "" if self.connection is None else f", connection={self.connection!r}"
        return f"Close(other={self.other!r}{keyword})"


# Encode a `Close` without its unset `connection`. A node's state may hold a `Close`, and the state
# hashes in old traces were computed before that field existed.
encoders[Close] = lambda close: identity(Close) + encode_tuple(close.arguments())


@record(frozen=True, slots=True)
class ResetTimer:
    """A request, listed among the sends, to restart the timer `name` from its full duration."""

    name: str


@record(frozen=True, slots=True)
class Raised:
    """An internal send that carries a handler's exception, if the call has other outcomes too."""

    error: Exception


@record(frozen=True, slots=True)
class Cut:
    """Internal: the last send of a handler that a crash has cut short."""

    moment: str = ""  # when the crash came, if known, such as "after its send at a.py:7"


# The events that a trace shows for a message that never enters a channel. Their arguments are the
# receiver and the message.
UNLINKED = "not linked"  # the sender has no link to the receiver, and the message is lost
SENT_BACK = "sent back"  # the sender has no link, and its `returned` gets the message
DISCARDED = "discarded"  # the link or connection has failed, and the sender has yet to notice
UNRECEIVED = "not received"  # the link is synchronous, and the receiver has crashed
BOUNCED = "bounced back"  # the synchronous receiver has crashed; `returned` gets the message
UNSENT_EVENTS = (UNLINKED, SENT_BACK, DISCARDED, UNRECEIVED, BOUNCED)


class LinkedSends(tuple[Any, ...]):
    """The sends of a handler, except messages to peers without a link.

    `unsent` has an event for each omitted message. Only traces read these events, so an instance
    compares like the plain tuple.
    """

    unsent: list[tuple[str, str, tuple[Any, ...]]]


def linked_sends(sends: Iterable[Any], unsent: list[Any]) -> LinkedSends:
    linked = LinkedSends(sends)
    linked.unsent = unsent
    return linked


def as_pair(send: Any) -> Any:
    """Return a `Send` as (receiver, message), and any other send as it is."""
    return (send.to, send.message) if isinstance(send, Send) else send


def connection_error(connection: object, peer: str) -> str | None:
    """Return an error message if `connection` is invalid for a send or a close, else None."""
    if connection is not None and peer == IN_RANGE:
        return "a connection leads to one peer; name it instead of IN_RANGE"
    if connection is None or (type(connection) is int and connection >= 0):
        return None
    return f"connection must be a number that a handler got as `connection`, not {connection!r}"


class SendOrder(NamedTuple):
    """Sorts one node's sends, keeping only the order that the network can observe."""

    is_fifo: bool = True
    observed: Collection[str] = ()  # sends to these nodes take effect one by one within the step

    def normalize(self, sends: Iterable[Any], across_receivers: bool) -> tuple[Any, ...]:
        """Return the sends in a canonical order, keeping the order that each receiver can observe.

        With `across_receivers`, also keep the order among all `Open` and `Close` requests, and
        among all messages to `observed` nodes.
        """
        # A broadcast may share a channel with any other message, so no message is sorted past it.
        broadcasts = 0

        def queue(send: Any) -> tuple[int, str, str]:
            """Return a send's sort key. The sort is stable, so equal keys keep their order."""
            nonlocal broadcasts
            if isinstance(send, Note):
                return 0, "note", str(send.to)
            if isinstance(send, ResetTimer):
                return 0, "timer", str(send.name)
            if isinstance(send, Open | Close):
                return 0, "link", "" if across_receivers else str(send.other)
            # A pair and a `Send` may use the same connection, so they keep their order.
            to = as_pair(send)[0]
            if to == IN_RANGE and (self.is_fifo or self.observed):
                broadcasts += 1
                return broadcasts, "", ""
            if to in self.observed:
                return broadcasts, "observed", "" if across_receivers else to
            return broadcasts, "channel", to if self.is_fifo else identity(send)

        return tuple(sorted(sends, key=queue))


FIFO = SendOrder()
