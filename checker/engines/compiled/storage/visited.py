"""The visited set, which maps fingerprints to state ids. See `kernels/visited.py`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np

from roamcheck.checker.engines.compiled.candidates import Candidates
from roamcheck.checker.engines.compiled.kernels import visited
from roamcheck.checker.engines.compiled.kernels.arrays import I64, Mask

from .shard import Shard, shard_addresses


class VisitedSet:
    """A hash table sharded by fingerprint. `starmap` runs tasks on the worker threads."""

    def __init__(self, width: int, folder: Path | None, starmap: Callable[..., list[Any]]) -> None:
        self.shards = [Shard(width, folder) for _ in range(visited.SHARDS)]
        self.starmap = starmap

    def insert(
        self, candidates: Candidates, rows: int, ranges: list[tuple[int, int]], base: int
    ) -> int:
        """Insert the successors of a batch's first `rows` states, and return how many are new.

        New states get consecutive ids from `base` on. `ranges` splits the batch among threads.
        Raises StoreError.
        """
        spilled = [index for index, shard in enumerate(self.shards) if shard.is_spilled]
        return (
            self._insert_with_spills(candidates, rows, ranges, base, spilled)
            if spilled
            else self._insert_resident(candidates, rows, base)
        )

    @property
    def is_resident(self) -> bool:
        """Whether all shards are in memory."""
        return not any(shard.is_spilled for shard in self.shards)

    def _insert_resident(self, candidates: Candidates, rows: int, base: int) -> int:
        """Insert on one thread, which is less than half the work of a concurrent insertion."""
        candidates.is_provisional, row, new_count = False, 0, 0
        while row < rows:
            vacancies = np.array([shard.vacancies for shard in self.shards])
            before = vacancies.copy()
            row, new_count = visited.insert(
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
            self.starmap(
                Shard.grow,
                [
                    (self.shards[index],)
                    for index in self._update_counts(before - vacancies, vacancies == 0)
                ],
            )
        return new_count

    def _insert_with_spills(
        self,
        candidates: Candidates,
        rows: int,
        ranges: list[tuple[int, int]],
        base: int,
        spilled: list[int],
    ) -> int:
        """Insert concurrently into the resident shards, then into each spilled shard in turn."""
        candidates.is_provisional, size = True, candidates.size[:rows].astype(np.int64)
        first_rank = np.cumsum(size) - size
        counts = self._insert_into(
            candidates,
            ranges,
            first_rank,
            base,
            [index for index in range(visited.SHARDS) if index not in spilled],
        )
        before = [shard.count for shard in self.shards]
        for index in spilled:
            self.shards[index].fetch()
            counts += self._insert_into(candidates, ranges, first_rank, base, [index])
            self.shards[index].spill(self.shards[index].count > before[index])
        addresses, new_count, after = (
            shard_addresses(self.shards),
            int(counts.sum()),
            np.cumsum(counts).tolist(),
        )
        self.starmap(
            visited.assign_ids,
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
                for (lo, hi), count in zip(ranges, [0, *after], strict=False)
            ],
        )
        shard_of = candidates.fingerprints[candidates.new[:new_count], 0] >> visited.SHARD_SHIFT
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
        selected, rehashed, row = (
            np.zeros(visited.SHARDS, np.uint8),
            np.zeros(visited.SHARDS, np.uint8),
            [lo for lo, _ in ranges],
        )
        selected[shard_ids] = 1
        while todo := [task for task, (_, hi) in enumerate(ranges) if row[task] < hi]:
            addresses, before = (
                shard_addresses(self.shards),
                np.array([[shard.vacancies // len(todo) for shard in self.shards]] * len(todo)),
            )
            vacancies = before.copy()
            done = self.starmap(
                visited.insert_concurrently,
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
            growing = self._update_counts(
                (before - vacancies).sum(axis=0),
                selected.astype(bool) & (vacancies == 0).any(axis=0),
            )
            self.starmap(Shard.grow, [(self.shards[index],) for index in growing])
            rehashed[growing] = 1
        addresses = shard_addresses(self.shards)
        if rehashed.any():
            self.starmap(
                visited.refresh_positions,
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
        return np.array(
            self.starmap(
                visited.resolve_duplicates,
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

    def _update_counts(self, additions: I64, full: Mask) -> list[int]:
        """Add to the shards' counts. If any is full, return the full and nearly full shards."""
        for shard, added in zip(self.shards, additions.tolist(), strict=True):
            shard.count += added
        return [
            index
            for index, shard in enumerate(self.shards)
            if full[index]
            or (full.any() and not shard.is_spilled and 32 * shard.vacancies <= shard.count)
        ]
