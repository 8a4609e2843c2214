"""Exchange the contents of two containers, without changing either address.

Code holds aliases of a global container, and a task may wait inside a loop over it. To empty and
refill it would break that loop, since an iterator remembers a position in the container's memory.
So these functions exchange the pointers to that memory. They run no Python code, and free nothing.
Each writes in one statement without calls, where Ctrl-C cannot leave a container half exchanged.
"""

from __future__ import annotations

import ctypes
import gc
from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Any

from roamcheck.nodes.objects.interpreter import WORD

# Positions in CPython's structs, in words after the object's header.
DICT_USED, DICT_KEYS, DICT_VALUES = 0, 2, 3
DICT_TABLES = slice(DICT_KEYS, DICT_VALUES + 1)
ORDERED_TABLES = slice(DICT_KEYS, 10)  # up to od_state
LIST_FIELDS = slice(3)  # ob_size, ob_item, allocated
DEQUE_FIELDS = slice(6)  # from ob_size to state
SET_TABLE, SET_SMALL_TABLE, SET_END = 3, 6, 22

track = ctypes.PYFUNCTYPE(None, ctypes.py_object)(("PyObject_GC_Track", ctypes.pythonapi))
Words = ctypes.c_ssize_t * SET_END


def words(value: object) -> Any:
    return Words.from_address(id(value) + object.__basicsize__)


def exchange_fields(fields: slice, first: object, second: object) -> None:
    a, b = words(first), words(second)
    a[fields], b[fields] = b[fields], a[fields]


def exchange_dicts(first: Any, second: Any, tables: slice = DICT_TABLES) -> None:
    a, b = words(first), words(second)
    if a[DICT_VALUES]:  # an object's `__dict__`, whose values may be inside that object
        former = dict.copy(first)
        for table, content in ((first, second), (second, former)):
            dict.clear(table)
            dict.update(table, dict.items(content))
        return
    a[DICT_USED], a[tables], b[DICT_USED], b[tables] = (
        b[DICT_USED],
        b[tables],
        a[DICT_USED],
        a[tables],
    )
    for table in (first, second):
        if not gc.is_tracked(table):  # it has held only atoms so far
            track(table)


def exchange_sets(first: Any, second: Any) -> None:
    a, b = words(first), words(second)
    for_a, for_b = b[:], a[:]
    for fields, own, other in ((for_a, a, b), (for_b, b, a)):
        if fields[SET_TABLE] == ctypes.addressof(other) + SET_SMALL_TABLE * WORD:
            fields[SET_TABLE] = ctypes.addressof(own) + SET_SMALL_TABLE * WORD
    a[:], b[:] = for_a, for_b


# A subclass comes before its base.
EXCHANGES: dict[type, Callable[[Any, Any], None]] = {
    OrderedDict: lambda first, second: exchange_dicts(first, second, ORDERED_TABLES),
    dict: exchange_dicts,
    set: exchange_sets,
    list: lambda first, second: exchange_fields(LIST_FIELDS, first, second),
    deque: lambda first, second: exchange_fields(DEQUE_FIELDS, first, second),
}
