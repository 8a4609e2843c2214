"""Type annotations that tell the checker which fields of a state or message it may normalize.

A check that allows any number of moves can end only if it merges states that behave alike. Such
states differ only in the size of sequence numbers, in the names of brokers, or in events that are
long finished. These annotations mark the fields that the checker may rewrite to make such states
equal. It also tests that the handlers behave alike after the rewrite. An unmarked field is never
rewritten, so a missing annotation can make the check endless, but not wrong.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Annotated, TypeVar

T = TypeVar("T")


class Use(Enum):
    SEQUENCE_NUMBER = auto()
    OUTGOING_FRAME = auto()
    INCOMING_FRAME = auto()
    SORTED_SET = auto()
    EVENT_RECORD = auto()


SequenceNumber = Annotated[int, Use.SEQUENCE_NUMBER]
"""The type of a field with a subscriber's sequence number, which a check may then renumber.

Handlers may only copy the number, and compare it with 0, 1 and the same subscriber's other numbers.
Only the subscriber makes a new number, by adding 1 to its latest.
"""
# The types of the sequence numbers that a link gives its messages (frames). Only differences
# between numbers of the same direction matter. "Outgoing" and "incoming" are as seen by the node
# that holds or has sent the number.
OutgoingFrameNumber = Annotated[int, Use.OUTGOING_FRAME]
IncomingFrameNumber = Annotated[int, Use.INCOMING_FRAME]
SortedSet = Annotated[tuple[T, ...], Use.SORTED_SET]
"""The type of a sorted tuple whose order means nothing, so that a check may rename brokers."""
EventRecord = Annotated[tuple[T, ...], Use.EVENT_RECORD]
"""The type of a node's field with the events that it has seen, in a tuple or a frozenset.

Handlers only add events and test them with `in`. So a check may erase a finished event.
"""
