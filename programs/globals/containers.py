"""Exchange the contents of two containers, without changing either address.

Code holds aliases of a global container, and a task may wait inside a loop over it. To empty and
refill it would break that loop, since an iterator remembers a position in the container's memory.
So these functions exchange the pointers to that memory. They run no Python code, and free nothing.
"""

from __future__ import annotations

import ctypes
import gc
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from typing import Any

from roamcheck.nodes.objects.interpreter import WORD

# Positions in CPython's structs, in words after the object's header.
DICT_FIELDS = (0, 2, 3)  # ma_used, ma_keys, ma_values
DICT_VALUES = 3
ORDER_FIELDS = range(4, 10)  # from od_first to od_state
LIST_FIELDS = range(3)  # ob_size, ob_item, allocated
DEQUE_FIELDS = range(6)  # from ob_size to state
SET_TABLE, SET_SMALL_TABLE, SET_END = 3, 6, 22

track = ctypes.PYFUNCTYPE(None, ctypes.py_object)(("PyObject_GC_Track", ctypes.pythonapi))
Words = ctypes.c_ssize_t * SET_END


def words(value: object) -> Any:
    return Words.from_address(id(value) + object.__basicsize__)


def exchange_fields(fields: Iterable[int], first: object, second: object) -> None:
    a, b = words(first), words(second)
    for field in fields:
        a[field], b[field] = b[field], a[field]


def exchange_dicts(first: Any, second: Any) -> None:
    if words(first)[DICT_VALUES]:  # an object's `__dict__`, whose values may be inside that object
        former = dict.copy(first)
        for table, content in ((first, second), (second, former)):
            dict.clear(table)
            dict.update(table, dict.items(content))
        return
    exchange_fields(DICT_FIELDS, first, second)
    for table in (first, second):
        if not gc.is_tracked(table):  # it has held only atoms so far
            track(table)


def exchange_ordered_dicts(first: Any, second: Any) -> None:
    exchange_dicts(first, second)
    exchange_fields(ORDER_FIELDS, first, second)


def exchange_sets(first: Any, second: Any) -> None:
    a, b = words(first), words(second)
    a[:], b[:] = b[:], a[:]
    for own, other in ((a, b), (b, a)):
        if own[SET_TABLE] == ctypes.addressof(other) + SET_SMALL_TABLE * WORD:
            own[SET_TABLE] = ctypes.addressof(own) + SET_SMALL_TABLE * WORD


# A subclass comes before its base.
EXCHANGES: dict[type, Callable[[Any, Any], None]] = {
    OrderedDict: exchange_ordered_dicts,
    dict: exchange_dicts,
    set: exchange_sets,
    list: lambda first, second: exchange_fields(LIST_FIELDS, first, second),
    deque: lambda first, second: exchange_fields(DEQUE_FIELDS, first, second),
}
