"""The types by which a field of a state or message says how it is used.

A check under any number of moves ends only because many states behave alike: they differ in large
sequence numbers, in the names of brokers, or in events that are long finished. These types say
which fields it may rewrite to make such states equal. It tests that the handlers agree. A field
without one of them is never rewritten, which can make that check endless, but not wrong.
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

It is copied, and compared with 0, with 1 and with the other numbers of its subscriber. Only that
subscriber makes a new one, by adding 1 to its latest.
"""
# Only the differences between the numbers of one direction of a link matter. The direction is seen
# from the node that holds the number, or that has sent it.
OutgoingFrameNumber = Annotated[int, Use.OUTGOING_FRAME]
IncomingFrameNumber = Annotated[int, Use.INCOMING_FRAME]
SortedSet = Annotated[tuple[T, ...], Use.SORTED_SET]
"""The type of a sorted tuple whose order means nothing, so that a check may rename brokers."""
EventRecord = Annotated[tuple[T, ...], Use.EVENT_RECORD]
"""The type of a node's field with the events that it has seen, in a tuple or a frozenset.

Handlers only add to it, and ask it with `in`. So a check may erase an event that is finished.
"""
