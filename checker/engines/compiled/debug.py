"""Check the compiled engine's shortcuts against direct execution of every step (`--debug`).

The engine memoizes a step's effect by the slots of its footprint, which is wrong if the step
depends on anything else. A model may also give `ReductionHints` for partial-order reduction, and a
wrong hint makes the reduction unsound. So in every state, the memo tables and the hints are
compared with `fire`, which defines what a step does.
"""

from __future__ import annotations

from roamcheck.model.interface import Disabled, Footprint, FootprintError, Model, State, Step, fire
from roamcheck.nodes.values.identity import is_same

from .expand import BatchExpander
from .storage.store import Chunk

SAME_INPUTS = "in another state with the same declared inputs; it must depend on nothing else"


def validate_batch(search: BatchExpander, batch: Chunk) -> tuple[int, int, FootprintError] | None:
    """Fire every step directly, and compare it with the memo tables and reduction hints.

    Returns the first mismatch as (index in the batch, step, error), or None.
    """
    candidates = search.candidates
    for r in range(len(batch)):
        state = search.tables.state(batch.rows[r].tolist())
        start = int(candidates.start[r])
        # By enabled step: its successor's fingerprint according to the tables.
        memoized = {
            int(candidates.step[j]): tuple(candidates.fingerprints[j].tolist())
            for j in range(start, start + int(candidates.size[r]))
        }
        for index, step in enumerate(search.model.steps):
            problem = table_mismatch(search, step, state, memoized.get(index))
            if problem is None:
                problem = hint_violation(search.model, step, state)
            if problem is not None:
                return r, index, FootprintError(problem)
    return None


def table_mismatch(
    search: BatchExpander, step: Step, state: State, memoized: tuple[int, ...] | None
) -> str | None:
    """Describe how firing `step` contradicts the tables, or return None.

    `memoized` is the successor's fingerprint according to the tables, or None for a disabled step.
    """
    try:
        after = fire(search.model, step, state)
        repeated = fire(search.model, step, state)
    # If the step raises but the tables have a successor, the step depends on an undeclared input.
    except Exception:
        return None if memoized is None else f"{step} raises here but succeeds {SAME_INPUTS}"
    if isinstance(after, Disabled) != isinstance(repeated, Disabled) or (
        not isinstance(after, Disabled) and after != repeated
    ):
        return f"{step} is not pure: two calls in the same state returned different results"
    if isinstance(after, Disabled):
        return None if memoized is None else f"{step} is disabled here but enabled {SAME_INPUTS}"
    if memoized is None:
        return f"{step} is enabled here but disabled {SAME_INPUTS}"
    if search.fingerprint(after) != memoized:
        return f"{step} has a different effect {SAME_INPUTS}"
    return None


def hint_violation(model: Model, step: Step, state: State) -> str | None:
    """Describe a reduction hint that firing `step` in `state` violates, or return None."""
    after = fire_or_none(model, step, state)
    if after is None:
        return None
    hints = model.hints
    key = (step.action, step.arguments)
    # A `dynamic_footprints` hint uses one slot's value to narrow the step's footprint.
    if key in hints.dynamic_footprints:
        slot, select_footprint = hints.dynamic_footprints[key]
        footprint = select_footprint(state[slot])
        if isinstance(footprint, Disabled) or not is_contained(footprint, step.footprint):
            return (
                f"{step} is enabled, but the footprint that {model.layout.slots[slot].name}"
                " selects disables it or exceeds its static footprint"
            )
    # An `append_bounds` hint uses one slot's value to limit the channels that the step sends to.
    if key in hints.append_bounds:
        slot, append_bound = hints.append_bounds[key]
        # The hint restricts only appends. A step may also change what it reads or receives from.
        written = {*step.footprint.reads, step.footprint.takes}
        forbidden = {*step.footprint.appends} - written - append_bound(state[slot])
        if any(not is_same(state[slot], after[slot]) for slot in forbidden):
            return f"{step} sends to a slot that its `append_bounds` hint excludes in this state"
    # A step that is declared permanently disabled must still be disabled in the successor.
    for other in model.steps:
        disabled = disabled_reason(model, other, state)
        if (
            disabled is not None
            and disabled.permanent
            and fire_or_none(model, other, after) is not None
        ):
            return (
                f"{other} is declared permanently disabled, but {step} enables it: {disabled.guard}"
            )
    return None


def is_contained(footprint: Footprint, outer: Footprint) -> bool:
    """Return whether `outer` permits every read, receive and append of `footprint`."""
    touched = {*footprint.reads, *(() if footprint.takes is None else (footprint.takes,))}
    return touched <= {*outer.reads, outer.takes} and set(footprint.appends) <= set(outer.appends)


def disabled_reason(model: Model, step: Step, state: State) -> Disabled | None:
    """Return why the step is disabled, or None if it is enabled."""
    after = fire(model, step, state)
    return after if isinstance(after, Disabled) else None


def fire_or_none(model: Model, step: Step, state: State) -> State | None:
    """Return the successor, or None if the step is disabled or raises."""
    try:
        after = fire(model, step, state)
    except Exception:
        return None
    return None if isinstance(after, Disabled) else after
