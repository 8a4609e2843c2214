"""Buffers for the successors of a batch of states, before the search knows which are new.

The buffers hold each candidate's step and fingerprint, but not its values. One thread expands each
range of rows. Kernels fill the buffers from cached results of the steps.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import DTypeLike, NDArray

from roamcheck.native.extension import MissLog

from .arrays import I64, U8, U32, Integers, Mask
from .store import Chunk, SpilledChunk

CACHE_LINE_WORDS = 16  # 64-bit words that a processor fetches together
INITIAL_CANDIDATES_PER_ROW = 8
MAX_MISSES = 1 << 12


class Candidates:
    """The candidates of one batch, in parallel arrays.

    Row r has size[r] candidates from index start[r] on, in step order. The arrays have room for
    `per_row` candidates per row, plus `per_range` per range.
    """

    def __init__(
        self,
        rows: int,
        capacity: int,
        width: int,
        per_row: int = INITIAL_CANDIDATES_PER_ROW,
        per_range: int = 0,
    ) -> None:
        """Allocate for `rows` states and `capacity` candidates. A fingerprint has `width` words."""
        self.rows = rows
        self.per_row = per_row
        self.per_range = per_range
        # By candidate:
        self.fingerprints = np.empty((capacity, width), np.uint64)
        self.step = np.empty(capacity, np.uint16)
        self.patch = np.empty(capacity, np.int32)  # the id of the step's memoized effect
        # The successor's place in its visited-set shard.
        self.position = np.empty(capacity, np.uint32)
        # `target` is each successor's state id. If `is_provisional`, the ids of new states must be
        # translated through `final_ids`.
        self.target = np.empty(capacity, np.uint32)
        self.final_ids = np.empty(capacity, np.uint32)
        self.is_provisional = False
        # By new state:
        self.new = np.empty(capacity, np.uint32)  # the candidate that discovered it
        self.origin = np.empty(capacity, np.uint32)  # the row of its parent
        # By row:
        self.start = np.empty(rows, np.uint32)
        self.size = np.zeros(rows, np.uint16)
        self.enabled_flags = np.zeros(rows, np.uint8)  # the OR of its enabled steps' flags
        # `pruned` maps a step to the rows in which a constraint cut it off. `outside` has the rows
        # and indices of the candidates whose successor violates the state constraint.
        self.pruned: dict[int, Integers] = {}
        self.outside: list[tuple[Integers, Integers]] = []
        # Whether each candidate changes the state, in the order of `by_row`. Usually this is None,
        # since the fingerprints show it. It is needed if normalisation may undo a change.
        self.has_effect: Mask | None = None

    @classmethod
    def small(cls, width: int) -> Candidates:
        """Return a first buffer, which `with_capacity` replaces when batches outgrow it."""
        return cls(rows=1 << 9, capacity=1 << 12, width=width)

    def with_capacity(self, rows: int, ranges: int, per_row: int, per_range: int) -> Candidates:
        """Return this buffer if it is large enough, otherwise a new, empty one."""
        # Never shrink, since later batches are likely to need as much.
        per_row = max(per_row, self.per_row)
        rows = max(rows, self.rows)
        needed = per_row * rows + ranges * per_range
        allocated = len(self.final_ids)
        if rows > self.rows or needed > allocated:
            return Candidates(
                rows=rows,
                capacity=max(needed, allocated),
                width=self.fingerprints.shape[1],
                per_row=per_row,
                per_range=per_range,
            )
        self.per_row = per_row
        self.per_range = per_range
        return self

    def range_offset(self, range_index: int, row: int) -> int:
        """Return the index of the first candidate of a range that begins with `row`."""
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
        _, indices = self.by_row(rows)
        return np.bincount(self.step[indices].astype(np.int64), minlength=steps)

    def by_row(self, rows: int) -> tuple[I64, I64]:
        """Return the parent and the buffer index of each successor of the first `rows` states."""
        size = self.size[:rows].astype(np.int64)
        # For each row, the number of unused buffer entries before its first candidate.
        gap = self.start[:rows].astype(np.int64) - (np.cumsum(size) - size)
        index = np.repeat(gap, size) + np.arange(size.sum())
        return np.repeat(np.arange(rows), size), index


def aligned_zeros(shape: tuple[int, ...], dtype: DTypeLike) -> NDArray[Any]:
    """Return a zeroed array on cache lines of its own, to avoid false sharing between threads."""
    size = int(np.prod(shape)) * np.dtype(dtype).itemsize
    line = 8 * CACHE_LINE_WORDS
    buffer = np.zeros(size + 2 * line, np.uint8)
    begin = -buffer.ctypes.data % line
    return buffer[begin : begin + size].view(dtype).reshape(shape)


class LookupCache:
    """One task's cache of recent lookups in the memo tables, and its log of failed lookups."""

    def __init__(self, keys: int) -> None:
        """Allocate a cache of `keys` lookups. A key of -1 marks an unused entry."""
        self.misses = np.zeros((MAX_MISSES, 3), np.int64)  # (row, step or check, key)
        self.seen = np.zeros(4 * MAX_MISSES, np.int64)  # lets the kernel skip repeated misses
        self.keys = aligned_zeros((keys,), np.int64)
        self.results = aligned_zeros((keys,), np.int64)
        self.keys.fill(-1)
        self._tables: object = None

    def bind(self, tables: object) -> None:
        """Clear the cached lookups if they came from another version of the memo tables."""
        if self._tables is not tables:
            self._tables = tables
            self.keys.fill(-1)

    def new_log(self) -> MissLog:
        """Return a `MissLog`, through which one kernel call records failed lookups in `misses`."""
        return MissLog(self.misses, self.seen)

    def take_misses(self, count: int) -> I64:
        """Return and reset the failed memo lookups, as (state index, step or predicate, key)."""
        self.seen.fill(0)
        return self.misses[:count].copy()


@dataclass(slots=True)
class ExpandedBatch:
    """A batch whose candidates are computed, but not yet looked up in the visited set."""

    batch: Chunk
    full: U8  # by row: whether partial-order reduction left out no step
    candidates: Candidates
    fired: I64  # [step] transition counts
    fired_by_range: I64  # [range, step]
    failed: tuple[int, int] | None  # the state and the step that raised
    children: list[Chunk | SpilledChunk]  # the frontier that receives the new states
    starts_level: bool
