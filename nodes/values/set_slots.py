"""Observe each read of a set's order, so that the checker can try other orders.

Python has no hook for this. So `native/set_reads.h` wraps the C functions that read a set: the one
behind every loop, and `list`, `sorted`, `extend`, `+=`, `pop`, `fromkeys`, `repr` and
`pickle.dumps`, also for subclasses. Only `[*s]` has no function to wrap. The observer reports that
instruction, and its operand is replaced by an iterator. Begin at `intercepted`.

Without the C extension, only `[*s]` and the loops over built-in sets are observed, and
`unobserved_sets.py` doubts the other reads.
"""

from __future__ import annotations

import _pickle
import sys
from collections.abc import Callable, Iterator
from functools import cache, partial
from opcode import opmap
from threading import get_ident
from types import CodeType, FrameType
from typing import Any
from weakref import WeakKeyDictionary, WeakValueDictionary

# The papers' protocols never listen. And if ctypes is loaded before the barrier is first raised,
# the barrier must assume that the host has opened C libraries with it.
lazy import ctypes

from roamcheck import native
from roamcheck.nodes.analysis.bytecode import CONSTANT_LOADS
from roamcheck.nodes.analysis.usage import Read
from roamcheck.nodes.errors import UsageError, require_ctypes
from roamcheck.nodes.recording import untraced
from roamcheck.nodes.support import observer
from roamcheck.nodes.support.native_types import force_attribute
from roamcheck.nodes.support.per_thread import PerThread
lazy from roamcheck.nodes.analysis.operands import Operands, operands_in

# A listener gets a set of at least two members, the frame that reads it, and the kind of read. It
# returns an iterator in the order to use, or None to keep Python's order.
type SetListener = Callable[[Any, FrameType, int], Iterator[Any] | None]

UNPACK = opmap["LIST_EXTEND"]
CONSTANTS = {opmap[name] for name in CONSTANT_LOADS}
ITER_SLOT = 62  # CPython's Py_tp_iter
POSITIVE_SLOT = 32  # Py_nb_positive
ITER_WORD = 25  # the index of `tp_iter` in a type object, in words after the object header
UNKNOWN_LAYOUT = "roamcheck cannot observe the order of sets in this build of Python"
# The `functools.cache` functions under test, by the address of their code.
CACHES = WeakValueDictionary[int, Any]()
# By function, the lines at which `unobserved_sets.py` has seen a read that no listener could get.
UNOBSERVED_LINES = WeakKeyDictionary[CodeType, set[int]]()
OUTDATED: list[Any] = []  # see `outdate_caches`


def intercepted[T](listener: SetListener | None, function: Callable[..., T], *arguments: Any) -> T:
    """Return `function(*arguments)`, during which `listener` gets this thread's reads of sets."""
    install()
    outer = listen(listener)
    try:
        return function(*arguments)
    finally:
        listen(outer)
        while OUTDATED:
            OUTDATED.pop().cache_clear()


def outdate_caches(frame: FrameType | None) -> None:
    """Have `intercepted` empty the cache of each function that is running, from `frame` outwards.

    Each real process has its own cache. So the result of one order must answer neither the rerun in
    another order, nor another node.
    """
    while CACHES and frame is not None and frame.f_code is not intercepted.__code__:
        if (function := CACHES.get(id(frame.f_code))) is not None:
            OUTDATED.append(function)
        frame = frame.f_back


def chosen_order(members: Any, frame: FrameType, read: Read) -> Iterator[Any] | None:
    """Return the order that this thread's listener, if any, chooses for a set."""
    if len(members) < 2 or (choose := listener()) is None:
        return None
    listen(None)  # the listener may read sets itself
    try:
        order: Iterator[Any] | None = untraced(choose, members, frame, read)
        return order
    finally:
        listen(choose)


@cache
def install() -> None:
    """Begin to observe, for good. Without a listener, every read works as before."""
    require_ctypes()
    if native.is_built():
        kinds: list[type] = [set, frozenset, list]
        for kind in kinds:  # the list grows during the loop
            kinds += type.__subclasses__(kind)
        if not extension.intercept_set_reads(sorted, _pickle.dumps, kinds):
            raise UsageError(UNKNOWN_LAYOUT)
    observer.stand_by(plan_unpacking)


def require_observed() -> None:
    """Raise UsageError if `[*s]` may have been missed, since another tool has taken our events."""
    if install.cache_info().currsize and not observer.is_intact():
        raise UsageError(observer.EVENTS_LOST)


# ---- `[*s]`, `(*s,)` and `f(x, *s)` --------------------------------------------------------------


def plan_unpacking(code: CodeType) -> dict[int, observer.FrameCallback]:
    """Return a callback for each instruction that unpacks a value into a list."""
    opcodes = code.co_code[::2]
    if UNPACK not in opcodes:
        return {}
    # Finding the operands takes long, and most code never runs with a listener. So that waits.
    callback = partial(order_unpacking, {})
    places = (index for index, opcode in enumerate(opcodes) if opcode == UNPACK)
    return {2 * index: callback for index in places if not unpacks_constant(code, index)}


def unpacks_constant(code: CodeType, index: int) -> bool:
    """Return whether instruction `index` only builds a literal list, such as `[1, 2, 3]`."""
    is_new_list = code.co_code[2 * index - 4] == opmap["BUILD_LIST"]
    has_sets = frozenset in map(type, code.co_consts)
    return is_new_list and code.co_code[2 * index - 2] in CONSTANTS and not has_sets


def order_unpacking(sites: dict[int, Operands], frame: FrameType) -> None:
    """Replace a set that is about to be unpacked by an iterator in the listener's order."""
    if listener() is None:
        return
    if not sites:
        sites |= operands_in(frame.f_code, lambda each: each.opcode == UNPACK)
    site = sites[frame.f_lasti]
    [operand] = site.read(frame, 1)
    if type(operand) is set or type(operand) is frozenset:  # CPython iterates over a subclass
        order = chosen_order(operand, frame, Read.LOOP)
        if order is not None:
            site.replace(frame, 1, operand, order)


# ---- loops, without the C extension --------------------------------------------------------------

LISTENER = PerThread[SetListener]()
LISTENING: set[int] = set()  # the threads that have a listener


def slot_function(kind: type, number: int) -> int:
    """Return the address of the C function in a type's slot."""
    signature = ctypes.PYFUNCTYPE(ctypes.c_size_t, ctypes.py_object, ctypes.c_int)
    return int(signature(("PyType_GetSlot", ctypes.pythonapi))(kind, number))


def slot_field(kind: type, word: int) -> ctypes.c_void_p:
    """Return a writable view of the pointer at a position in a type."""
    offset = object.__basicsize__ + word * ctypes.sizeof(ctypes.c_void_p)
    return ctypes.c_void_p.from_address(id(kind) + offset)


def iterate(members: Any) -> Iterator[Any]:
    return chosen_order(members, sys._getframe(1), Read.LOOP) or plain_iterator(members)


@cache
def iteration_slots() -> list[tuple[ctypes.c_void_p, int, int]]:
    """Return (slot, original value, redirected value) for `tp_iter` of `set` and `frozenset`.

    Only a C function can fill a slot, and a ctypes callback would crash on Ctrl-C. So the value is
    CPython's own function that calls a class's `__pos__`, a method that sets do not use. `iterate`
    becomes that method, for good.
    """
    redirected = slot_function(type("Lender", (), {"__pos__": iterate}), POSITIVE_SLOT)
    slots = {kind: slot_field(kind, ITER_WORD) for kind in (set, frozenset)}
    if any(slot.value != slot_function(kind, ITER_SLOT) for kind, slot in slots.items()):
        raise UsageError(UNKNOWN_LAYOUT)
    for kind in slots:
        force_attribute(kind, "__pos__", iterate)
    return [(slot, slot_function(kind, ITER_SLOT), redirected) for kind, slot in slots.items()]


def listen_to_loops(new: SetListener | None) -> SetListener | None:
    """Report this thread's loops over sets to `new`. Return the previous listener."""
    (LISTENING.discard if new is None else LISTENING.add)(get_ident())
    for slot, original, redirected in iteration_slots():
        slot.value = redirected if LISTENING else original
    return LISTENER.set(new)


def slotless_iterator(members: Any) -> Iterator[Any]:
    base: Any = set if issubclass(type(members), set) else frozenset
    iterator: Iterator[Any] = base.__iter__(members)  # this call bypasses the slot
    return iterator


listen: Callable[[SetListener | None], SetListener | None] = listen_to_loops
listener: Callable[[], SetListener | None] = partial(getattr, LISTENER, "value")
plain_iterator: Callable[[Any], Iterator[Any]] = slotless_iterator  # bypasses the listener

if native.is_built():
    from roamcheck.native import extension

    listen = extension.listen
    listener = extension.listener
    plain_iterator = extension.plain_iterator
