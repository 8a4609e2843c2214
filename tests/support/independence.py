"""Derive the independence relation from a model's hints, and validate it against `fire`.

Two steps are independent if, for every slot that both access, they only inspect it, or one dequeues
what the other appends, or the model declares that their updates commute.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from roamcheck.model.interface import Disabled, Model, Slot, State, Step, extend, fire

# how a step may ever touch a slot: "looks", "takes", "reads", "appends"
AccessModes = Mapping[Slot, frozenset[str]]
Commute = Callable[[Slot, Step, Step], bool]


class Dependent(AssertionError):
    """Two steps that the hints declare independent are dependent."""


@dataclass(frozen=True)
class Pair:
    """The indices of two independent steps. `feeds`: one may enable the other by appending."""

    first: int
    second: int
    feeds: bool


def access_modes(model: Model, step: Step) -> AccessModes:
    """Return how the step may access each slot. A quiescence guard inspects every slot."""
    by_slot: dict[Slot, set[str]] = {}
    footprint = step.footprint
    for mode, slots in (
        ("takes", [] if footprint.takes is None else [footprint.takes]),
        ("reads", footprint.reads if step.cost is None else (step.cost[0], *footprint.reads)),
        ("appends", footprint.appends),
    ):
        for slot in slots:
            by_slot.setdefault(slot, set()).add(mode)
    for slot in range(len(model.layout.slots)) if step.only_when_quiescent else ():
        by_slot.setdefault(slot, set()).add("looks")
    return {slot: frozenset(modes) for slot, modes in by_slot.items()}


def independent(model: Model, commute: Commute | None = None) -> list[Pair]:
    """Return all pairs of independent steps. `commute` overrides the model's hint."""
    commute = commute or model.hints.commute
    accesses = [access_modes(model, step) for step in model.steps]
    pairs = []
    for i, first in enumerate(model.steps):
        for j in range(i):
            shared = accesses[i].keys() & accesses[j].keys()
            fed = {
                slot for slot in shared if feeds(model, slot, accesses[i][slot], accesses[j][slot])
            }
            looks = {slot for slot in shared if accesses[i][slot] == accesses[j][slot] == {"looks"}}
            if all(commute(slot, first, model.steps[j]) for slot in shared - fed - looks):
                pairs.append(Pair(i, j, bool(fed)))
    return pairs


def feeds(model: Model, slot: Slot, *modes: frozenset[str]) -> bool:
    """Return whether one step only dequeues from this FIFO slot and the other only appends."""
    return model.layout.slots[slot].append is extend and set(modes) == {
        frozenset({"takes"}),
        frozenset({"appends"}),
    }


def check_commute(model: Model, pairs: Iterable[Pair], states: Collection[State]) -> int:
    """Check the diamond property of each pair in each state, and return how many diamonds closed.

    Raises Dependent if two steps do not commute, disable each other, or enable each other except by
    feeding a channel.
    """
    listed, commuted = list(pairs), 0
    for state in states:
        after = [fire(model, step, state) for step in model.steps]
        for pair in listed:
            after_first, after_second = after[pair.first], after[pair.second]
            first, second = model.steps[pair.first], model.steps[pair.second]
            if isinstance(after_first, Disabled) and isinstance(after_second, Disabled):
                continue
            forward = (
                None if isinstance(after_first, Disabled) else fire(model, second, after_first)
            )
            backward = (
                None if isinstance(after_second, Disabled) else fire(model, first, after_second)
            )
            if forward is None or backward is None:
                if not pair.feeds and not isinstance(
                    backward if forward is None else forward, Disabled
                ):
                    raise Dependent(f"one of {first} and {second} enables the other")
                continue
            if isinstance(forward, Disabled) or isinstance(backward, Disabled):
                raise Dependent(f"one of {first} and {second} disables the other")
            if forward != backward:
                raise Dependent(f"{first} and {second} do not commute")
            commuted += 1
    return commuted


def check_permanent_guards(model: Model, max_states: int) -> set[str]:
    """Return the guards marked permanent in the first BFS states.

    Raises Dependent if a permanently disabled step fires later.
    """
    # By state, a bit for each step that was permanently disabled on some path to it.
    dead = dict.fromkeys(model.initial_states, 0)
    after: dict[State, list[State | Disabled]] = {}
    guards, frontier = set(), list(dead)
    for state in frontier:  # a worklist; a state is revisited whenever it gains a bit
        if state not in after:
            after[state] = [fire(model, step, state) for step in model.steps]
        for number, result in enumerate(after[state]):
            if isinstance(result, Disabled) and result.permanent:
                guards.add(result.guard)
                dead[state] |= 1 << number
            elif not isinstance(result, Disabled) and dead[state] >> number & 1:
                raise Dependent(f"{model.steps[number]} was permanently disabled, but fires")
        for result in after[state]:
            known = None if isinstance(result, Disabled) else dead.get(result)
            if (
                isinstance(result, Disabled)
                or (known is None and len(dead) >= max_states)
                or (known is not None and known | dead[state] == known)
            ):
                continue
            dead[result] = (known or 0) | dead[state]
            frontier.append(result)
    return guards
