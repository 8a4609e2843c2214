"""Show, in a trace, the fields that a user's variant of a protocol adds to brokers or subscribers.

The type of a field decides how its changes are shown. A tuple of (key, value) pairs is a table, and
is shown row by row. A `frozenset` or `SortedSet` is shown member by member. Any other value is
shown whole.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any, get_args, get_origin, get_type_hints

from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.spec.declared import Use
from roamcheck.spec.fields import field_hints
from roamcheck.spec.messages import show
from roamcheck.spec.own import own_fields
from roamcheck.spec.state import Broker, Subscriber

NO_ROW = "–"


def own_names(node: object) -> list[str]:
    if not isinstance(node, Broker | Subscriber):
        return []
    return [name for name, _ in own_fields(node)]


def as_table(node: object, name: str) -> dict[Any, Any] | None:
    """Return the rows of a field by key, or None if it is not a table."""
    cls: Any = type(node)
    hint = dict(field_hints(cls))[name]
    value = getattr(node, name)
    if get_origin(hint) is not tuple or get_args(hint)[1:] != (...,) or type(value) is not tuple:
        return None
    row_hint = get_args(hint)[0]
    if get_origin(row_hint) is not tuple or ... in get_args(row_hint):
        return None
    if len(get_args(row_hint)) != 2 or any(type(r) is not tuple or len(r) != 2 for r in value):
        return None
    rows = dict(value)
    return rows if len(rows) == len(value) else None  # a log of pairs may repeat a key


def as_set(node: object, name: str) -> Collection[Any] | None:
    """Return the members of a field in order, or None if it is not a set."""
    value = getattr(node, name)
    if isinstance(value, frozenset):
        return sorted(value, key=show)
    return value if name in sorted_sets(type(node)) else None


@class_cache
def sorted_sets(cls: type) -> frozenset[str]:
    hints = get_type_hints(cls, include_extras=True)
    return frozenset(name for name, hint in hints.items() if Use.SORTED_SET in get_args(hint))


def own_changes(slot: str, old: object, new: object) -> Iterator[SlotChange]:
    for name in own_names(new):
        before, after = getattr(old, name), getattr(new, name)
        if before != after:
            # Show the whole value if no row or member differs, as after a reordering.
            parts = [*changed_parts(old, new, name)] or [f"{name} {show(before)} → {show(after)}"]
            yield from (SlotChange(slot, part) for part in parts)
    if isinstance(old, Subscriber) and isinstance(new, Subscriber):
        yield from (SlotChange(slot, text) for text in changed_beliefs(old, new))


def changed_beliefs(old: Subscriber, new: Subscriber) -> Iterator[str]:
    """Yield a line for each change that a user's handler makes to a checker-maintained field.

    Such an assignment is stored apart, in the subscriber's `overwritten`. Properties still read the
    checker's value, which the line calls "the record".
    """
    before, after = dict(old.overwritten), dict(new.overwritten)
    for name in sorted(before | after):
        if name not in after:
            yield f"its `{name}` agrees with the record again"
        elif before.get(name, NO_ROW) != after[name]:
            yield f"its `{name}` is {show(after[name])}; the record has {show(getattr(new, name))}"


def changed_parts(old: object, new: object, name: str) -> Iterator[str]:
    """Yield each changed row, as "degrees(b2) 1 → 2", or member, as "awaited + b2"."""
    old_rows, new_rows = as_table(old, name), as_table(new, name)
    old_members, new_members = as_set(old, name), as_set(new, name)
    if old_rows is not None and new_rows is not None:
        for key in sorted(old_rows | new_rows, key=show):
            before, after = old_rows.get(key, NO_ROW), new_rows.get(key, NO_ROW)
            if before != after:
                yield f"{name}({show(key)}) {show(before)} → {show(after)}"
    elif old_members is not None and new_members is not None:
        yield from (f"{name} + {show(each)}" for each in new_members if each not in old_members)
        yield from (f"{name} − {show(each)}" for each in old_members if each not in new_members)


def field_items(node: object, name: str) -> list[str] | None:
    """Return a text for each row of a table or member of a set; None for any other field."""
    if (rows := as_table(node, name)) is not None:
        return [f"{show(key)}: {show(value)}" for key, value in rows.items()]
    members = as_set(node, name)
    return None if members is None else [*map(show, members)]


def own_lines(node: object) -> Iterator[str]:
    """Yield each field in full, as "degrees = {b2: 1, b3: 2}"."""
    for name in own_names(node):
        items = field_items(node, name)
        text = show(getattr(node, name)) if items is None else "{" + ", ".join(items) + "}"
        yield f"{name} = {text}"
    for name, value in node.overwritten if isinstance(node, Subscriber) else ():
        yield f"its own `{name}` = {show(value)}"
