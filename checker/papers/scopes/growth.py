"""Detect that an exhaustive search of small networks is unlikely ever to end.

The sign is a number or collection in the state that keeps growing. If it is a plain int in the
user's code, the advice is to declare it with `counter()`, which lets the search renumber it.
"""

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

# A number or length above this counts as growing. In searches that end, all stay below half of it.
LARGE = 20
SAMPLE = 50  # how many of the newest values are inspected; those are the largest
# Advise `counter()` if a field has MANY_VALUES different ints in the newest ADVICE_SAMPLE values.
# Small ints count too, since a short search has no large ones. Wrong advice changes no verdict.
ADVICE_SAMPLE = 2_000
MANY_VALUES = 3


def growing_part(layout: ScenarioLayout, tables: Tables) -> str | None:
    """Return the path of a large number or collection in the newest values, or None.

    An example is "b1.timestamps.h".
    """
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
    """Return advice to use `counter()` for the user's fields that have held many ints, or None."""
    seen: defaultdict[tuple[type, str], set[int]] = defaultdict(set)
    for value in tables.values[-ADVICE_SAMPLE:]:
        for place, n in own_ints(renumbered(value, lambda owner, n: 0)):
            seen[place].add(n)
    places = [place for place, numbers in seen.items() if len(numbers) >= MANY_VALUES]
    # Advise only on fields with an int default. Other fields need no declaration, since a value
    # copied from a counter is a counter too.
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
