"""Decide whether one execution violates a property.

The execution is finite, or ends in a cycle that repeats forever. Every counterexample passes this
check before it is reported, and again when it is replayed. Random searches use the same rules.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from roamcheck.checker.counterexamples.wording.display import LATENESS
from roamcheck.model.interface import (
    Property,
    PropertyKind,
)
from roamcheck.nodes.masking import masked, masked_data
from roamcheck.nodes.violation import Violation

from .spaces import StateSpace
lazy from .deadlines import late_violations, undisturbed_time
lazy from .lassos import has_unmet_premise, lasso_violations


def find_violations[S: Hashable](
    space: StateSpace[S],
    prop: Property,
    steps: Sequence[int],
    states: Sequence[S],
    loop: int | None,
) -> list[Violation] | str:
    """Return the violations that an execution shows, or the reason why it shows none.

    `states` has one more entry than `steps`. If `loop` is a number, `steps[loop:]` repeat forever.
    Recurrence properties also need `is_recurrent`.
    """
    if loop is None:
        result = finite_violations(space, prop, states)
        if isinstance(result, str) and prop.deadline is not None:
            undisturbed = undisturbed_time(space, steps, states)
            late = late_violations(space, prop, undisturbed, states[-1])
            result = late or f"{prop.name} is not late at its end, and {result}"
    else:
        result = lasso_violations(space, prop, steps, states, loop)
    return result or f"{prop.name} holds at its end"


def finite_violations[S: Hashable](
    space: StateSpace[S], prop: Property, states: Sequence[S]
) -> list[Violation] | str:
    """Return the violations that a finite execution shows, or why it cannot show any.

    QUIESCENT, RUN and RECURRENT properties apply only if the protocol has nothing left to do.
    Liveness properties apply only if the execution may end in its last state. For a REACHABILITY
    property, reaching the goal counts as the "violation".
    """
    last = states[-1]
    kind = prop.kind
    if kind in (
        PropertyKind.QUIESCENT,
        PropertyKind.RUN,
        PropertyKind.RECURRENT,
    ) and not space.is_quiescent(last):
        return f"the last state is not quiescent, and {prop.name} is checked in {kind.value}"
    if kind in (
        PropertyKind.RUN,
        PropertyKind.EVENTUALLY_ALWAYS,
        PropertyKind.LEADS_TO,
    ) and not space.may_stay(last):
        return "the execution cannot end in the last state: a move or a fair step remains"
    if kind is PropertyKind.LEADS_TO:
        # The execution stays in its last state forever.
        unmet = has_unmet_premise(space, prop, states, len(states) - 1)
        return [Violation("the execution ends here", describes_failure=True)] if unmet else []
    violations = space.failing(prop, last)
    # A STABILIZATION property watches a value that must stop changing. So it is violated only if
    # the last step changes that value.
    if kind is PropertyKind.STABILIZATION and (
        len(states) < 2 or space.failing(prop, states[-2]) == violations
    ):
        return f"the last step changes nothing that {prop.name} observes"
    if kind is PropertyKind.REACHABILITY and not violations:
        return f"{prop.name} is not reached at its end"
    return violations


def is_same_violation(first: Violation | None, second: Violation | None) -> bool:
    """Return whether two violations are equal, ignoring the order of their values.

    JSON does not keep that order. The time by which a deadline was missed is ignored too, since the
    property itself does not return it. A stored violation has its secrets masked.
    """
    if first is None or second is None:
        return first is second
    ours, theirs = (masked_data(dict(each.values)) | {LATENESS: ""} for each in (first, second))
    return masked(first.conjunct) == masked(second.conjunct) and ours == theirs
