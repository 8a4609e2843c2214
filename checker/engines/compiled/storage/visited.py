"""The set of states that a search has seen: a hash table from state hashes to state ids.

The table is split into shards, which can spill to disk. The search inserts the candidates of a
whole batch of states at once. New states must get consecutive ids in the order of the candidates.

If all shards are in memory, one thread simply inserts in that order. Otherwise the spilled shards
are loaded one at a time, which breaks the order. So a new state first gets a provisional id, from
the position of its earliest candidate. A last pass makes the ids consecutive.

The native code is in `native/kernels/visited.pxi`.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np

from roamcheck.native import extension as kernels

from .arrays import I64, Mask
from .candidates import Candidates
from .shard import Shard, shard_addresses


class VisitedSet:
    """A hash table sharded by fingerprint. `starmap` runs tasks on the worker threads."""

    def __init__(self, width: int, folder: Path | None, starmap: Callable[..., list[Any]]) -> None:
        self.shards = [Shard(width, folder) for _ in range(kernels.SHARDS)]
        self.starmap = starmap

    def insert(
        self, candidates: Candidates, rows: int, ranges: list[tuple[int, int]], base: int
    ) -> int:
        """Insert the successors of a batch's first `rows` states, and return how many are new.

        New states get consecutive ids from `base` on. `ranges` splits the batch among threads.
        Raises StoreError.
        """
        spilled = [index for index, shard in enumerate(self.shards) if shard.is_spilled]
        if spilled:
            return self._insert_with_spills(candidates, rows, ranges, base, spilled)
        return self._insert_resident(candidates, rows, base)

    @property
    def is_resident(self) -> bool:
        """Whether all shards are in memory."""
        return not any(shard.is_spilled for shard in self.shards)

    def _insert_resident(self, candidates: Candidates, rows: int, base: int) -> int:
        """Insert the successors of the first `rows` states, and return how many are new.

        New ids start at `base`. All shards must be in memory. Only one thread is used, since
        inserting concurrently takes more than twice the work.
        """
        candidates.is_provisional = False
        row = new_count = 0
        while row < rows:  # the kernel returns early when a shard is full
            vacancies = np.array([shard.vacancies for shard in self.shards])
            before = vacancies.copy()
            row, new_count = kernels.insert_candidates(
                shard_addresses(self.shards),
                vacancies,
                candidates.fingerprints,
                candidates.start,
                candidates.size,
                row,
                rows,
                base,
                new_count,
                candidates.target,
                candidates.new,
                candidates.origin,
            )
            self._count_and_grow(additions=before - vacancies, full=vacancies == 0)
        return new_count

    def _insert_with_spills(
        self,
        candidates: Candidates,
        rows: int,
        ranges: list[tuple[int, int]],
        base: int,
        spilled: list[int],
    ) -> int:
        """Insert concurrently into the resident shards, then into each spilled shard in turn.

        Returns how many successors of the first `rows` states are new. Each first gets a
        provisional id, from the rank of its earliest occurrence among all successors. A last pass
        makes the ids consecutive from `base` on. `ranges` has each task's rows, and `spilled` the
        indices of the shards on disk.
        """
        candidates.is_provisional = True
        size = candidates.size[:rows].astype(np.int64)
        first_rank = np.cumsum(size) - size  # by row: the successors of all earlier rows
        resident = [index for index in range(kernels.SHARDS) if index not in spilled]
        counts = self._insert_into(candidates, ranges, first_rank, base, shard_ids=resident)
        for index in spilled:
            shard = self.shards[index]
            before = shard.count
            shard.fetch()
            counts += self._insert_into(candidates, ranges, first_rank, base, shard_ids=[index])
            shard.spill(changed=shard.count > before)
        addresses = shard_addresses(self.shards)
        new_count = int(counts.sum())
        new_before_range = (np.cumsum(counts) - counts).tolist()
        self.starmap(
            kernels.assign_ids,
            [
                (
                    addresses,
                    candidates.fingerprints,
                    candidates.target,
                    candidates.position,
                    candidates.start,
                    candidates.size,
                    first_rank,
                    lo,
                    hi,
                    base,
                    count,
                    candidates.final_ids,
                    candidates.new,
                    candidates.origin,
                )
                for (lo, hi), count in zip(ranges, new_before_range, strict=True)
            ],
        )
        # The spilled shards still hold provisional ids. Correct them when they are next loaded.
        shard_of = candidates.fingerprints[candidates.new[:new_count], 0] >> kernels.SHARD_SHIFT
        for index in spilled:
            added = np.flatnonzero(shard_of == index)
            self.shards[index].defer_ids(
                candidates.position[candidates.new[added]], (base + added).astype(np.uint32)
            )
        return new_count

    def _insert_into(
        self,
        candidates: Candidates,
        ranges: list[tuple[int, int]],
        first_rank: I64,
        base: int,
        shard_ids: list[int],
    ) -> I64:
        """Insert the successors that hash to `shard_ids`; return the count of new ones per range.

        Provisional ids for the successors of state r start at `base + first_rank[r]`.
        """
        selected = np.zeros(kernels.SHARDS, np.uint8)
        selected[shard_ids] = 1
        rehashed = np.zeros(kernels.SHARDS, np.uint8)
        row = [lo for lo, _ in ranges]  # by task: the next row to insert
        while todo := [task for task, (_, hi) in enumerate(ranges) if row[task] < hi]:
            addresses = shard_addresses(self.shards)
            # The tasks split each shard's free entries equally, so they need no shared counter.
            share = [shard.vacancies // len(todo) for shard in self.shards]
            before = np.array([share] * len(todo))
            vacancies = before.copy()
            done = self.starmap(
                kernels.insert_concurrently,
                [
                    (
                        addresses,
                        selected,
                        vacancies[k],
                        candidates.fingerprints,
                        candidates.start,
                        candidates.size,
                        first_rank,
                        row[task],
                        ranges[task][1],
                        base,
                        candidates.target,
                        candidates.position,
                    )
                    for k, task in enumerate(todo)
                ],
            )
            for task, reached in zip(todo, done, strict=True):
                row[task] = reached
            grown = self._count_and_grow(
                additions=(before - vacancies).sum(axis=0),
                full=selected.astype(bool) & (vacancies == 0).any(axis=0),
            )
            rehashed[grown] = 1
        addresses = shard_addresses(self.shards)
        # Growing a shard moves its entries, so the positions noted for them are stale.
        if rehashed.any():
            self.starmap(
                kernels.refresh_positions,
                [
                    (
                        addresses,
                        rehashed,
                        candidates.fingerprints,
                        candidates.start,
                        candidates.size,
                        lo,
                        hi,
                        base,
                        candidates.target,
                        candidates.position,
                    )
                    for lo, hi in ranges
                ],
            )
        # A state that occurs several times in the batch counts as new only at its first occurrence.
        return np.array(
            self.starmap(
                kernels.resolve_duplicates,
                [
                    (
                        addresses,
                        selected,
                        candidates.fingerprints,
                        candidates.start,
                        candidates.size,
                        first_rank,
                        lo,
                        hi,
                        base,
                        candidates.target,
                        candidates.position,
                    )
                    for lo, hi in ranges
                ],
            )
        )

    def _count_and_grow(self, additions: I64, full: Mask) -> list[int]:
        """Update the shards' counts, grow the `full` ones, and return the indices that grew.

        Shards fill at the same rate, so nearly full shards are grown too, in parallel.
        """
        growing = []
        for index, (shard, added) in enumerate(zip(self.shards, additions.tolist(), strict=True)):
            shard.count += added
            # Nearly full: it has room for at most 1/32 (about 3%) more entries.
            is_nearly_full = not shard.is_spilled and 32 * shard.vacancies <= shard.count
            if full[index] or (is_nearly_full and full.any()):
                growing.append(index)
        self.starmap(Shard.grow, [(self.shards[index],) for index in growing])
        return growing
