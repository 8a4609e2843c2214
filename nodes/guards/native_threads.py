"""Tell the C threads that work for the model from those of its host, such as a pytest fixture's.

Such a thread has no Python stack to say for whom it dials. So two other questions decide.

Has the model started it? Linux records no parent of a thread, but a thread inherits its *timer
slack*, the nanoseconds by which a sleep may end late. A check marks its own thread with an unusual
value, and thereby all that descend from it.

Can the model hand it work? One store to memory may do that, and no hook sees it. So every library
counts that the model's code and data lead to. To count too many stops a thread with a warning,
whereas to count too few would let the model dial.
"""

from __future__ import annotations

import ctypes
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import ModuleType

from .linkage import LIBC
from .model_values import reachable_values

PR_SET_TIMERSLACK = 29
PR_GET_TIMERSLACK = 30
MARKS = range(50_001, 60_000)  # just above Linux's default
HEAP_TYPE = 1 << 9  # in `type.__flags__`


def own_mark() -> int:
    return int(LIBC.prctl(PR_GET_TIMERSLACK, 0, 0, 0, 0))


@contextmanager
def marked(mark: int) -> Iterator[bool]:
    """Mark this thread and those that it starts. Yield whether the system has allowed that."""
    former = own_mark()
    try:
        LIBC.prctl(PR_SET_TIMERSLACK, ctypes.c_long(mark), 0, 0, 0)
        yield own_mark() == mark
    finally:
        LIBC.prctl(PR_SET_TIMERSLACK, ctypes.c_long(former), 0, 0, 0)


def python_threads() -> set[str]:
    threads = threading.enumerate()  # a C thread that has called Python may be there as a dummy
    return {str(each.native_id) for each in threads if type(each) is not threading._DummyThread}


def reachable_addresses(model: object) -> set[int]:
    """Return the pointers in the C objects that a model leads to, whichever binding made them."""
    addresses: set[int] = set()
    for value, origin in reachable_values(model):
        kind = type(value)
        if issubclass(kind, type) and not value.__flags__ & HEAP_TYPE:  # it lies within its library
            addresses.add(id(value))
        elif origin.is_checked or callable(value) or kind is ModuleType or is_c_data(kind):
            words = kind.__basicsize__ // ctypes.sizeof(ctypes.c_uint64)
            addresses.update((ctypes.c_uint64 * words).from_address(id(value)))
    return addresses


def is_c_data(kind: type) -> bool:
    return ctypes.Structure.__base__ in kind.__mro__
