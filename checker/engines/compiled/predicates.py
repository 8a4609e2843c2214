"""Evaluate a predicate on many states, once per distinct projection onto the slots it reads."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np

from roamcheck.model.interface import Predicate, Slot, Value

from .kernels.arrays import U8, Integers, Mask, StateVectors

MAX_CODE_BITS = 31  # so that one more multiplication cannot overflow
CONVERSION_ROWS = 1 << 10  # converted to Python lists at a time
UNEVALUATED = 255


class ReadTracker:
    """A view of a state that records which slots are read."""

    def __init__(self, values: list[Value], row: list[int]) -> None:
        self.values, self.row = values, row
        self.read_slots: set[Slot] = set()

    def __getitem__(self, slot: Slot) -> Value:
        self.read_slots.add(slot)
        return self.values[self.row[slot]]


class BatchFunction:
    """A function from the values of some slots to a small integer, memoized across batches."""

    def __init__(
        self,
        values: list[Value],
        reads: tuple[Slot, ...],
        function: Callable[[tuple[Value, ...]], int],
    ) -> None:
        self.values, self.reads, self.function = values, reads, function
        self._by_value = np.empty(0, np.uint8)  # if it reads one slot
        self._by_projection: dict[tuple[int, ...], int] = {}  # otherwise

    def __call__(self, rows: StateVectors, among: Mask) -> U8:
        """Return the result for each row; 0 outside `among`, where it is not evaluated."""
        if len(self.reads) == 1:
            return self._look_up_values(rows[:, self.reads[0]], among)
        results, indices = np.zeros(len(rows), np.uint8), np.flatnonzero(among)
        projected = rows.take(indices, 0)[:, [*self.reads]]
        representatives, group = group_rows(projected, [*range(len(self.reads))])
        by_group = [self._look_up(tuple(ids)) for ids in rows_as_lists(projected, representatives)]
        results[indices] = np.array(by_group, np.uint8)[group]
        return results

    def _look_up_values(self, column: Integers, among: Mask) -> U8:
        if len(self._by_value) < len(self.values):
            spare = np.full(len(self.values), UNEVALUATED, np.uint8)
            self._by_value = np.concatenate([self._by_value, spare])
        results: U8 = self._by_value.take(column) * among
        if len(missing := np.flatnonzero(results == UNEVALUATED)):
            for value_id in np.unique(column[missing]).tolist():
                self._by_value[value_id] = self.function((self.values[value_id],))
            results[missing] = self._by_value[column[missing]]
        return results

    def _look_up(self, ids: tuple[int, ...]) -> int:
        if ids not in self._by_projection:
            self._by_projection[ids] = self.function(tuple(self.values[i] for i in ids))
        return self._by_projection[ids]


def is_violated(predicate: Predicate, values: tuple[Value, ...]) -> bool:
    return predicate.check(values) is not None


def failing_rows(
    values: list[Value], rows: StateVectors, predicate: Predicate, first: bool = False
) -> Integers:
    """Return the indices of the states that violate `predicate`. Each row indexes `values`.

    States that agree on the variables read so far share one evaluation; they are regrouped whenever
    the predicate reads another. With `first`, only the first failing group is returned.
    """
    slots = set[Slot]() if predicate.reads_lazily else set(predicate.reads)
    while True:
        representatives, group = group_rows(rows, sorted(slots))
        group_fails, order = np.zeros(len(representatives), bool), np.argsort(representatives)
        for k, row in zip(order.tolist(), rows_as_lists(rows, representatives[order]), strict=True):
            state = ReadTracker(values, row)
            arguments: Any = state
            if not predicate.reads_lazily:
                arguments = tuple([state[slot] for slot in predicate.reads])
            fails = predicate.check(arguments) is not None
            if not state.read_slots <= slots:
                slots |= state.read_slots
                break
            if fails:
                group_fails[k] = True
                if first:
                    return np.flatnonzero(group_fails[group])
        else:
            return np.flatnonzero(group_fails[group])


def group_rows(rows: StateVectors, slots: list[Slot]) -> tuple[Integers, Integers]:
    """Group rows by their values in `slots`; return each group's first row and each row's group."""
    code = np.zeros(len(rows), np.int64)
    for slot in slots:
        if code.max(initial=0) >> MAX_CODE_BITS:
            code = np.unique(code, return_inverse=True)[1]
        column = rows[:, slot].astype(np.int64)
        code = code * (column.max(initial=0) + 1) + column
    return np.unique(code, return_index=True, return_inverse=True)[1:]


def rows_as_lists(rows: StateVectors, indices: Integers) -> Iterator[list[int]]:
    """Yield the selected rows as Python lists, converting one block at a time."""
    for lo in range(0, len(indices), CONVERSION_ROWS):
        yield from rows[indices[lo : lo + CONVERSION_ROWS]].tolist()
