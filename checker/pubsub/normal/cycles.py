"""Recognize a cycle that returns to its first state only up to the size of its numbers.

Two nodes may answer each other for ever, each time with the next sequence number. No state repeats,
so this is no lasso in the usual sense. But if the normal form repeats, and the cycle's own handler
calls meet its premise, then the same steps can be taken again and again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from roamcheck.checker.core.search.normal_form import NormalForm
from roamcheck.model.interface import State, Step, fire
from roamcheck.model.pubsub.build import build
from roamcheck.model.pubsub.world import World

from .calls import RecordingWorld
from .form import Marks, NumberRules, Reduction
from .premises import Premises

NUMBERS = (Reduction.RANKS, Reduction.FRAMES)


def with_least_numbers(world: World, state: State) -> State:
    numbers = NumberRules(world, NUMBERS, Marks())
    return NormalForm(rules=[*numbers.rules()], marks=numbers.marks).of(state)


def can_repeat(
    new_world: Callable[[], World], steps: Sequence[Step], first: State, last: State
) -> bool:
    """Return whether `steps`, which lead from `first` to `last`, can be taken for ever."""
    world = RecordingWorld(new_world())
    # What holds for the least gaps holds for all, but not the reverse.
    least = with_least_numbers(world, first)
    if least != with_least_numbers(world, last):
        return False
    model = build(world, properties=())
    world.calls.clear()  # those of the initial state
    world.reactions.clear()
    recorded = {(step.action, step.arguments): step for step in model.steps}
    state = least
    for step in steps:
        after = fire(model, recorded[step.action, step.arguments], state)
        if not isinstance(after, tuple):
            return False
        state = after
    if with_least_numbers(world, state) != least:
        return False
    return not any(Premises(world, new_world()).failures(NUMBERS if world.framed else NUMBERS[:1]))
