"""Keep the search finite when a user's variant of a protocol has ever-growing counters.

A field declared as `epoch: int = counter(0)` is renumbered to small values after each step. For
that, each int that a handler stores in the field becomes a symbolic `Number` of the same value.

The field's default stays a plain int, since `counter` runs at import, and so acts as a constant.
Counters must be comparable with it. So they keep their real values up to a bound, the *floor*.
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
