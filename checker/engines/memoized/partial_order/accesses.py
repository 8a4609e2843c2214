"""Work out which slots a step accesses in a given state, and how.

Partial-order reduction uses this to tell which steps conflict. A set of accesses is a bit mask.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from roamcheck.checker.engines.memoized.memo_tables import Row, projection
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Predicate,
    Slot,
    Step,
    Value,
    extend,
)

# TAKE dequeues from a FIFO channel, and APPEND adds to its other end. Neither reads the rest of the
# channel. WAIT is the access of a step that finds its input channel empty.
READ, WRITE, TAKE, APPEND, WAIT = MODES = range(5)
# The modes with which each mode conflicts. Two accesses to one slot conflict if their order
# matters. WAIT is never listed as a conflict: a waiting step is disabled, so there is nothing to
# reorder.
CONFLICTS = {
    READ: (WRITE, TAKE, APPEND),
    WRITE: (READ, WRITE, TAKE, APPEND),
    TAKE: (READ, WRITE, TAKE),
    APPEND: (READ, WRITE, APPEND),
    WAIT: (WRITE, APPEND),
}


def access(mode: int, slots: Iterable[Slot]) -> int:
    """Return the mask for accessing `slots` in one mode."""
    return sum(1 << slot * len(MODES) + mode for slot in set(slots))


def set_bits(mask: int) -> Iterator[int]:
    """Yield the positions of the bits that are set, in ascending order."""
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest


class Accesses(NamedTuple):
    """The accesses of a step that are known before its handler runs."""

    inputs: int
    # Each slot that the step may change, with the access to record if it does.
    outputs: tuple[tuple[Slot, int], ...] = ()


class AccessTable:
    """A cache of the slot accesses that one step makes before its handler runs.

    They depend only on the slots that the step tests first, at most three: the step's budget, its
    input channel, and the slot that `selector` reads. `selector` computes which slots the step may
    use. A `row` is a state, given as indices into `values`.
    """

    def __init__(self, model: Model, step: Step, values: Sequence[Value]) -> None:
        self.slots = model.layout.slots
        self.step = step
        self.values = values
        self.selector = model.hints.dynamic_footprints.get((step.action, step.arguments))
        # `cost` and `selector` each pair a slot with a function of its value.
        tested_slots = [test[0] for test in (step.cost, self.selector) if test is not None]
        if step.footprint.takes is not None:
            tested_slots.append(step.footprint.takes)
        self.project = projection(tuple(tested_slots))
        self.cache: dict[Hashable, Accesses] = {}  # by the value ids of the tested slots

    def look_up(self, row: Row) -> Accesses:
        if (accesses := self.cache.get(key := self.project(row))) is None:
            accesses = self.cache[key] = self.compute(row)
        return accesses

    def compute(self, row: Row) -> Accesses:
        """Return the accesses that the step makes in `row` before its handler runs.

        The step tests its budget, its selector and its input channel, in that order, and stops if
        one disables it. If none does, the result's `outputs` also says how to count a change of
        each slot, such as WRITE or APPEND.
        """
        reads = set()
        footprint = self.step.footprint
        for test in (self.step.cost, self.selector):
            if test is not None:
                slot, evaluate = test
                reads.add(slot)
                if isinstance(result := evaluate(self.values[row[slot]]), Disabled):
                    return Accesses(access(READ, reads))
                if isinstance(result, Footprint):
                    footprint = result
        takes = set() if footprint.takes is None else {footprint.takes}
        # An empty channel disables the step.
        if any(not self.values[row[slot]] for slot in takes):
            return Accesses(access(READ, reads) | access(TAKE, takes) | access(WAIT, takes))
        appends = set(footprint.appends)
        # TAKE and APPEND commute only at opposite ends of a FIFO channel. Other uses are reads.
        reads |= {*footprint.reads, *(takes & appends)}
        # `extend` is the append function of a FIFO channel.
        reads |= {slot for slot in takes | appends if self.slots[slot].append is not extend}
        modes = dict.fromkeys(takes, TAKE) | dict.fromkeys(appends, APPEND)
        modes |= dict.fromkeys(reads, WRITE)
        outputs = tuple((slot, access(mode, [slot])) for slot, mode in modes.items())
        return Accesses(access(READ, reads) | access(TAKE, takes), outputs)


class Visibility:
    """Makes two steps conflict if both change something that one invariant or goal reads.

    Each predicate gets an auxiliary slot, which no state holds. Every such step is taken to write
    that slot. Writes conflict, so every order of those steps is explored.
    """

    def __init__(
        self, layout: Layout, values: list[Value], predicates: Sequence[Predicate]
    ) -> None:
        self.slots = layout.slots
        memos = PredicateMemos(values)
        self.memos = [memos[predicate] for predicate in predicates]
        # The predicates that may read further slots in states not yet seen.
        self.lazy = [memo for memo in self.memos if memo.unread]
        # (slot, old value id, new value id) -> a mask of the writes to auxiliary slots.
        self.changes = cache(self.find_changes)

    def learn_reads(self, row: Row) -> bool:
        """Return whether a predicate reads a slot in this state that it has not read before."""
        has_grown = False
        for memo in self.lazy:
            # `columns` lists the slots read so far, and evaluating the predicate extends it.
            known = len(memo.columns)
            # Ignore an exception here. The search reports it if it still evaluates this predicate.
            with suppress(Exception):
                memo.fails(row)
            has_grown |= len(memo.columns) > known
        if has_grown:
            self.changes.cache_clear()
        return has_grown

    def find_changes(self, slot: Slot, before: int, after: int) -> int:
        """Return the writes to auxiliary slots when `slot` goes from value id `before` to `after`.

        The auxiliary slots are numbered after the real slots. `classes` gives equal numbers to the
        values that a predicate cannot tell apart.
        """
        # Count every change of a FIFO channel as visible. Otherwise a step's accesses would depend
        # on the channel's contents, which it may never read, and the reduction would be unsound.
        is_fifo = self.slots[slot].append is extend
        observers = (
            auxiliary_slot
            for auxiliary_slot, memo in enumerate(self.memos, len(self.slots))
            for observed, classes in memo.columns
            if observed == slot and (is_fifo or classes[before] != classes[after])
        )
        return access(WRITE, observers)
