"""Speed up random runs by taking steps from caches, without calling the user's code.

A run on the user's own node objects has two caches. The `executor` stores the effect of each
handler call, and the `observer` stores the node states in which the properties passed. Soon nearly
every step is in both. The loop here takes such steps, and returns when it draws any other. It uses
the same random numbers as its caller would, so a seed gives the same run with or without it.
"""

from __future__ import annotations

from typing import Any

from roamcheck.checker.core.live.observer import Observer
from roamcheck.model.interface import State

from .weights import Weights, draw

Taken = list[tuple[int, State]]  # each step's index, and the state after it
UNKNOWN = object()
NO_REACTION = None, (), None


def take_known_steps(
    observer: Observer, taken: Taken, limit: int, weights: Weights
) -> tuple[list[int], int | None]:
    """Append random steps to `taken`, until it has `limit` steps or a step is not in the caches.

    The run continues from `observer.state`. Returns the steps that may be enabled in the state
    reached, and the step that was drawn there but not taken, if any.
    """
    executor = observer.executor
    candidates_in = executor.candidates
    random = executor.rng.random
    sources = executor.sources if observer.reads_only_nodes else {}
    numbers = observer.numbers
    groups = observer.groups
    state: Any = observer.state
    for _ in range(limit - len(taken)):
        candidates = candidates_in(state)
        if not candidates:
            return candidates, None
        if weights is None or len(candidates) == 1:  # saves a call
            index = candidates[int(random() * len(candidates))]
        else:
            index = draw(candidates, weights, random())
        if index not in sources:
            return candidates, index
        slot, channel, flags = sources[index]
        value = state[slot]
        node = value.node
        if node.reactions is None or not value.up or (flags and any(map(state.__getitem__, flags))):
            return candidates, index
        after = [*state]
        if channel is None:
            argument = node.sole_options.get(index, UNKNOWN)
        else:
            argument = state[channel][0]
            after[channel] = state[channel][1:]
        value, appends, _ = node.reactions.get((index, id(argument), value.links), NO_REACTION)
        # Leave an uncached step to the caller. A step that touches no channel may change nothing,
        # so the state may be quiescent. Leave that step to the caller too, if any property is about
        # quiescent states.
        if value is None or (channel is None and not appends and observer.quiescent):
            return candidates, index
        after[slot] = value
        for channel, append, messages in appends:
            after[channel] = append(after[channel], messages)
        state = tuple(after)
        if executor.is_bounded and not executor.is_within_bounds(state):
            return candidates, index
        numbers[slot] = value.node.number
        for group in groups[slot]:
            if group.key(numbers) not in group.passed and observer.suspects(state, group):
                numbers[slot] = node.number
                return candidates, index
        taken.append((index, state))
        observer.state = state
        executor.objects.hits += 1
    return candidates_in(state) if observer.awaits_rest else [], None
