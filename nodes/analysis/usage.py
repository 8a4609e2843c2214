"""Name the ways in which code reads the order of a set, which decide whether the order can matter.

`values/set_slots.py` observes the `Read`, and `set_usage.py` finds the `Usage` in the source.
"""

from __future__ import annotations

from enum import Enum, IntEnum, auto


class Read(IntEnum):
    """What a read does with the members. native/set_reads.h has the same numbers."""

    LOOP = 0  # takes them one by one, as `for`, `list` and `[*s]` do
    POP = 1  # takes only the first
    TEXT = 2  # shows them, as `repr` does


class Usage(Enum):
    FREE = auto()  # such as sorted(members): the order cannot matter
    FOLD = auto()  # a call like `max` on unknown values, or a loop that searches or counts
    BROADCAST = auto()  # builds one (member, message) pair per member
    SENDING = auto()  # any other loop that only sends to its member, or only yields
    UNKNOWN = auto()
