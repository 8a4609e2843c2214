"""Define what a channel between two nodes holds: messages, their delays and TCP connections.

An unordered channel is a sorted tuple, so that equal multisets of messages are equal states.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, NamedTuple

from roamcheck.model.interface import Value
from roamcheck.model.support.text import digest_text
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import distinct, identity, index_of, memoize


@record(frozen=True, slots=True)
class Removal:
    """A marker that, when appended to an unordered channel, removes one copy of `message`."""

    message: Any


@record(frozen=True, slots=True)
class Timed:
    """A queued message or link request, with its remaining minimum and maximum delay in ticks."""

    item: Any
    earliest: int
    latest: int


@record(frozen=True, slots=True)
class Broadcast:
    """One receiver's copy of a radio broadcast (a send to IN_RANGE), which is never acknowledged.

    This wrapper is used only with `return_lost="all"`. Other networks treat a broadcast like a
    unicast, and queue the bare message.
    """

    message: Any


@record(frozen=True, slots=True)
class Ended:
    """An ended TCP connection and its unread messages. The receiver has yet to notice the end."""

    number: int
    messages: tuple[Any, ...]


@record(frozen=True, slots=True)
class End:
    """One node's endpoint of a TCP connection that the node knows about."""

    number: int
    # The peer's number for the connection. It is negative until the peer learns of the connection,
    # and None once the connection has ended.
    peer_number: int | None
    is_counted: bool = False  # whether it counts towards this node's `Network.connections`


@record(frozen=True, slots=True)
class Opening:
    """A TCP connection of which a node has yet to learn."""

    number: int  # a provisional negative number, until the node assigns its own
    is_dialler: bool
    instead_of: str | None = None  # passed to the handler `opened` as `instead_of`


class Arrival(NamedTuple):
    """A message that has reached the receiving end of its channel."""

    message: Any
    connection: int | None = None  # over TCP, the receiver's number for the connection
    is_blocked: bool = False  # by a partition
    is_urgent: bool = False  # its deadline has come
    lane: int = 0  # which of several parallel TCP connections carries the message


def payload(item: Any) -> Any:
    """Return a queued message or request as it was sent."""
    if type(item) is Timed:
        item = item.item
    return item.message if type(item) is Broadcast else item


def with_payload(item: Any, new: Any) -> Any:
    """Return `new`, wrapped with the same remaining ticks as `item` if that is `Timed`."""
    return replace(item, item=new) if type(item) is Timed else new


def is_ready(item: Any) -> bool:
    """Return whether a queued item's minimum delay has passed."""
    return type(item) is not Timed or not item.earliest


def is_overdue(item: Any) -> bool:
    """Return whether a queued item's maximum delay has passed."""
    return type(item) is Timed and not item.latest


def append_unordered(value: Value, items: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return an unordered channel after adding messages and applying removals.

    `items` are messages and `Removal`s. The result is sorted, so that equal multisets are equal.
    """
    assert isinstance(value, tuple)
    messages = [*value]
    for item in items:
        if isinstance(item, Removal):
            del messages[index_of(messages, item.message)]
        else:
            messages.append(item)
    return tuple(sorted(messages, key=sort_key))


def append_distinct(
    append: Callable[..., tuple[Any, ...]], value: Value, items: tuple[Any, ...]
) -> Value:
    """Append and drop repeats: with unlimited duplication, one copy of a message is enough."""
    assert isinstance(value, tuple)
    return distinct(append(value, items))


@memoize
def sort_key(value: Any) -> tuple[str, str]:
    """Return the key by which a message is sorted in an unordered channel.

    Stored traces rely on the order by `digest_text`. `identity` breaks ties.
    """
    return digest_text(value), identity(value)
