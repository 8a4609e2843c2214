"""A variant's counters, which a scope renumbers as it does those of a user's network.

`epoch: int = counter(0)` runs when the variant is imported, so that default is a plain int. Its
class remembers the field, and each int that a handler leaves there becomes an exact Number. Until
then it is a constant, which is as exact. Constants can be told from counters only above a floor.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from roamcheck.checker.core.search.normal_form import Renumbering
from roamcheck.model.pubsub.world import World
from roamcheck.model.renumbering import numbers_in, renumbered
from roamcheck.nodes.class_caches import class_cache
from roamcheck.nodes.counters.forms import normal_forms
from roamcheck.nodes.counters.ledger import Ledger, Resolution
from roamcheck.nodes.counters.rewriting import Rewriter
from roamcheck.nodes.counting import COUNTER_FIELDS, counter

from .numbers import declarations, with_fields

COARSEST = Resolution(floor=0)


@class_cache
def counter_fields(kind: type) -> dict[str, str]:
    """Return the family of each field whose default calls `counter`."""
    families = {}
    for base in reversed(kind.__mro__):
        families |= vars(base).get(COUNTER_FIELDS, {})
    return {name: family for name, family in families.items() if name in declarations(kind)}


def may_count(world: World) -> bool:
    """Return whether a variant reaches `counter`. One that is missed stays an int, which is safe."""
    if (guards := getattr(world.algorithms, "guards", None)) is None:
        return False
    scan = guards.shared.scan
    for value in scan.visited.values():
        if value is counter or counter_fields(value if isinstance(value, type) else type(value)):
            return True
    return any(counter.__name__ in code.co_names for code, _ in scan.code.values())


class FieldMarker(Rewriter):
    """Turns the ints in `counter_fields` into Numbers."""

    def __init__(self, ledger: Ledger) -> None:
        super().__init__(lambda number: number)
        self.ledger = ledger

    def rewrite_object(self, value: Any) -> Any:
        value = super().rewrite_object(value)
        changes = {}
        for name, family in counter_fields(type(value)).items():
            old = getattr(value, name)
            new = Rewriter(partial(self.ledger.new_number, family), leaf=int).rewrite(old)
            if new is not old:
                changes[name] = new
        return with_fields(value, changes)


def renumbering_for(ledger: Ledger) -> Renumbering:
    return Renumbering(
        numbers=lambda slot, value: numbers_in(value),
        forms=lambda points: normal_forms(points, ledger),
        renumbered=lambda slot, value, mapping: renumbered(value, mapping),
    )
