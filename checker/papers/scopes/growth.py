"""Notice that a scope's states will not end, and say which part of them grows."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from typing import Any

from roamcheck.checker.engines.compiled.tables.model_tables import Tables
from roamcheck.checker.papers.normal.numbers import declarations, renumbered
from roamcheck.model.papers.build import slot_label
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.analysis.origins import is_roamcheck
from roamcheck.spec.messages import INFINITE
from roamcheck.spec.own import own_fields
from roamcheck.spec.state import Broker, Subscriber

LARGE = 20  # as a number or a length; the scopes that close stay below half of it
SAMPLE = 50  # of the newest values, which are the largest
# A search that is stopped early has only small numbers. Advice changes no verdict, so it may guess.
ADVICE_SAMPLE = 2_000
MANY_VALUES = 3


def growing_part(layout: ScenarioLayout, tables: Tables) -> str | None:
    """Return a name such as "b1.timestamps.h", if a new value has a large number or length."""
    for slot, value in zip(tables.slots[-SAMPLE:], tables.values[-SAMPLE:], strict=True):
        for path in large_parts(value):
            return slot_label(layout, layout.names[slot]) + path
    return None


def large_parts(value: Any) -> Iterator[str]:
    kind: Any = type(value)
    if kind is int and abs(value) % INFINITE > LARGE:  # a hop count can be ∞ plus a few
        yield ""
    elif kind in (tuple, frozenset):
        if len(value) > LARGE:
            yield ""
        for item in value:
            yield from large_parts(item)
    else:
        for name in declarations(kind):
            yield from (f".{name}{path}" for path in large_parts(getattr(value, name)))


def counter_advice(tables: Tables) -> str | None:
    """Say how to declare those of a variant's fields that have had many plain ints."""
    seen: defaultdict[tuple[type, str], set[int]] = defaultdict(set)
    for value in tables.values[-ADVICE_SAMPLE:]:
        for place, n in own_ints(renumbered(value, lambda owner, n: 0)):
            seen[place].add(n)
    places = [place for place, numbers in seen.items() if len(numbers) >= MANY_VALUES]
    # The mark travels with the value, so the fields that copy it need no declaration.
    lines = sorted(
        f"`{name}: int = counter({field.default})` in {kind.__name__}"
        for kind, name in places
        for field in (fields(kind) if is_dataclass(kind) else ())
        if field.name == name and type(field.default) is int
    )
    if lines:
        return f"if a number has no bound, mark it: {' and '.join(lines)}"
    if names := ", ".join(sorted(f"{kind.__name__}.{name}" for kind, name in places)):
        return f"if a number in {names} has no bound, start it as counter(0) in its handler"
    return None


def own_ints(value: Any, place: Any = None) -> Iterator[tuple[tuple[type, str], int]]:
    """Yield each int in a field that a variant has added, with that field's class and name."""
    kind: Any = type(value)
    if kind is int and place is not None:
        yield place, value
    elif kind in (tuple, frozenset):
        for item in value:
            yield from own_ints(item, place)
    else:
        is_node = issubclass(kind, Broker | Subscriber)
        for name in dict(own_fields(value)) if is_node else declarations(kind):
            yield from own_ints(getattr(value, name), None if is_roamcheck(kind) else (kind, name))
