"""The inner loop of a live run: the steps that need none of the user's code.

Soon nearly every step has a known reaction, and leads to node states in which the properties have
passed before. This loop takes such steps from the tables of the executor and the observer, and
leaves all others to them. It draws the same random numbers, so a seed means the same either way.
"""

from __future__ import annotations

from typing import Any

from roamcheck.checker.core.live.observer import Observer
from roamcheck.model.interface import State

from .weights import Weights, draw

Taken = list[tuple[int, State]]  # each step and its target
UNKNOWN = object()
NO_REACTION = None, (), None


def take_known_steps(
    observer: Observer, taken: Taken, limit: int, weights: Weights
) -> tuple[list[int], int | None]:
    """Extend `taken` from the observer's state, until it has `limit` steps or one is not known.

    Returns the candidates in the state that is reached, and the one that has been drawn, if any.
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
        # A step that changes no channel may be idle, which matters to quiescence.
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
