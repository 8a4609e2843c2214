"""Which changes of a slot an invariant or goal can observe.

Each predicate gets a pseudo slot, which a step writes if it changes anything that the predicate
reads. All such steps then conflict, so every order of them is explored.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cache

from roamcheck.checker.engines.memoized.memo_tables import Row
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.model.interface import Layout, Predicate, Slot, Value, extend

from .accesses import WRITE, access


class Visibility:
    def __init__(
        self, layout: Layout, values: list[Value], predicates: Sequence[Predicate]
    ) -> None:
        self.slots, memos = layout.slots, PredicateMemos(values)
        self.memos = [memos[predicate] for predicate in predicates]
        self.lazy = [memo for memo in self.memos if memo.unread]
        self.changes = cache(self.find_changes)

    def learn_reads(self, row: Row) -> bool:
        """Return whether a predicate reads a slot in this state that it has not read before."""
        has_grown = False
        for memo in self.lazy:
            known = len(memo.columns)
            # The search reports an exception, unless it no longer evaluates the predicate.
            with suppress(Exception):
                memo.fails(row)
            has_grown |= len(memo.columns) > known
        if has_grown:
            self.changes.cache_clear()
        return has_grown

    def find_changes(self, slot: Slot, before: int, after: int) -> int:
        """Return the writes to pseudo slots that a change between two value ids implies."""
        # A step need not read a FIFO channel to change it, so the result must not depend on it.
        is_fifo = self.slots[slot].append is extend
        observers = (
            pseudo_slot
            for pseudo_slot, memo in enumerate(self.memos, len(self.slots))
            for observed, classes in memo.columns
            if observed == slot and (is_fifo or classes[before] != classes[after])
        )
        return access(WRITE, observers)
