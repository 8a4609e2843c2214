"""Debug mode: every step is also fired by definition in every state, and what the tables say is
held against it; so are the promises of the steps.

A table is wrong where a step is no pure function of what it declares.  Promises (`within`,
`narrows`, `for_good`) would mislead a reduction.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.interface import Disabled, Footprint, FootprintError, Model, State, Step, fire
from roamcheck.spec.identity import is_same

from .expand import Expanding
from .store import Chunk


def compare(search: Expanding, batch: Chunk) -> tuple[int, int, FootprintError] | None:
    """The first row and step of a batch, which has been expanded, whose step
    does what it does not declare; and what that is.
    """
    c, tables = search.candidates, search.tables
    for r in range(len(batch)):
        state = tables.state(batch.rows[r].tolist())
        at = int(c.start[r])
        told = {int(c.step[j]): tuple(c.prints[j].tolist()) for j in range(at, at + int(c.size[r]))}
        for s, step in enumerate(search.model.steps):
            wrong = differs(search, step, state, told.get(s)) or breaks_promise(
                search.model, step, state
            )
            if wrong is not None:
                return r, s, FootprintError(wrong)
    return None


def differs(
    search: Expanding, step: Step, state: State, told: tuple[int, ...] | None
) -> str | None:
    """How the step differs from what the tables say: the fingerprint of the state
    that it leads to, or None if it is disabled.
    """
    try:
        after = fire(search.model, step, state)
        again = fire(search.model, step, state)
    # the tables say so too, or what raises here was worked out for other values of what is not
    # declared
    except Exception:
        return (
            None
            if told is None
            else f"{step} raises here, and does not elsewhere where it reads the same"
        )
    if isinstance(after, Disabled) != isinstance(again, Disabled) or (
        not isinstance(after, Disabled) and after != again
    ):
        return f"{step} does one thing and then another in the same state: it is not pure"
    if isinstance(after, Disabled):
        return (
            None
            if told is None
            else (
                f"{step} is disabled here, not elsewhere where it reads the same: it looks at what"
                " it does not declare"
            )
        )
    if told is None:
        return (
            f"{step} is enabled here, and disabled elsewhere where it reads the same: a wrong"
            " footprint"
        )
    if search.print_of(after) != told:
        return (
            f"{step} does another thing elsewhere where it reads the same: it looks at what it does"
            " not declare"
        )
    return None


def breaks_promise(model: Model, step: Step, state: State) -> str | None:
    """Which promise the step does not keep in this state, or right after it."""
    after = fire_or_none(model, step, state)
    if after is None:
        return None
    key, promised = (step.action, step.arguments), model.hints
    if key in promised.dynamic_footprints:
        slot, narrower = promised.dynamic_footprints[key]
        footprint = narrower(state[slot])
        if isinstance(footprint, Disabled) or not lies_within(footprint, step.footprint):
            return (
                f"{step} touches more than it declares while {model.layout.slots[slot].name} is so"
            )
    if key in promised.append_bounds:
        slot, narrows = promised.append_bounds[key]
        written = {*step.footprint.reads, step.footprint.takes}
        more = {*step.footprint.appends} - written - narrows(state[slot])
        if any(not is_same(state[slot], after[slot]) for slot in more):
            return f"{step} sends to a slot to which it promises not to in this state"
    for other in model.steps:
        refused = refusal(model, other, state)
        if (
            refused is not None
            and refused.permanent
            and fire_or_none(model, other, after) is not None
        ):
            return (
                f"{other} is disabled for good before {step} and enabled after it: {refused.guard}"
            )
    return None


def lies_within(footprint: Footprint, most: Footprint) -> bool:
    """Whatever is taken or read may be read, and whatever is appended to may be appended to."""
    touched = {*footprint.reads, *(() if footprint.takes is None else (footprint.takes,))}
    return touched <= {*most.reads, most.takes} and set(footprint.appends) <= set(most.appends)


def refusal(model: Model, step: Step, state: State) -> Disabled | None:
    """Why the step is disabled."""
    after: Any = fire(model, step, state)
    return after if isinstance(after, Disabled) else None


def fire_or_none(model: Model, step: Step, state: State) -> State | None:
    """The next state, if there is one."""
    try:
        after = fire(model, step, state)
    except Exception:
        return None
    return None if isinstance(after, Disabled) else after
