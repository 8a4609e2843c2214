"""How code uses a set that it iterates over. `set_usage.py` finds that out."""

from __future__ import annotations

from enum import Enum, Flag, auto


class Usage(Enum):
    FREE = auto()  # such as sorted(members): the order cannot matter
    FOLD = auto()  # an aggregate whose values are unknown, or a loop that searches or counts
    BROADCAST = auto()  # builds one (member, message) pair per member
    SENDING = auto()  # any other loop that only sends to its member, or only yields
    UNKNOWN = auto()


class Iteration(Flag):
    """How a line takes the members of a built-in set, for a runtime that can watch it do so."""

    LOOP = auto()  # one by one, as `for` and `zip` do
    COPY = auto()  # all at once, as `list` and `*` do
    POP = auto()
    # These two add the purpose to one of the above.
    CANCEL = auto()  # `for task in tasks: task.cancel()`
    GATHER = auto()  # `await gather(*tasks)`, whose results are dropped
