"""Define `counter`, with which users mark an ever-growing number such as a sequence number.

A search may replace such numbers by symbolic ones. `counters/` implements that; this file has only
what every check must import.
"""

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

COUNTING = PerThread[Any]()  # the running search's `Ledger`; importing it would be circular
# The class attribute that lists a class's counter fields. It maps each field's name to the `of=`
# argument of its `counter` call.
COUNTER_FIELDS = "__counters__"
CALLS = count()  # advanced by each call of `counter`, to detect that a model uses it
# The family (`of=`) of each `counter` call that returned a plain int, by file, code and offset.
EARLY_CALLS: dict[tuple[str, CodeType, int], str] = {}


class Symbolic:
    """The base class of `Number`, the symbolic counter. A state stores an instance by its
    `_symbol`.
    """

    __slots__ = ("_symbol",)
    _symbol: str


def watch_calls() -> Callable[[], bool]:
    """Return a function that tells whether `counter` has been called since this call."""
    before = repr(CALLS)  # `next` would advance it, which other watchers would take for a call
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
    # A symbolic number made in a module or class body would outlive the check, so those get ints.
    is_in_function = code.co_flags & CO_OPTIMIZED
    if is_in_function and (ledger := COUNTING.value) is not None:
        number: Any = ledger.new_number(str(of), start)
        return number  # type: ignore[no-any-return]
    site = code.co_filename, code, frame.f_lasti
    if EARLY_CALLS.setdefault(site, str(of)) != str(of):
        EARLY_CALLS[site] = ""  # one call site with several families, whose ints look alike
    if not is_in_function and "__qualname__" in frame.f_locals:
        later = (op for op in get_instructions(code) if op.offset > frame.f_lasti)
        if name := next((op.argval for op in later if op.opname == "STORE_NAME"), None):
            frame.f_locals.setdefault(COUNTER_FIELDS, {})[name] = str(of)
    return start
