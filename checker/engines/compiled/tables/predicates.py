"""Evaluate a predicate on a whole array of states, calling it as rarely as possible.

A predicate reads only a few slots, so it is called once for each distinct combination of their
values, and the result is cached.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from threading import Lock

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import U8, Integers, Mask, StateVectors
from roamcheck.checker.engines.memoized.predicate_memo import (
    PredicateMemo,
    PredicateMemos,
    ValueClasses,
)
from roamcheck.model.interface import Predicate, Slot, Value

MAX_CODE_BITS = 31  # `group_rows` keeps codes this short, so that multiplying cannot overflow
CONVERSION_ROWS = 1 << 10  # the number of rows converted to Python lists at a time
MAX_TABLE_BITS = 22  # log2 of the largest size of one predicate's result table, in bytes
MAX_TOTAL_BITS = 26  # log2 of the approximate limit for all result tables together
BLOCK_ROWS = 1 << 16  # rows looked up at a time, which bounds the temporary arrays
UNEVALUATED = 255


class BatchFunction:
    """A function from the values of some slots to a small integer, memoized across batches."""

    def __init__(
        self,
        values: list[Value],
        reads: tuple[Slot, ...],
        function: Callable[[tuple[Value, ...]], int],
    ) -> None:
        """Wrap `function` of the values in the slots `reads`. `values` lists all values by id."""
        self.values = values
        self.reads = reads
        self.function = function
        self._by_value = np.empty(0, np.uint8)  # the results, if `reads` is one slot
        self._by_projection: dict[tuple[int, ...], int] = {}  # the results for several slots

    def __call__(self, rows: StateVectors, among: Mask) -> U8:
        """Return the function's result for each row in `among`, and 0 for the other rows."""
        if len(self.reads) == 1:
            return self._look_up_values(rows[:, self.reads[0]], among)
        results = np.zeros(len(rows), np.uint8)
        indices = np.flatnonzero(among)
        projected = rows.take(indices, 0)[:, [*self.reads]]
        # Evaluate only one row for each distinct combination of the values read.
        representatives, group = group_rows(projected, [*range(len(self.reads))])
        by_group = [self._look_up(tuple(ids)) for ids in rows_as_lists(projected, representatives)]
        results[indices] = np.array(by_group, np.uint8)[group]
        return results

    def _look_up_values(self, column: Integers, among: Mask) -> U8:
        """Apply a function of one slot to a column of value ids; 0 outside `among`."""
        if len(self._by_value) < len(self.values):
            # Grow to at least twice the size, so that growing is rare.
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


class BatchPredicates:
    """Evaluates predicates on arrays of states, and caches the results across batches.

    The values of a slot that a predicate cannot tell apart form an *equivalence class*. Results are
    looked up by class in a dense table. If an entry is missing, or the table would be too large,
    the `PredicateMemo` evaluates one state per combination of classes. `lock` is held while user
    code may run.
    """

    def __init__(self, memos: PredicateMemos, lock: Lock | None = None) -> None:
        self.memos = memos
        self._lock = lock or Lock()
        # For each `ValueClasses`, an array of the class number of each value id; -1 if unknown.
        self._numbers: dict[int, Integers] = {}  # keyed by the `id` of the `ValueClasses`
        # The results of each predicate, indexed by the concatenated bits of its class numbers.
        self._tables: dict[PredicateMemo, tuple[list[int], U8]] = {}  # (bits per slot, table)

    def failing(self, predicate: Predicate, rows: StateVectors, among: Mask | None = None) -> Mask:
        """Return which states violate the predicate. It is not evaluated outside `among`."""
        failing = np.ones(len(rows), bool) if among is None else among.copy()
        for lo in range(0, len(rows), BLOCK_ROWS):
            block = slice(lo, lo + BLOCK_ROWS)
            failing[block] = self._evaluate(predicate, rows[block], failing[block], first=False)
        return failing

    def first_failing(self, predicate: Predicate, rows: StateVectors) -> int | None:
        """Return the index of the first violating state. Later ones are not evaluated."""
        failing = self._evaluate(predicate, rows, np.ones(len(rows), bool), first=True)
        return int(failing.argmax()) if failing.any() else None

    def _evaluate(self, predicate: Predicate, rows: StateVectors, among: Mask, first: bool) -> Mask:
        """Return which states of `among` fail. With `first`, stop evaluating at the first one."""
        with self._lock:
            results = None
            while results is None:  # start again whenever the predicate reads a new slot
                results = self._look_up(self.memos[predicate], rows, among, first)
        failing: Mask = results == 1
        return failing

    def _look_up(
        self, memo: PredicateMemo, rows: StateVectors, among: Mask, first: bool
    ) -> U8 | None:
        """Return each state's result, or None if the predicate read a slot for the first time.

        A result is 1 if the predicate fails, and 0 if it holds or the state is not in `among`. With
        `first`, states after the first failing one may stay UNEVALUATED.
        """
        width = len(memo.columns)
        table, codes = self._encode(memo, rows)
        results: U8 = table.take(codes) * among
        missing = np.flatnonzero(results == UNEVALUATED)
        if first and (results == 1).any():
            missing = missing[missing < (results == 1).argmax()]
        if len(missing):
            _, first_of_each_code = np.unique(codes[missing], return_index=True)
            chosen = missing[np.sort(first_of_each_code)]  # in the order of the states
            for code, row in zip(codes[chosen].tolist(), rows_as_lists(rows, chosen), strict=True):
                fails = memo.fails(row)
                # `memo.columns` lists the slots read so far. If it grew, `codes` is out of date.
                if len(memo.columns) > width:
                    return None
                table[code] = fails
                if fails and first:
                    break
            results[missing] = table.take(codes[missing])
        return results

    def _encode(self, memo: PredicateMemo, rows: StateVectors) -> tuple[U8, Integers]:
        """Return a table of the predicate's results, and each state's index into it.

        Values that the predicate cannot tell apart share a class number. The index joins the bits
        of these numbers, one number per slot read. If a number needs another bit, the table starts
        again empty.
        """
        columns = [self._classify(classes, rows[:, slot]) for slot, classes in memo.columns]
        bits = [(len(classes.numbers) - 1).bit_length() for _, classes in memo.columns]
        # The more predicates have a table, the smaller each table must be.
        max_bits = min(MAX_TABLE_BITS, MAX_TOTAL_BITS - len(self._tables).bit_length())
        if sum(bits) > max_bits:  # use a temporary table of the combinations that occur
            groups, group = group_rows(np.stack(columns).T, [*range(len(columns))])
            return np.full(len(groups), UNEVALUATED, np.uint8), group
        if memo not in self._tables or self._tables[memo][0] != bits:
            self._tables[memo] = bits, np.full(1 << sum(bits), UNEVALUATED, np.uint8)
        codes = columns[0] if columns else np.zeros(len(rows), np.intp)
        for column, shift in zip(columns[1:], bits[1:], strict=True):
            codes <<= shift
            codes |= column
        return self._tables[memo][1], codes

    def _classify(self, classes: ValueClasses, value_ids: Integers) -> Integers:
        """Return the class number of each value."""
        # By value id: its class number, or -1 if it has not been looked up yet.
        known = self._numbers.get(id(classes), np.empty(0, np.int32))
        if len(known) < len(classes.interned):
            spare = np.full(len(classes.interned), -1, np.int32)
            known = self._numbers[id(classes)] = np.concatenate([known, spare])
        numbers = known.take(value_ids)
        if numbers.min(initial=0) < 0:
            new = np.flatnonzero(np.bincount(value_ids[numbers < 0]))
            known[new] = [classes[value_id] for value_id in new.tolist()]
            numbers = known.take(value_ids)
        return numbers


def group_rows(rows: Integers, slots: list[Slot]) -> tuple[Integers, Integers]:
    """Group rows by their values in `slots`; return each group's first row and each row's group."""
    # Combine each row's values into one number, like digits. If the numbers get too large, replace
    # them by their ranks.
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
