"""Name the ways in which code iterates over a set, which decide whether the order can matter.

`set_usage.py` finds the `Usage` of a piece of code.
"""

from __future__ import annotations

from enum import Enum, Flag, auto


class Usage(Enum):
    FREE = auto()  # such as sorted(members): the order cannot matter
    FOLD = auto()  # a call like `max` on unknown values, or a loop that searches or counts
    BROADCAST = auto()  # builds one (member, message) pair per member
    SENDING = auto()  # any other loop that only sends to its member, or only yields
    UNKNOWN = auto()


class Iteration(Flag):
    """How a line of code takes the members of a built-in set, as seen while the line runs."""

    LOOP = auto()  # one by one, as `for`, `tuple` and `f(*s)` do
    COPY = auto()  # as `list` and `sorted` do, which only the C extension can see
    UNPACK = auto()  # as `[*s]` does, straight from the set's table
    POP = auto()
    # CANCEL and GATHER are combined with a flag above, and say what the members are used for.
    CANCEL = auto()  # `for task in tasks: task.cancel()`
    GATHER = auto()  # `await gather(*tasks)`, whose results are dropped
