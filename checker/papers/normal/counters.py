"""A variant's counters, which a scope renumbers as it does those of a user's network.

`epoch: int = counter(0)` runs when the variant is imported, so that default is a plain int. Its
class remembers the field, and each int that a handler leaves there becomes an exact Number. Until
then it is a constant, which is as exact. Constants can be told from counters only above a floor.
"""

from __future__ import annotations

from roamcheck.checker.engines.normal_form import Renumbering
from roamcheck.model.counters.marking import marked_fields
from roamcheck.model.counters.renumbering import numbers_in, renumbered
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.counters.forms import normal_forms
from roamcheck.nodes.counters.ledger import Ledger, Resolution
from roamcheck.nodes.counting import counter

COARSEST = Resolution(floor=0)


def may_count(layout: ScenarioLayout) -> bool:
    """Return whether a variant reaches `counter`. A missed one stays an int, which is safe."""
    if (guards := getattr(layout.algorithms, "guards", None)) is None:
        return False
    scan = guards.shared.scan
    for value in scan.visited.values():
        if value is counter or marked_fields(value if isinstance(value, type) else type(value)):
            return True
    return any(counter.__name__ in code.co_names for code, _ in scan.code.values())


def renumbering_for(ledger: Ledger) -> Renumbering:
    return Renumbering(
        numbers=lambda slot, value: numbers_in(value),
        forms=lambda points: normal_forms(points, ledger),
        renumbered=lambda slot, value, mapping: renumbered(value, mapping),
    )
