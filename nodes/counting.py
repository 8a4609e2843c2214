"""`counter`, and the little that every check must know of it. The rest is in `counters/`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable
from dis import get_instructions
from inspect import CO_OPTIMIZED
from itertools import count
from types import CodeType
from typing import Any

from .errors import ModelError
from .support.per_thread import PerThread

COUNTING = PerThread[Any]()  # the `Ledger` of the running search, whose module imports this one
COUNTER_FIELDS = "__counters__"  # of a class whose body calls `counter`: the family by attribute
CALLS = count()  # `counter` takes one each time, so that a check can tell whether a model uses it
# The calls that have returned an int, by file, code and offset. Each has its family.
EARLY_CALLS: dict[tuple[str, CodeType, int], str] = {}


class Symbolic:
    """The base of `Number`. A state holds one by its name, as it holds a member of an enum."""

    __slots__ = ("_symbol",)
    _symbol: str


def watch_calls() -> Callable[[], bool]:
    """Return a test of whether `counter` has been called since."""
    before = repr(CALLS)  # `next` would look like a call to every other watch
    return lambda: repr(CALLS) != before


def counter(start: int = 0, of: Hashable = "") -> int:
    """Mark a number that grows without bound, such as a sequence number or an epoch.

    It is an ordinary int, except in a check of any number of moves. There, the mark travels with
    the value, and states that differ only in the size of such numbers count as one.

    Args:
        start: The value.
        of: The number's family, such as the name of the node that issues it. Only numbers of one
            family may be compared. Separate families make fewer states.
    """
    if isinstance(start, Symbolic):
        return start
    if type(start) is not int:
        raise ModelError(f"counter() takes an int, got {start!r}; to name a family, use of=")
    next(CALLS)
    frame = sys._getframe(1)
    code = frame.f_code
    # What a module or a class makes would outlive the check.
    is_in_function = code.co_flags & CO_OPTIMIZED
    if is_in_function and (ledger := COUNTING.value) is not None:
        number: Any = ledger.new_number(str(of), start)
        return number  # type: ignore[no-any-return]
    site = code.co_filename, code, frame.f_lasti
    if EARLY_CALLS.setdefault(site, str(of)) != str(of):
        EARLY_CALLS[site] = ""  # nothing tells the ints of its families apart
    if not is_in_function and "__qualname__" in frame.f_locals:
        later = (op for op in get_instructions(code) if op.offset > frame.f_lasti)
        if name := next((op.argval for op in later if op.opname == "STORE_NAME"), None):
            frame.f_locals.setdefault(COUNTER_FIELDS, {})[name] = str(of)
    return start
