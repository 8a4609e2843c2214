"""Holds steps to what they declare and promise, in the states of random walks.

A step sees nothing but what it declares; so what can be wrong is that it is not pure, declares
nonsense, or promises to touch less than it does.
"""

from __future__ import annotations

import copy
import random
from collections.abc import Iterator, Sequence

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    FootprintError,
    Model,
    State,
    Step,
    StepContext,
    evaluate_step,
    fire,
    footprint_in_state,
    step_input,
)


class Cheat(AssertionError):
    """A step is not what it declares."""


def name_of(step: Step) -> str:
    """The action; for attach and detach with the kind of client."""
    return (
        f"{step.action} {step.arguments[0][0]}"
        if step.action in ("attach", "detach")
        else step.action
    )


def enabled(model: Model, state: State) -> Iterator[tuple[Step, State]]:
    """The steps that can fire, each with the state after it."""
    for step in model.steps:
        after = fire(model, step, state)
        if not isinstance(after, Disabled):
            yield step, after


def walk(model: Model, seed: int, states: int, length: int = 16) -> list[State]:
    """So many distinct states, or all within reach of many walks; rare actions
    are preferred, so that each has its turn.
    """
    rng, seen, taken = random.Random(seed), {model.initial_states[0]: None}, dict[str, int]()
    for _ in range(states):
        state = model.initial_states[0]
        for _ in range(length):
            choices = list(enabled(model, state))
            if not choices or len(seen) >= states:
                break
            names = list(dict.fromkeys(name_of(step) for step, _ in choices))
            (name,) = rng.choices(names, [1 / (1 + taken.get(name, 0)) for name in names])
            taken[name] = taken.get(name, 0) + 1
            _, state = rng.choice(
                [(step, after) for step, after in choices if name_of(step) == name]
            )
            seen[state] = None
        if len(seen) >= states:
            break
    return list(seen)


def answer(step: Step, state: State) -> tuple[object, ...]:
    """What the step does with what it sees."""
    at = step_input(step, state)
    return step.act(at), tuple(at.items()), tuple(at.sent.items())


def check_step(model: Model, step: Step, state: State) -> bool:
    """Raise Cheat where the step is not what it declares; whether it was enabled there."""
    takes = step.footprint.takes
    if takes is not None and not state[takes]:
        return False
    slots = (*step.footprint.reads, *step.footprint.appends)
    if not all(0 <= slot < len(model.layout.slots) for slot in slots):
        raise Cheat(f"{step}: declares a slot that is not there")
    if step.cost is not None and step.cost[0] in slots:
        raise Cheat(f"{step}: sees what it claims of")
    try:
        after = fire(model, step, state)
        once = answer(step, state)
        if once != answer(step, state) or once != answer(step, copy.deepcopy(state)):
            raise Cheat(f"{step}: equal arguments, different answers")
        hash(after)
    except (FootprintError, TypeError) as error:
        raise Cheat(f"{step}: {error}") from None
    if isinstance(after, Disabled):
        return False
    for spec, old, new in zip(model.layout.slots, state, after, strict=True):
        if type(old) is not type(new):
            raise Cheat(f"{step}: leaves a {type(new).__name__} in {spec.name}")
    keeps_promises(model, step, state, after)
    return True


def keeps_promises(model: Model, step: Step, state: State, after: State) -> None:
    """Raise Cheat where the step touches more than is promised."""
    footprint = footprint_in_state(model, step, state)
    if not isinstance(footprint, Footprint) or not lies_within(footprint, step.footprint):
        raise Cheat(f"{step}: goes beyond what it promises")
    takes = footprint.takes
    head = None if takes is None else state[takes][0]  # type: ignore[index]
    try:
        at = evaluate_step(step, footprint, head, (state[slot] for slot in footprint.reads))
    except FootprintError:
        raise Cheat(f"{step}: goes beyond what it promises") from None
    assert isinstance(at, StepContext)
    changed = {slot for slot, (a, b) in enumerate(zip(state, after, strict=True)) if a != b}
    claimed = set() if step.cost is None else {step.cost[0]}
    if not changed <= {*at, *at.sent, takes, *claimed}:
        raise Cheat(f"{step}: goes beyond what it promises")
    slot, narrows = model.hints.append_bounds.get(
        (step.action, step.arguments), (0, lambda _: frozenset(at.sent))
    )
    if not at.sent.keys() <= narrows(state[slot]):
        raise Cheat(f"{step}: sends to more than it narrows itself to")


def lies_within(footprint: Footprint, most: Footprint) -> bool:
    """Whatever is taken or read may be read, and whatever is appended to may be appended to."""
    touched = {*footprint.reads, *(() if footprint.takes is None else (footprint.takes,))}
    return touched <= {*most.reads, most.takes} and set(footprint.appends) <= set(most.appends)


def check_walk(model: Model, states: Sequence[State]) -> set[str]:
    """Check every step in every one of these states; the names of
    those that were enabled somewhere.
    """
    return {
        name_of(step) for state in states for step in model.steps if check_step(model, step, state)
    }
