"""What channels hold. Unordered ones are sorted tuples, so equal multisets are equal states."""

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
    """Appended to an unordered channel to remove one copy of `message`."""

    message: Any


@record(frozen=True, slots=True)
class Timed:
    """A message or link request in timed mode, with the ticks until it may and must be served."""

    item: Any
    earliest: int
    latest: int


@record(frozen=True, slots=True)
class Broadcast:
    """A copy of a send to IN_RANGE, for which no acknowledgement can be missing.

    Only `return_lost="all"` tells it from a unicast, so other networks queue the bare message.
    """

    message: Any


@record(frozen=True, slots=True)
class Ended:
    """A TCP connection whose end the receiver has not noticed, with what it can still read."""

    number: int
    messages: tuple[Any, ...]


@record(frozen=True, slots=True)
class End:
    """A node's end of a TCP connection that it knows."""

    number: int
    peer_number: int | None  # None once it has ended; negative until the peer has learned of it
    is_counted: bool = False  # as dialled by this node, towards `Network.connections`


@record(frozen=True, slots=True)
class Opening:
    """A TCP connection of which a node has yet to learn."""

    number: int  # negative; the node's own number replaces it
    is_dialler: bool
    instead_of: str | None = None  # for `opened`


class Arrival(NamedTuple):
    """A message at the end of its channel."""

    message: Any
    connection: int | None = None  # the receiver's number for it, over TCP
    is_blocked: bool = False  # by a partition
    is_urgent: bool = False  # its deadline has come
    lane: int = 0  # of a live TCP connection


def payload(item: Any) -> Any:
    """Return a queued message or request as it was sent."""
    if type(item) is Timed:
        item = item.item
    return item.message if type(item) is Broadcast else item


def with_payload(item: Any, new: Any) -> Any:
    """Return `new` with the counters of a queued item, if it has any."""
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
    """Order messages by `digest_text`, since stored traces refer to that order, then exactly."""
    return digest_text(value), identity(value)
