"""Keep the search finite when a user's variant of a protocol has ever-growing counters.

The user declares such a field as `epoch: int = counter(0)`. The search renumbers its values to
small ones after each step. To that end, each int stored in the field becomes a symbolic `Number`.

The field's default stays a plain int, since it is created at import. Comparing a counter with such
a constant must still give the right answer. So values up to a bound, the *floor*, are never
renumbered.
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
