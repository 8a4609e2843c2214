"""Compare, search and abbreviate the values in a user's nodes, to explain a counterexample."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Hashable
from enum import Enum
from types import ModuleType
from typing import Any

from roamcheck.checker.counterexamples.traces.reasons import value_text
from roamcheck.checker.counterexamples.wording.line_watch import is_plain
from roamcheck.checker.support.text import truncate
from roamcheck.nodes.snapshot import unpack
from roamcheck.nodes.support.inspection import DICTS, contents_of, is_a, is_routine, tuple_fields
from roamcheck.nodes.values.identity import SCALARS, attributes

# The way from a node to one of its parts, as in (".leases", "['host3']", ".age").
Path = tuple[str, ...]

ABSENT = object()  # the value at a path that does not exist
MAX_DEPTH = 12  # how deep to look into a value; this also stops at cyclic references
MAX_TEXT = 44  # characters of one value
MAX_ITEMS = 6  # a longer container is abbreviated
SEQUENCES = list, tuple, deque
SETS = set, frozenset


def is_data(value: object) -> bool:
    return not (is_a(value, type | ModuleType) or is_routine(value))


def key_label(key: object) -> str:
    return f"[{repr(key) if is_plain(key) else value_text(key, {})}]"


def parts(value: Any) -> dict[str, Any]:
    """Return a value's attributes or items, keyed by labels such as ".age" or "[0]".

    A set gives an empty dict, since its members have no labels.
    """
    if is_a(value, DICTS):
        return {key_label(key): item for key, item in contents_of(value)}
    if is_a(value, tuple) and (names := tuple_fields(type(value))):
        return {f".{name}": part for name, part in zip(names, contents_of(value), strict=False)}
    if is_a(value, SEQUENCES):
        return {f"[{index}]": item for index, item in enumerate(contents_of(value))}
    if is_a(value, (*SCALARS, Enum, set, frozenset)) or not is_data(value):
        return {}
    return {f".{name}": part for name, part in attributes(value).items()}


def is_container(value: object) -> bool:
    """Return whether a value is a collection of items. A named tuple is a record instead."""
    return is_a(value, (*DICTS, *SETS, *SEQUENCES)) and not tuple_fields(type(value))


def members(value: Any) -> list[Any]:
    return contents_of(value) if is_container(value) else [*parts(value).values()]


def value_at(value: Any, path: Path) -> Any:
    for label in path:
        value = parts(value).get(label, ABSENT)
    return value


def paths_by_address(node: Any, root: Path = ()) -> dict[int, Path]:
    """Map the `id` of each object in a node to its shortest path. Skip scalars and plain tuples."""
    queue = [(root, node)]
    paths = {id(node): root}
    for path, value in queue:  # the queue grows during the loop
        for label, part in parts(value).items():
            is_shared = type(part) in (*SCALARS, tuple, frozenset, frozendict) or is_a(part, Enum)
            if not is_shared and id(part) not in paths:
                paths[id(part)] = (*path, label)
                queue.append(((*path, label), part))
    return paths


def comparable(value: Any, depth: int = 0) -> Hashable:
    """Return a key that two copies of a value share, even if their class has no `__eq__`."""
    if is_a(value, (*SCALARS, bytearray, Enum, sentinel)):
        return repr(value)  # which tells 1 from True, and makes NaN equal itself
    if value is ABSENT or depth > MAX_DEPTH or not is_data(value):
        return value is ABSENT
    if is_a(value, (*DICTS, *SETS)):
        return frozenset(comparable(each, depth + 1) for each in contents_of(value))
    inner = tuple(comparable(each, depth + 1) for each in members(value))
    # A value such as a `Decimal` has no parts that Python code can see.
    kind: Any = type(value)
    if not inner and not is_container(value) and kind.__hash__ not in (None, object.__hash__):
        return kind, value
    return kind.__name__, inner


def differ(first: Any, second: Any) -> bool:
    return first is not second and comparable(first) != comparable(second)


def narrowed(path: Path, old: Any, new: Any) -> tuple[Path, Any, Any]:
    """Return the innermost path that contains every difference, with its old and new value.

    The path is never the whole node: if several attributes have changed, the first is taken.
    """
    while type(old) is type(new) and len(path) < MAX_DEPTH:
        before, after = parts(old), parts(new)
        if is_a(old, SEQUENCES) and (len(before) != len(after) or type(old) is tuple):
            break
        changed = [k for k in before | after if differ(before.get(k, ABSENT), after.get(k, ABSENT))]
        if not changed or (path and len(changed) > 1):
            break
        label = changed[0]
        path, old, new = (*path, label), before.get(label, ABSENT), after.get(label, ABSENT)
    return path, old, new


def contains(value: Any, name: str, depth: int = 0) -> bool:
    """Return whether `name` occurs as a whole word in any string within `value`."""
    if is_a(value, str | bytes):
        text = value if is_a(value, str) else value.decode("latin-1")
        return name in text and re.search(rf"(?<!\w){re.escape(name)}(?!\w)", text) is not None
    if type(value) in SCALARS or depth > MAX_DEPTH:
        return False
    return any(contains(each, name, depth + 1) for each in members(unpack(value)))


def python_text(value: Any) -> str:
    return value_text(value, {})


def brief(value: Any, text_of: Callable[[Any], str] = python_text) -> str:
    """Return a short text for a value. A long sequence shows its length and its two end items."""
    if not is_container(value):
        return truncate(text_of(value), MAX_TEXT)
    items = contents_of(value)
    text = text_of(value) if len(items) <= MAX_ITEMS else None
    if text is not None and (len(text) <= MAX_TEXT or len(items) == 1):
        return truncate(text, MAX_TEXT + 16)
    if not is_a(value, SEQUENCES):
        return f"{{{len(items):,} items}}"
    first, last = (truncate(text_of(items[end]), MAX_TEXT // 2) for end in (0, -1))
    return (
        f"[{first}, {last}]" if len(items) == 2 else f"[{first}, …, {last}] ({len(items):,} items)"
    )


def size_of(value: Any, depth: int = 0) -> int:
    """Return the number of a value's parts, at any depth."""
    is_plain_value = type(value) in SCALARS or depth > MAX_DEPTH // 2
    return 1 if is_plain_value else 1 + sum(size_of(each, depth + 1) for each in members(value))
