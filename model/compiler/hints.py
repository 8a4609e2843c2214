"""What only short cuts rely on: tables that are smaller, and reductions that leave out runs.

A network makes these promises by itself (`closing.py`), so that nobody writes one.  Without them
every answer is right, too.  Slots are numbers, and a step is known by its action and arguments.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

Key = tuple[str, tuple[tuple[str, str], ...]]  # of a step


def never(slot: int, one: Any, other: Any) -> bool:
    """Nothing is known to commute."""
    return False


@dataclass(frozen=True, slots=True)
class ReductionHints:
    """Of the steps of a model.

    `narrower`: while a slot holds a value, the step touches no more than this footprint, and is
    given its word, if it has one; or it is disabled.  `narrows`: while a slot holds a value, the
    step sends to these slots at most; it is the same slot for all.  `unordered(slot, one, other)`:
    what the two steps do to the slot can be done in either order, and neither's doing there
    enables or disables the other.
    """

    narrower: Mapping[Key, tuple[int, Callable[[Any], Any]]] = field(default_factory=dict)
    narrows: Mapping[Key, tuple[int, Callable[[Any], frozenset[int]]]] = field(default_factory=dict)
    unordered: Callable[[int, Any, Any], bool] = never
    seems_idle: Callable[[int, Any], bool] = lambda slot, value: value == ()  # guides a reduction


NONE = ReductionHints()
