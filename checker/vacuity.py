"""A property that holds may never have been put to the test: then `holds` says so, or is not said
at all.

What would have to be there is asked like a property, beside the others: one that fails wherever
the premise is met.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from roamcheck.model.interface import Model, Predicate, Property, PropertyKind
from roamcheck.spec.violation import Violation

from .verdict import Exploration, Holds, HoldsWithin, Unknown, Verdict

OVER = Property(
    "(the moves are over)",
    PropertyKind.RUN,
    (Predicate((), lambda _: Violation("so it is")),),
    required=False,
)
WHY = {
    PropertyKind.QUIESCENT: "it was asked in no state: no run comes to rest",
    PropertyKind.RUN: "it was asked of no run: in none are all moves over",
}


def premises_of(model: Model) -> dict[str, Property]:
    """By property, what fails wherever that is put to the test."""
    return {
        of.name: replace(of, name=f"({of.name} is tested)", predicates=of.premise, required=False)
        for of in model.properties
        if of.premise
    }


def with_premises(model: Model) -> Model:
    """The model, asked whether its properties are put to the test too."""
    return replace(model, properties=(*model.properties, OVER, *premises_of(model).values()))


def explored(explore: Callable[..., Exploration], model: Model, **options: Any) -> Exploration:
    """As `explore` does, with what was not put to the test among the verdicts."""
    premises, found = premises_of(model), explore(with_premises(model), **options)
    # a model that is bounded by itself is explored to its end too
    held = (Holds, HoldsWithin) if found.complete else (Holds,)
    met = {
        name
        for name in (OVER.name, *(premise.name for premise in premises.values()))
        if not isinstance(found.verdicts[name], held)
    }
    asked = {
        PropertyKind.EVERY_STATE: True,
        PropertyKind.QUIESCENT: found.counts.quiescent > 0,
        PropertyKind.RUN: OVER.name in met or found.counts.unfair_cycles > 0,
        PropertyKind.RECURRENT: True,
        PropertyKind.STABILIZATION: True,
    }

    def verdict(of: Property) -> Verdict:
        said = found.verdicts[of.name]
        if not isinstance(said, held):
            return said
        if not asked[of.kind]:
            return Unknown(WHY[of.kind])
        return (
            Holds(of.vacuity_note)
            if isinstance(said, Holds) and of.name in premises and premises[of.name].name not in met
            else said
        )

    verdicts: Mapping[str, Verdict] = {of.name: verdict(of) for of in model.properties}
    return replace(found, verdicts=verdicts, longer=found.longer & verdicts.keys())
