"""Validate steps against their footprints and reduction hints, in the states of random walks.

A step sees only the slots that it declares. It can still be impure, declare invalid slots, or
access more than its dynamic footprint.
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


class ContractViolation(AssertionError):
    """A step does not behave as it declares."""


def action_name(step: Step) -> str:
    """Return the step's action, with the client's role for attach and detach."""
    return (
        f"{step.action} {step.arguments[0][0]}"
        if step.action in ("attach", "detach")
        else step.action
    )


def enabled(model: Model, state: State) -> Iterator[tuple[Step, State]]:
    """Yield the enabled steps, each with its successor state."""
    for step in model.steps:
        after = fire(model, step, state)
        if not isinstance(after, Disabled):
            yield step, after


def walk(model: Model, seed: int, states: int, length: int = 16) -> list[State]:
    """Return up to `states` distinct states from random walks that favour rarely taken actions."""
    rng, seen, taken = random.Random(seed), {model.initial_states[0]: None}, dict[str, int]()
    for _ in range(states):
        state = model.initial_states[0]
        for _ in range(length):
            choices = list(enabled(model, state))
            if not choices or len(seen) >= states:
                break
            names = list(dict.fromkeys(action_name(step) for step, _ in choices))
            (name,) = rng.choices(names, [1 / (1 + taken.get(name, 0)) for name in names])
            taken[name] = taken.get(name, 0) + 1
            _, state = rng.choice(
                [(step, after) for step, after in choices if action_name(step) == name]
            )
            seen[state] = None
        if len(seen) >= states:
            break
    return list(seen)


def step_result(step: Step, state: State) -> tuple[object, ...]:
    """Return everything that one evaluation of the step produces."""
    context = step_input(step, state)
    return step.act(context), tuple(context.items()), tuple(context.sent.items())


def check_step(model: Model, step: Step, state: State) -> bool:
    """Return whether the step is enabled. Raises ContractViolation if it misbehaves."""
    takes = step.footprint.takes
    if takes is not None and not state[takes]:
        return False
    slots = (*step.footprint.reads, *step.footprint.appends)
    if not all(0 <= slot < len(model.layout.slots) for slot in slots):
        raise ContractViolation(f"{step}: declares a slot that does not exist")
    if step.cost is not None and step.cost[0] in slots:
        raise ContractViolation(f"{step}: accesses its own budget slot")
    try:
        after = fire(model, step, state)
        first = step_result(step, state)
        if first != step_result(step, state) or first != step_result(step, copy.deepcopy(state)):
            raise ContractViolation(f"{step}: equal arguments, different results")
        hash(after)
    except (FootprintError, TypeError) as error:
        raise ContractViolation(f"{step}: {error}") from None
    if isinstance(after, Disabled):
        return False
    for spec, old, new in zip(model.layout.slots, state, after, strict=True):
        if type(old) is not type(new):
            raise ContractViolation(f"{step}: leaves a {type(new).__name__} in {spec.name}")
    check_hints(model, step, state, after)
    return True


def check_hints(model: Model, step: Step, state: State, after: State) -> None:
    """Raise ContractViolation if the step accesses more than the reduction hints allow."""
    footprint = footprint_in_state(model, step, state)
    if not isinstance(footprint, Footprint) or not lies_within(footprint, step.footprint):
        raise ContractViolation(f"{step}: exceeds its dynamic footprint")
    takes = footprint.takes
    head = None if takes is None else state[takes][0]  # type: ignore[index]
    try:
        context = evaluate_step(step, footprint, head, (state[slot] for slot in footprint.reads))
    except FootprintError:
        raise ContractViolation(f"{step}: exceeds its dynamic footprint") from None
    assert isinstance(context, StepContext)
    changed = {slot for slot, (a, b) in enumerate(zip(state, after, strict=True)) if a != b}
    budget = set() if step.cost is None else {step.cost[0]}
    if not changed <= {*context, *context.sent, takes, *budget}:
        raise ContractViolation(f"{step}: exceeds its dynamic footprint")
    slot, append_bound = model.hints.append_bounds.get(
        (step.action, step.arguments), (0, lambda _: frozenset(context.sent))
    )
    if not context.sent.keys() <= append_bound(state[slot]):
        raise ContractViolation(f"{step}: exceeds its append bound")


def lies_within(footprint: Footprint, bound: Footprint) -> bool:
    """Return whether `bound` allows every access of `footprint`."""
    touched = {*footprint.reads, *(() if footprint.takes is None else (footprint.takes,))}
    return touched <= {*bound.reads, bound.takes} and set(footprint.appends) <= set(bound.appends)


def check_walk(model: Model, states: Sequence[State]) -> set[str]:
    """Check every step in every state, and return the actions that were ever enabled."""
    return {
        action_name(step)
        for state in states
        for step in model.steps
        if check_step(model, step, state)
    }
