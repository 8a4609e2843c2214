"""Find properties that hold *vacuously*, that is, only because nothing put them to the test.

"Every request gets a reply" holds vacuously if no request is ever made. "There is a request" is its
*premise*. To detect this, the model gets an auxiliary property that says "the premise is never
met". If the auxiliary property holds, the original holds vacuously.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from roamcheck.model.interface import Model, Predicate, Property, PropertyKind
from roamcheck.nodes.violation import Violation

from .verdict import Exploration, Holds, HoldsWithin, Unknown, Verdict

MOVES_COMPLETED = Property(
    "(all moves are completed)",
    PropertyKind.RUN,
    (Predicate((), lambda _: Violation("all moves are completed")),),
    required=False,
)
UNCHECKED_REASONS = {
    PropertyKind.QUIESCENT: "not checked: no state is quiescent",
    PropertyKind.RUN: "not checked: no execution completes all moves",
}


def premises_of(model: Model) -> dict[str, Property]:
    """Map each property's name to an auxiliary property that is violated where its premise is met.

    If the auxiliary property holds, the original holds vacuously.
    """
    return {
        prop.name: replace(
            prop, name=f"({prop.name} is tested)", predicates=prop.premise, required=False
        )
        for prop in model.properties
        if prop.premise
    }


def with_premises(model: Model) -> Model:
    """Return the model with the auxiliary properties added."""
    return replace(
        model, properties=(*model.properties, MOVES_COMPLETED, *premises_of(model).values())
    )


def explore_with_vacuity(
    explore: Callable[..., Exploration], model: Model, **options: Any
) -> Exploration:
    """Run `explore`, and mark the properties that hold vacuously in its result.

    A property that was never evaluated becomes `Unknown`. The auxiliary properties that detect the
    premises are added for the search, and removed from the result.
    """
    premises = premises_of(model)
    exploration = explore(with_premises(model), **options)
    # A complete search of a model with a built-in bound returns HoldsWithin.
    holding = (Holds, HoldsWithin) if exploration.complete else (Holds,)
    # The auxiliary properties that did not hold, so their condition may have been met.
    met = {
        name
        for name in (MOVES_COMPLETED.name, *(premise.name for premise in premises.values()))
        if not isinstance(exploration.verdicts[name], holding)
    }
    # By kind of property: whether the search met any state or execution that it applies to.
    was_evaluated = {
        PropertyKind.EVERY_STATE: True,
        PropertyKind.QUIESCENT: exploration.counts.quiescent > 0,
        PropertyKind.RUN: MOVES_COMPLETED.name in met or exploration.counts.unfair_cycles > 0,
        PropertyKind.RECURRENT: True,
        PropertyKind.STABILIZATION: True,
    }

    def verdict(prop: Property) -> Verdict:
        """Return the property's verdict, marked as vacuous or unknown if nothing tested it."""
        reported = exploration.verdicts[prop.name]
        if not isinstance(reported, holding):
            return reported
        if not was_evaluated[prop.kind]:
            return Unknown(UNCHECKED_REASONS[prop.kind])
        is_vacuous = prop.name in premises and premises[prop.name].name not in met
        if is_vacuous and isinstance(reported, Holds):
            return Holds(prop.vacuity_note)
        return reported

    verdicts: Mapping[str, Verdict] = {prop.name: verdict(prop) for prop in model.properties}
    return replace(
        exploration, verdicts=verdicts, not_shortest=exploration.not_shortest & verdicts.keys()
    )
