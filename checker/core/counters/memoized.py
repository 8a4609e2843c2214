"""Search a model in Python until the queue gets long, and then switch to the compiled engine.

This is for models with counters, such as sequence numbers. Their searches are deep: reaching the
number 1000 takes thousands of breadth-first levels. The compiled engine is faster per state, but
each level costs it as much as dozens of states cost in Python. So it pays only on wide levels. A
small model never imports NumPy.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache, partial
from typing import Any

from roamcheck.checker.engines.handover import hand_over
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.memo_tables import Row, ValueCache
from roamcheck.checker.engines.normal_reference import NormalReferenceSearch
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.verdicts.verdict import StepFailed
from roamcheck.model.interface import Slot, State, Value

# The number of unexpanded states at which the compiled engine takes over. Far more states will
# follow, which repays the import of NumPy.
WIDE_QUEUE = 400


class NormalMemoizedSearch(MemoizedSearch, NormalReferenceSearch):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.slots: dict[int, Slot] = {}  # the slot of each value ID
        self.numbers = ValueCache(lambda v: self.renumbering.numbers(self.slots[v], self.values[v]))
        self.rewritings = cache(self.make_rewritings)

    def intern(self, slot: Slot, value: Value) -> int:
        value_id = super().intern(slot, value)
        self.slots[value_id] = slot
        return value_id

    def make_rewritings(self, numbers: frozenset[Any]) -> list[ValueCache[int]]:
        return [ValueCache(partial(self.rewritten, m)) for m in self.renumbering.forms(numbers)]

    def rewritten(self, mapping: Mapping[Any, Any], value_id: int) -> int:
        if all(mapping[number] == number for number in self.numbers[value_id]):
            return value_id
        slot = self.slots[value_id]
        return self.intern(slot, self.renumbering.renumbered(slot, self.values[value_id], mapping))

    def forms(self, row: Row, /) -> list[Row]:
        if row in self.ids:
            return [row]
        numbers = frozenset[Any]().union(*map(self.numbers.__getitem__, row))
        return [tuple(map(each.__getitem__, row)) for each in self.rewritings(numbers)]

    def encode(self, state: State) -> Row:
        (row,) = self.forms(super().encode(state))
        return row

    def successors(self, i: int) -> Iterator[tuple[int, Row | None]]:
        try:
            yield from self.transitions(self.states[i], quiescent=False)
        except MemoryError:
            raise
        except Exception as cause:
            index = self.current_step
            raise StepFailed(self.model.steps[index], index, *self.path(i), cause) from cause

    def expand_from(self, i: int, end: int) -> int:
        if len(self.states) - i >= WIDE_QUEUE and hand_over() is None:
            self.hands_over = True
            raise StopSearch
        self.expand(i)
        return i + 1
