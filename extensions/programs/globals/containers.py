"""Swap the contents of two containers in place, so each program can have its own global container.

The container object must stay the same, since code holds aliases of it. Emptying and refilling it
would break a task that waits inside a loop over it, since an iterator remembers a position in the
container's memory. So these functions swap the pointers to that memory. They run no Python code,
and free nothing.

Each swap is one statement without calls, so Ctrl-C cannot leave a container half swapped. The
structs are private to CPython, so importing this module first tests their layout.
"""

from __future__ import annotations

import ctypes
from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Any

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.objects.interpreter import WORD

# Positions in CPython's structs, in words after the object's header.
DICT_USED, DICT_KEYS, DICT_VALUES = 0, 2, 3
DICT_TABLES = slice(DICT_KEYS, DICT_VALUES + 1)
ORDERED_TABLES = slice(DICT_KEYS, 10)  # up to od_state
LIST_FIELDS = slice(3)  # ob_size, ob_item, allocated
DEQUE_FIELDS = slice(6)  # from ob_size to state
SET_TABLE, SET_SMALL_TABLE, SET_END = 3, 6, 22

Words = ctypes.c_ssize_t * SET_END


def words(value: object) -> Any:
    """Return a writable view of the C fields after the header. It may extend past the object."""
    return Words.from_address(id(value) + object.__basicsize__)


def exchange_fields(fields: slice, first: object, second: object) -> None:
    """Swap these words of two structs of one type. Each pointer still has exactly one owner."""
    a, b = words(first), words(second)
    a[fields], b[fields] = b[fields], a[fields]


def exchange_dicts(first: Any, second: Any, tables: slice = DICT_TABLES) -> None:
    """Swap the sizes and hash tables of two dicts, but not their version tags."""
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


def exchange_sets(first: Any, second: Any) -> None:
    """Swap the sizes and hash tables of two sets, which preserves each iteration order.

    A small set points to a table inside its own struct, so that pointer must be adjusted.
    """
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


def has_known_layout() -> bool:
    """Return whether the offsets above fit this Python, by reading sample containers."""
    # Check the struct sizes first, so that no read goes past the end of an object.
    sizes = {dict: 4, OrderedDict: 10, set: SET_END, list: 3, deque: 7}
    if any(kind.__basicsize__ < object.__basicsize__ + n * WORD for kind, n in sizes.items()):
        return False
    samples = {1: 1, 2: 2}, OrderedDict.fromkeys((1, 2, 3)), {7}, [0] * 4, deque((1, 2), 9)
    samples[3].pop()  # its length now differs from its capacity
    table, ordered, members, items, queue = map(words, samples)
    return bool(
        (table[DICT_USED], bool(table[DICT_KEYS]), table[DICT_VALUES]) == (2, True, 0)
        # An OrderedDict's fields end with a second pointer to the keys, and a change count.
        and ordered[ORDERED_TABLES][-2:] == [ordered[DICT_KEYS], 3]
        and members[SET_TABLE] == ctypes.addressof(members) + SET_SMALL_TABLE * WORD
        and members[SET_END - 2 : SET_END] == [id(7), hash(7)]  # the last of eight entries
        and items[LIST_FIELDS][::2] == [3, 4]
        and (queue[0], queue[DEQUE_FIELDS.stop]) == (2, 9)  # `maxlen` follows what is exchanged
    )


if not has_known_layout():
    raise ModelError(
        "a Program cannot be checked on this build of Python, whose containers have an unknown"
        " layout; use the standard build of CPython 3.15"
    )
