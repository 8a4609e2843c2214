"""Translate an action's outcomes, which name their slots, for steps and for memo tables."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any

from roamcheck.model.effects import BranchingAction, BranchLimitExceeded, Effect, Effects
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    FootprintError,
    Slot,
    SlotItem,
    StepContext,
    Value,
)
from roamcheck.spec.identity import ExactTuple, identity

from .execution import Outcome
from .layout import NodeLayout, SlotName

OUTCOME_CACHE_SIZE = 100_000  # per action
EFFECT_CACHE_SIZE = 50_000  # per model
NO_DEFERRAL = "no receiver in this step returns LATER"
SlotValues = Mapping[SlotName, Any]  # the slots that a step reads
Act = Callable[[SlotValues, Any], Iterable[Outcome | Disabled]]
Outcomes = tuple[Outcome | Disabled, ...]
EffectCache = dict[Hashable, Effects]


class NodeAction(BranchingAction):
    """An action of a system of nodes, implemented by `act`.

    With a `cache`, one engine can take over from another without running the action again.
    """

    def __init__(
        self,
        layout: NodeLayout,
        name: str,
        act: Act,
        footprint: Footprint,
        limit: int,
        keys: tuple[Hashable, Hashable],
        cache: EffectCache | None,
    ) -> None:
        self.layout, self.name, self.act, self.footprint = layout, name, act, footprint
        self.limit, (self.key, self.narrowed_key), self.cache = limit, keys, cache

        def outcomes(inputs: tuple[Any, ...]) -> Outcomes:
            return self.run(inputs[0], inputs[1], inputs[2:])

        # Takes an ExactTuple (slots read, message, *their values). The action's steps share it.
        self.outcomes = lru_cache(OUTCOME_CACHE_SIZE)(outcomes) if limit > 1 else outcomes

    def run(self, reads: Iterable[Slot], message: object, values: Iterable[Value]) -> Outcomes:
        names, wrap, slots = self.layout.names, self.layout.wrap_node, {}
        for slot, value in zip(reads, values, strict=True):
            slots[names[slot]] = wrap(names[slot], value)
        return tuple(self.act(slots, message)) or (Disabled(NO_DEFERRAL),)

    def outcomes_in(self, context: StepContext) -> Outcomes:
        return self.outcomes(ExactTuple((tuple(context), context.head, *context.values())))

    def apply(self, choice: int, context: StepContext) -> Disabled | None:
        layout, outcomes = self.layout, self.outcomes_in(context)
        if len(outcomes) > self.limit:
            raise BranchLimitExceeded(len(outcomes), self.name)
        outcome = outcomes[choice if choice < len(outcomes) else 0]
        if isinstance(outcome, Disabled):
            return outcome
        if choice >= len(outcomes):
            return Disabled(f"the action has at least {choice + 1} alternative outcomes")
        if outcome.error is not None:
            raise outcome.error.with_traceback(None)
        for slot in context:
            context[slot] = layout.unwrap_node(outcome.values[layout.names[slot]])
        for name, messages in outcome.appended.items():
            context.send(layout.slot[name], *messages)
        context.events = outcome.events
        return None

    def effects(
        self, footprint: Footprint, message: SlotItem | None, values: Sequence[Value]
    ) -> Effects:
        cache, reads = self.cache, footprint.reads
        if cache is not None:
            owner = self.key if reads == self.footprint.reads else self.narrowed_key
            key = owner, reads, identity(message), *map(identity, observed(footprint, values))
            if (known := cache.get(key)) is not None:
                return known
        effects = [
            outcome if isinstance(outcome, Disabled) else self.effect(outcome, footprint, values)
            for outcome in self.run(reads, message, values)
        ]
        if cache is not None and len(cache) < EFFECT_CACHE_SIZE:  # a new search needs the oldest
            cache[key] = effects
        return effects

    def effect(
        self, outcome: Outcome, footprint: Footprint, values: Sequence[Value]
    ) -> Effect | Exception:
        """Return what an outcome changes, or the exception that its step raises."""
        if outcome.error is not None:
            return outcome.error
        layout, writes, sends, is_declared = self.layout, [], [], True
        for slot, old in zip(footprint.reads, values, strict=True):
            new = layout.unwrap_node(outcome.values[layout.names[slot]])
            if new is not old or slot == footprint.takes:
                writes.append((slot, new))
                is_declared &= slot not in footprint.emptiness_only
        for name, messages in outcome.appended.items():
            slot = layout.slot.get(name, -1)
            sends.append((slot, tuple(messages)))
            is_declared &= slot in footprint.appends
        if not is_declared:
            return FootprintError(f"{self.name} touches a slot that it does not declare")
        return Effect(writes, sends)


def observed(footprint: Footprint, values: Sequence[Value]) -> Sequence[Value]:
    """Return as much of the values of `footprint.reads` as the step depends on."""
    if not footprint.emptiness_only:
        return values
    pairs = zip(footprint.reads, values, strict=True)
    return [bool(value) if slot in footprint.emptiness_only else value for slot, value in pairs]
