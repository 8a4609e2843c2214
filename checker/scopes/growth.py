"""Notice that a scope's states will not end, and say which part of them grows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from roamcheck.checker.core.engines.compiled.tables.model_tables import Tables
from roamcheck.checker.pubsub.normal.numbers import declarations
from roamcheck.model.pubsub.build import slot_label
from roamcheck.model.pubsub.world import World
from roamcheck.spec.messages import INFINITE

LARGE = 20  # as a number or a length; the scopes that close stay below half of it
SAMPLE = 50  # of the newest values, which are the largest


def growing_part(world: World, tables: Tables) -> str | None:
    """Return a name such as "b1.timestamps.h", if a new value has a large number or length."""
    for slot, value in zip(tables.slots[-SAMPLE:], tables.values[-SAMPLE:], strict=True):
        for path in large_parts(value):
            return slot_label(world, world.names[slot]) + path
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
