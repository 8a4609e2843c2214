"""What a partial order reduction knows of the steps beforehand: which may get into each other's
way, and what can bring a disabled one about.

In a state, a set T of steps is *stubborn* here if (1) with an enabled step it holds all that
conflict with it, (2) with a disabled one it holds all that could enable it, and (3) it holds every
step that serves some busy slot or could leave it idle.  A run from the state to a quiescent one, or
a fair one that never ends, must then take a step of T, and the first that it takes could as well
have come first.  So every quiescent state is reached, by runs of the same length, when the enabled
steps of T alone are explored.  That no step is put off for ever is seen to afterwards (`proviso`).

Each slot sees the same values one after the other, whichever of these runs is taken, and so does
each predicate that looks at one slot.  A predicate on several slots that can be mended makes the
steps that touch different ones of them conflict.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from roamcheck.checker.engines.compiled.kernels.expand import (
    CHANNEL_EMPTY,
    GUARD_FALSE,
    NO_FOOTPRINT,
    OTHER_REASON,
    REASON_COUNT,
    StubbornArrays,
)
from roamcheck.model.interface import Model, Predicate, PropertyKind, Slot, Step, Value, extend

Masks = NDArray[np.uint64]
Apart = Callable[[Slot, int, int], bool]  # what `Promises.unordered` says of two steps, by number


class Touch(NamedTuple):
    """How a step may touch slots, at any time."""

    takes: frozenset[Slot]
    writes: frozenset[Slot]
    appends: frozenset[Slot]
    selects: frozenset[Slot]  # of those that it writes: what it touches depends on it

    @property
    def changes(self) -> frozenset[Slot]:
        """All of them."""
        return self.takes | self.writes | self.appends


MOST_VARIANTS = 256


class Reduction:
    """The relations, in general and for each value of the slot that narrows what steps
    append to, once nothing can change that slot any more.
    """

    def __init__(self, model: Model) -> None:
        self.model = model
        steps, slots = range(len(model.steps)), range(len(model.layout.slots))
        self.touches = [touch(model, step) for step in model.steps]
        narrowing = {slot for slot, _ in model.hints.append_bounds.values()}
        self.slot = narrowing.pop() if len(narrowing) == 1 else -1
        changers = (
            mask(len(steps), (j for j in steps if self.slot in self.touches[j].changes))
            if self.slot >= 0
            else mask(len(steps), ())
        )
        self.apart: Apart = cache(  # it is asked for each value of the narrowing slot
            lambda slot, i, j: model.hints.commute(slot, model.steps[i], model.steps[j])
        )
        conflicts, enablers = relations(model, self.touches, self.apart)
        self.numbers = np.full(64, -1, np.int32)  # by value: the number of its relations
        self.arrays = StubbornArrays(
            conflicts[None],
            enablers[None],
            np.array(
                [
                    mask(
                        len(steps),
                        (j for j in steps if settles(model, model.steps[j], self.touches[j], slot)),
                    )
                    for slot in slots
                ]
            ),
            np.array(
                [
                    -1 if step.serves is None or step.serves in model.unfair_slots else step.serves
                    for step in model.steps
                ],
                np.int32,
            ),
            np.array([step.kind.is_node_step for step in model.steps], np.uint8),
            self.slot,
            changers,
            self.numbers,
        )

    def learn(self, number: int, value: Value) -> None:
        """Work the relations out for a value of the narrowing slot, which bears this
        number; beyond a few, the general ones serve.
        """
        if number >= len(self.numbers):
            self.numbers = np.concatenate([self.numbers, np.full(number + 1, -1, np.int32)])
        known = len(self.arrays.conflicts)
        self.numbers[number] = known if known < MOST_VARIANTS else 0
        self.arrays = self.arrays._replace(variant_by_value=self.numbers)
        if known < MOST_VARIANTS:
            narrow, promised = [*self.touches], self.model.hints.append_bounds
            for i, step in enumerate(self.model.steps):
                if (step.action, step.arguments) in promised:
                    sends = promised[step.action, step.arguments][1](value)
                    narrow[i] = narrow[i]._replace(appends=narrow[i].appends & sends)
            conflicts, enablers = relations(self.model, narrow, self.apart)
            self.arrays = self.arrays._replace(
                conflicts=np.concatenate([self.arrays.conflicts, conflicts[None]]),
                enablers=np.concatenate([self.arrays.enablers, enablers[None]]),
            )


def relations(model: Model, touches: list[Touch], apart: Apart) -> tuple[Masks, Masks]:
    """Which steps conflict, and which may enable which."""
    steps, changed, predicates = (
        range(len(model.steps)),
        [touched.changes for touched in touches],
        visible(model),
    )
    told = [
        {
            k: through
            for k, predicate in enumerate(predicates)
            if (through := seen(predicate, touched))
        }
        for touched in touches
    ]
    conflicts: list[list[int]] = [[] for _ in steps]
    for i in steps:
        for j in range(i):
            shared = changed[i] & changed[j]
            if order_is_told(told[i], told[j], shared) or not all(
                at_either_end(model, touches[i], touches[j], slot)
                or (apart(slot, i, j) and apart(slot, j, i))
                for slot in shared
            ):
                conflicts[i].append(j)
                conflicts[j].append(i)
    changers: dict[Slot, list[int]] = {}
    for i in steps:
        for slot in changed[i]:
            changers.setdefault(slot, []).append(i)

    def enablers(i: int, slots: Iterable[Slot]) -> Masks:
        """The steps that may enable step i by changing one of these slots."""
        others = (j for slot in slots for j in changers.get(slot, ()) if not apart(slot, i, j))
        return mask(len(steps), {*others} - {i})

    bring_about = np.zeros((len(steps), REASON_COUNT, words(len(steps))), np.uint64)
    for i in steps:
        step, touched = model.steps[i], touches[i]
        bring_about[i, NO_FOOTPRINT] = enablers(i, touched.selects)
        bring_about[i, GUARD_FALSE] = enablers(i, () if step.cost is None else step.cost[:1])
        fed = mask(len(steps), (j for slot in touched.takes for j in changers.get(slot, ())))
        bring_about[i, OTHER_REASON] = enablers(i, touched.writes) | fed
        bring_about[i, CHANNEL_EMPTY] = fed
    return np.array([mask(len(steps), others) for others in conflicts]), bring_about


def words(steps: int) -> int:
    """How many 64-bit words a mask has."""
    return -(-steps // 64)


def mask(steps: int, members: Iterable[int]) -> Masks:
    """A set of steps as bits."""
    bits = 0
    for member in members:
        bits |= 1 << member
    return np.array([bits >> 64 * w & (1 << 64) - 1 for w in range(words(steps))], np.uint64)


def touch(model: Model, step: Step) -> Touch:
    """What a step may ever touch."""
    takes = frozenset(() if step.footprint.takes is None else (step.footprint.takes,))
    writes = {*step.footprint.reads, *(() if step.cost is None else (step.cost[0],))}
    selects = model.hints.dynamic_footprints.get((step.action, step.arguments), ())[:1]
    return Touch(takes, frozenset(writes), frozenset(step.footprint.appends), frozenset(selects))


def order_is_told(
    one: dict[int, frozenset[Slot]], other: dict[int, frozenset[Slot]], shared: frozenset[Slot]
) -> bool:
    """A predicate may tell in which order two steps came that share some slots: by
    predicate, the slots through which they may change its answer.
    """
    through = [one[k] | other[k] for k in one.keys() & other.keys()]
    return any(len(slots) > 1 or slots <= shared for slots in through)


def at_either_end(model: Model, one: Touch, other: Touch, slot: Slot) -> bool:
    """Of a sequence, one step takes the first word, and the other adds behind the last."""
    return (
        slot not in one.writes | other.writes
        and (slot in one.takes) != (slot in other.takes)
        and model.layout.slots[slot].append is extend
    )


def visible(model: Model) -> list[Predicate]:
    """What can be breached and mended again, and depends on more
    than the words that are somewhere.
    """
    asked = [
        predicate
        for of in model.properties
        if of.kind is PropertyKind.EVERY_STATE and not of.violation_persists
        for predicate in of.predicates
    ]
    return [predicate for predicate in asked if not predicate.per_message]


def seen(predicate: Predicate, touched: Touch) -> frozenset[Slot]:
    """The slots through which the step may change the predicate's answer."""
    return (
        touched.takes | touched.writes | (touched.appends.difference(predicate.ignores_appends))
    ).intersection(predicate.reads)


def settles(model: Model, step: Step, touched: Touch, slot: Slot) -> bool:
    """The step serves the slot or may leave it idle: adding words to a channel does not."""
    adds = slot in touched.appends and model.layout.slots[slot].append is not extend
    return step.serves == slot or slot in touched.takes | touched.writes or adds
