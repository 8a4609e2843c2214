"""Keep the search finite when a user's variant of a protocol has ever-growing counters.

A field declared as `epoch: int = counter(0)` is renumbered after each step, as in any Python model.
The default itself is a plain int, since `counter` runs at import. But the class remembers the
field, and each int that a handler stores there becomes a symbolic `Number` of the same value. Until
then the int acts as a constant. So the resolution needs a *floor*, up to which counters keep their
real values and can be compared with constants.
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
    """Return whether the variant's code may use `counter`.

    A wrong False is safe: the counter then stays a plain int.
    """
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
