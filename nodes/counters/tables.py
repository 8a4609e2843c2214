"""Detect set and dict lookups whose answer is uncertain because a key is a symbolic counter.

An open counter `n` stands for many ints, such as "7 or more". Its `==` tells the search's `Ledger`
when an answer is uncertain. But a hash table (a set or dict) skips `==` if the hashes differ. So
`n in {1000}` is silently false, although n may be 1000. These functions perform the skipped
comparisons, only so that the ledger learns of them.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import fields
from itertools import product
from operator import eq
from types import MappingProxyType
from typing import Any

from roamcheck.nodes.support.inspection import DICTS, is_a, is_dataclass_type
from roamcheck.nodes.values.identity import attributes

from .number import Number
from .rewriting import LEAVES, NOT_DATA, parts_of

ITEMS: type = type({}.items())
VALUES: type = type({}.values())
TABLES: tuple[type, ...] = (*DICTS, set, frozenset, type({}.keys()), ITEMS, MappingProxyType)
SEQUENCES = (tuple, list, deque)
COLLECTIONS: tuple[Any, ...] = (*TABLES, *SEQUENCES, VALUES, str, bytes)


def members(value: Any) -> Sequence[Any] | None:
    """Return what iterating over a value would give, or None if that cannot be known ahead."""
    kind = type(value)
    if kind is range:
        return [*value[:1], *value[-1:]]  # the two ends reveal any uncertain comparison
    for base in COLLECTIONS:
        if issubclass(kind, base):
            return [*base.__iter__(value)]
    return None


def is_open(key: Any) -> bool:
    if type(key) in LEAVES:
        return type(key) is Number and key._formula.is_open
    return any(type(part) is Number and part._formula.is_open for part in parts_of(key))


def compare_own_keys(table: Any) -> None:
    """Compare a table's keys with each other, since those of `{n, 1000}` may be equal as ints."""
    if is_a(table, (ITEMS, VALUES)):
        table = gc.get_referents(table)[0]
    if is_a(table, TABLES) and len(keys := members(table) or ()) > 1:
        compare_keys(keys, keys)


def compare_keys(firsts: Sequence[Any], seconds: Sequence[Any]) -> None:
    pairs = [*product(filter(is_open, firsts), seconds)]
    if firsts is not seconds:
        pairs += product(firsts, filter(is_open, seconds))
    for first, second in pairs:
        if first is not second and not differ_in_names(first, second):
            with suppress(Exception):  # an `__eq__` that expects its own class
                eq(first, second)
            compare_tables(first, second, set())


def differ_in_names(first: Any, second: Any) -> bool:
    """Return whether two compound keys differ in a plain str or int part.

    The counters in `(n, "a")` and `(m, "b")` then need no comparison.
    """
    pairs = zip(compared_parts(first), compared_parts(second), strict=False)
    return any(type(a) is type(b) and type(a) in (str, int) and a != b for a, b in pairs)


def compared_parts(key: Any) -> Sequence[Any]:
    kind: Any = type(key)
    if kind.__eq__ is tuple.__eq__:
        return members(key) or ()
    code = getattr(kind.__eq__, "__code__", None)
    if code and code.co_filename == "<string>" and is_dataclass_type(kind):
        return [getattr(key, field.name) for field in fields(key) if field.name in code.co_names]
    return ()


def compare_tables(first: Any, second: Any, seen: set[tuple[int, int]]) -> None:
    """Compare the keys of the tables that `first == second` would compare, at any depth."""
    if type(first) in LEAVES or is_a(first, NOT_DATA) or (id(first), id(second)) in seen:
        return
    seen.add((id(first), id(second)))
    kind: Any = type(first)
    pairs: list[tuple[Any, Any]] = []
    if is_a(first, TABLES) and is_a(second, TABLES):
        compare_own_keys(first)
        compare_own_keys(second)
        compare_keys(members(first) or (), members(second) or ())
        if is_a(first, DICTS) and is_a(second, DICTS):
            pairs = [(first.get(key), second.get(key)) for key in members(first) or ()]
    elif is_a(first, SEQUENCES) and is_a(second, SEQUENCES):
        pairs = [*zip(members(first) or (), members(second) or (), strict=False)]
    elif kind is type(second) and kind.__eq__ is not object.__eq__:  # type: ignore[comparison-overlap]
        others = attributes(second)
        pairs = [(part, others.get(name)) for name, part in attributes(first).items()]
    for pair in pairs:
        compare_tables(*pair, seen)


def look_up(container: Any, key: Any) -> None:
    if is_a(container, TABLES):
        compare_own_keys(container)
        compare_keys([key], members(container) or ())
    elif type(key) not in LEAVES:
        for item in members(container) or ():
            compare_tables(key, item, set())


def look_up_all(table: Any, keys: Any) -> bool:
    """Compare each of `keys` with the table's keys.

    Returns False if `keys` is an iterator, which cannot be read ahead, and an open counter may be
    involved.
    """
    own = members(table) or ()
    if (listed := members(keys)) is not None:
        compare_keys(listed, own)
    elif hasattr(type(keys), "__iter__"):
        has_numbers = any(isinstance(part, int | float) for part in parts_of(own))
        return not (is_open(own) or (has_numbers and is_open(keys)))
    return True
