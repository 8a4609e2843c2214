"""Decide whether a thread of a C library works for the checked model or for the host process.

The model's threads must not use the network, but the host's may, such as a pytest fixture's. A C
thread has no Python stack that would show for whom it connects. So two other questions decide.

Did the model start the thread? Linux records no parent of a thread, but a thread inherits its
*timer slack*, the nanoseconds by which a sleep may end late. A check marks its own thread with an
unusual slack, which all descendants inherit.

Can the model hand the thread work? One write to memory may do that, and no hook sees it. So every
library that the model's code and data can reach counts as used. Counting too many libraries stops a
thread with a warning, whereas counting too few would let the model connect.
"""

from __future__ import annotations

import ctypes
import threading
from _thread import get_native_id  # the function in `threading` may be patched during a step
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
    known = {each.native_id for each in threads if type(each) is not threading._DummyThread}
    # This thread runs Python, even if C has started it.
    return {*map(str, known), str(get_native_id())}


def reachable_addresses(model: object) -> set[int]:
    """Return the raw words of the objects reachable from a model, as possible C pointers.

    Reading the memory finds pointers into a library whichever binding, such as ctypes, made them.
    """
    addresses: set[int] = set()
    for value, origin in reachable_values(model):
        kind = type(value)
        # A static type is stored inside the library that defines it.
        if issubclass(kind, type) and not value.__flags__ & HEAP_TYPE:
            addresses.add(id(value))
        elif origin.is_checked or callable(value) or kind is ModuleType or is_c_data(kind):
            words = kind.__basicsize__ // ctypes.sizeof(ctypes.c_uint64)
            addresses.update((ctypes.c_uint64 * words).from_address(id(value)))
    return addresses


def is_c_data(kind: type) -> bool:
    return ctypes.Structure.__base__ in kind.__mro__
