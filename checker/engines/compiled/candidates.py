"""Buffers for the successors of a batch, before they are looked up in the visited set."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from .kernels.arrays import I64, U8, U32, Integers
from .kernels.expand import aligned_zeros
from .storage.store import Chunk, SpilledChunk

INITIAL_CANDIDATES_PER_ROW = 8
MAX_MISSES = 1 << 12


class Candidates:
    """The candidates of a batch, with capacity for `per_row` per row plus `per_range` per range.

    Row r has size[r] candidates from index start[r] on, in step order.
    """

    def __init__(
        self,
        rows: int,
        capacity: int,
        width: int,
        per_row: int = INITIAL_CANDIDATES_PER_ROW,
        per_range: int = 0,
    ) -> None:
        self.rows, self.per_row, self.per_range = rows, per_row, per_range
        self.fingerprints, self.step, self.reaction = (
            np.empty((capacity, width), np.uint64),
            np.empty(capacity, np.uint16),
            np.empty(capacity, np.int32),
        )
        # `target` is each successor's state id. If `is_provisional`, the ids of new states must be
        # translated through `final_ids`.
        self.target, self.final_ids, self.position, self.new, self.origin = (
            np.empty(capacity, np.uint32) for _ in range(5)
        )
        self.is_provisional = False
        self.start, self.size = np.empty(rows, np.uint32), np.zeros(rows, np.uint16)
        self.enabled_flags = np.zeros(rows, np.uint8)  # the union of each row's step flags
        # The rows in which a guard pruned each step; the rows and indices of the candidates that
        # leave the state constraint.
        self.pruned: dict[int, Integers] = {}
        self.outside: list[tuple[Integers, Integers]] = []

    def with_capacity(self, rows: int, ranges: int, per_row: int, per_range: int) -> Candidates:
        """Return this buffer if it is large enough, otherwise a new, empty one."""
        per_row, rows, allocated = (
            max(per_row, self.per_row),
            max(rows, self.rows),
            len(self.final_ids),
        )
        if rows > self.rows or per_row * rows + ranges * per_range > allocated:
            return Candidates(
                rows,
                max(per_row * rows + ranges * per_range, allocated),
                self.fingerprints.shape[1],
                per_row,
                per_range,
            )
        self.per_row, self.per_range = per_row, per_range
        return self

    def range_offset(self, range_index: int, row: int) -> int:
        """Return where in this buffer a task writes its successors; `row` is its first parent
        state.
        """
        return self.per_row * row + self.per_range * range_index

    def truncate(self, row: int, step: int) -> None:
        """Drop all successors after the one that `step` produces from the batch's state `row`."""
        self.size[row + 1 :] = 0
        index = int(self.start[row])
        self.size[row] = np.count_nonzero(self.step[index : index + int(self.size[row])] <= step)

    @property
    def id_translation(self) -> U32:
        """The table that gives new states their final ids; empty if `target` already has them."""
        return self.final_ids if self.is_provisional else self.final_ids[:0]

    def count_by_step(self, rows: int, steps: int) -> I64:
        """Return how many successors each step produced from the batch's first `rows` states."""
        return np.bincount(self.step[self.by_row(rows)[1]].astype(np.int64), minlength=steps)

    def by_row(self, rows: int) -> tuple[I64, I64]:
        """Return the parent and the buffer index of each successor of the first `rows` states."""
        size = self.size[:rows].astype(np.int64)
        index = np.repeat(
            self.start[:rows].astype(np.int64) - np.cumsum(size) + size, size
        ) + np.arange(size.sum())
        return np.repeat(np.arange(rows), size), index


class LookupCache:
    """One task's most recent lookups, and the keys that it found missing from the tables."""

    def __init__(self, keys: int) -> None:
        self.misses, self.seen = (
            np.zeros((MAX_MISSES, 3), np.int64),
            np.zeros(4 * MAX_MISSES, np.int64),
        )
        self.keys, self.results = aligned_zeros((keys,), np.int64), aligned_zeros((keys,), np.int64)
        self.keys.fill(-1)
        self._tables: object = None

    def bind(self, tables: object) -> None:
        """Clear the cached lookups if `tables` is not the snapshot they came from."""
        if self._tables is not tables:
            self._tables = tables
            self.keys.fill(-1)

    def take_misses(self, count: int) -> I64:
        """Return and reset the failed memo lookups, as (state index, step or predicate, key)."""
        self.seen.fill(0)
        return self.misses[:count].copy()


@dataclass(slots=True)
class ExpandedBatch:
    """A batch whose candidates have been computed but not yet committed."""

    batch: Chunk
    full: U8  # [row] whether it was fully expanded
    candidates: Candidates
    fired: I64  # [step] transition counts
    fired_by_range: I64  # [range, step]
    failed: tuple[int, int] | None
    children: list[Chunk | SpilledChunk]  # the frontier that receives the new states
    starts_level: bool
