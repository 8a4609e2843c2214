"""Type annotations that mark the fields of a state or message that the checker may normalize.

If nodes can move any number of times, there are infinitely many states. But many behave alike: they
differ only in the size of sequence numbers, in broker names, or in long-finished events. The
checker rewrites the marked fields to make such states equal, so that the search can end. It tests
that the rewrite does not change what the handlers do.

Unmarked fields are never rewritten. A missing annotation can thus make a check endless, but not
wrong.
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
