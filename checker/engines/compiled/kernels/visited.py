"""Kernels of the visited set: a hash table from fingerprints to state ids (hash compaction).

The table is sharded by the top bits of the fingerprint, so that it can grow and spill to disk one
shard at a time. When a shard is full, a kernel returns its current row, and the caller resumes
there after growing the shard. Repeating part of a row is harmless.
"""

# mypy: disable-error-code="arg-type,assignment,call-arg,no-any-return,return-value,var-annotated"
# (Numba mixes Python and NumPy integers freely; mypy distinguishes them.)

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from .addresses import (
    atomic_load_u32,
    atomic_load_u64,
    atomic_min_u32,
    load_u32,
    load_u64,
    match_bucket,
    prefetch,
    store_u32,
    store_u64,
    swap_if_zero_u64,
    trailing_zeros,
)
from .arrays import I32, I64, U8, U16, U32, U64
from .jit import kernel

UNKNOWN = np.uint32(0xFFFFFFFF)
UNKNOWN_REACTION = 0xFFFF  # stands for this and all larger reaction ids
SHARDS = 16
SHARD_SHIFT = np.uint64(64 - 4)
PREFETCH_ROWS = 3


class ShardAddresses(NamedTuple):
    """The addresses of each shard's arrays. A bucket of eight keys fills one cache line."""

    keys: U64  # [shard] the first 64 bits of the fingerprints; 0 marks a free entry
    high_keys: U64  # [shard] the other half of 128-bit fingerprints
    ids: U64  # [shard] the state ids
    capacity: I64  # [shard] the number of entries, or 0 if the shard is on disk


@kernel
def home_bucket(fingerprint: np.uint64, capacity: int) -> int:
    """Return the first bucket to probe, by scaling the fingerprint's low 32 bits."""
    return np.int64(
        ((fingerprint & np.uint64(0xFFFFFFFF)) * np.uint64(capacity >> 3)) >> np.uint64(32)
    )


@kernel
def prefetch_bucket(shards: ShardAddresses, fingerprint: np.uint64) -> None:
    """Prefetch the keys and ids of a fingerprint's home bucket."""
    shard = np.int64(fingerprint >> SHARD_SHIFT)
    bucket = np.uint64(home_bucket(fingerprint, shards.capacity[shard]))
    prefetch(shards.keys[shard] + (bucket << np.uint64(6)))
    prefetch(shards.ids[shard] + (bucket << np.uint64(5)))


@kernel
def seek(
    shards: ShardAddresses, shard: int, x: np.uint64, y: np.uint64, width: int
) -> tuple[int, bool]:
    """Return (index, True) if the shard holds fingerprint (x, y), else (free index, False)."""
    keys, capacity = shards.keys[shard], shards.capacity[shard]
    bucket = home_bucket(x, capacity)
    while True:
        hits = match_bucket(keys + np.uint64(64 * bucket), x)
        while hits:
            index = 8 * bucket + trailing_zeros(hits)
            if width == 1 or load_u64(shards.high_keys[shard], index) == y:
                return index, True
            hits &= hits - np.uint64(1)
        hits = match_bucket(keys + np.uint64(64 * bucket), np.uint64(0))
        if hits:
            return 8 * bucket + trailing_zeros(hits), False
        bucket += 1
        if bucket == capacity >> 3:
            bucket = 0


@kernel
def store_key(
    shards: ShardAddresses, shard: int, index: int, x: np.uint64, y: np.uint64, width: int
) -> None:
    """Write fingerprint (x, y) to a free entry."""
    store_u64(shards.keys[shard], index, x)
    if width > 1:
        store_u64(shards.high_keys[shard], index, y)


@kernel
def stored_key(fingerprints: U64, j: int) -> tuple[np.uint64, np.uint64]:
    """Return both words of fingerprint j, with 0 replaced by 1 because it marks a free entry."""
    return max(fingerprints[j, 0], np.uint64(1)), max(
        fingerprints[j, fingerprints.shape[1] - 1], np.uint64(1)
    )


@kernel
def find(shards: ShardAddresses, fingerprints: U64, lo: int, hi: int, target: U32) -> None:
    """Write the state ids of the candidates [lo, hi) that are in a resident shard to `target`."""
    for j in range(lo, hi):
        shard = np.int64(fingerprints[j, 0] >> SHARD_SHIFT)
        if shards.capacity[shard] > 0:
            x, y = stored_key(fingerprints, j)
            index, is_present = seek(shards, shard, x, y, fingerprints.shape[1])
            if is_present:
                target[j] = load_u32(shards.ids[shard], index)


@kernel
def insert(
    shards: ShardAddresses,
    vacancies: I64,
    fingerprints: U64,
    start: U32,
    size: U16,
    row: int,
    rows: int,
    base: int,
    count: int,
    target: U32,
    new: U32,
    origin: U32,
) -> tuple[int, int]:
    """Insert the candidates of rows [row, rows), giving new states ids from `base + count` on.

    All shards must be in memory. `target` receives each candidate's state id; `new` and `origin`
    receive each new state's candidate and parent row. `vacancies` is each shard's free capacity.
    Returns the row at which a shard filled up (or `rows`) and the updated `count`.
    """
    width = fingerprints.shape[1]
    for r in range(row, rows):
        if r + PREFETCH_ROWS < rows:
            for j in range(
                start[r + PREFETCH_ROWS], start[r + PREFETCH_ROWS] + size[r + PREFETCH_ROWS]
            ):
                prefetch_bucket(shards, fingerprints[j, 0])
        for j in range(start[r], start[r] + size[r]):
            shard = np.int64(fingerprints[j, 0] >> SHARD_SHIFT)
            x, y = stored_key(fingerprints, j)
            index, is_present = seek(shards, shard, x, y, width)
            if is_present:
                target[j] = load_u32(shards.ids[shard], index)
                continue
            if vacancies[shard] == 0:
                return r, count
            vacancies[shard] -= 1
            store_key(shards, shard, index, x, y, width)
            store_u32(shards.ids[shard], index, np.uint32(base + count))
            target[j] = base + count
            new[count] = j
            origin[count] = r
            count += 1
    return rows, count


@kernel
def seek_or_insert(
    shards: ShardAddresses, shard: int, x: np.uint64, y: np.uint64, width: int
) -> tuple[int, bool]:
    """Find or insert a fingerprint with compare-and-swap; return (index, was already present).

    The entry's state id may not have been written yet.
    """
    keys, high_keys, capacity = shards.keys[shard], shards.high_keys[shard], shards.capacity[shard]
    bucket = home_bucket(x, capacity)
    while True:
        # Read the free entries first. If the swap below succeeds, the entry was free all along, so
        # this thread has seen every key inserted before it.
        free = match_bucket(keys + np.uint64(64 * bucket), np.uint64(0))
        hits = match_bucket(keys + np.uint64(64 * bucket), x)
        while hits:
            index = 8 * bucket + trailing_zeros(hits)
            if width == 1:
                return index, True
            z = atomic_load_u64(high_keys, index)
            while z == 0:  # another thread is about to write it
                z = atomic_load_u64(high_keys, index)
            if z == y:
                return index, True
            hits &= hits - np.uint64(1)
        if free:
            index = 8 * bucket + trailing_zeros(free)
            if swap_if_zero_u64(keys, index, x) == 0:
                if width > 1:
                    store_u64(high_keys, index, y)
                return index, False
        else:
            bucket += 1
            if bucket == capacity >> 3:
                bucket = 0


@kernel
def insert_concurrently(
    shards: ShardAddresses,
    selected: U8,
    vacancies: I64,
    fingerprints: U64,
    start: U32,
    size: U16,
    first_rank: I64,
    row: int,
    rows: int,
    base: int,
    target: U32,
    position: U32,
) -> int:
    """Insert the candidates of rows [row, rows) that belong to the `selected` resident shards.

    Other threads insert other rows meanwhile. `target` receives each candidate's state id. A new
    state gets the provisional id `base` + the candidate's rank in row order; first_rank[r] is that
    of row r's first candidate. Its table entry, recorded in `position`, keeps the least such id.
    `vacancies` is this thread's quota per shard.

    Returns the row at which to resume after growing a shard, or `rows`.
    """
    width = fingerprints.shape[1]
    for r in range(row, rows):
        if r + PREFETCH_ROWS < rows:
            for j in range(
                start[r + PREFETCH_ROWS], start[r + PREFETCH_ROWS] + size[r + PREFETCH_ROWS]
            ):
                if selected[np.int64(fingerprints[j, 0] >> SHARD_SHIFT)]:
                    prefetch_bucket(shards, fingerprints[j, 0])
        rank = base + first_rank[r] - np.int64(start[r])
        for j in range(start[r], start[r] + size[r]):
            shard = np.int64(fingerprints[j, 0] >> SHARD_SHIFT)
            if not selected[shard]:
                continue
            if vacancies[shard] == 0:
                return r
            x, y = stored_key(fingerprints, j)
            index, is_present = seek_or_insert(shards, shard, x, y, width)
            state_id = np.int64(atomic_load_u32(shards.ids[shard], index))
            if is_present and state_id < base:
                target[j] = state_id
                continue
            vacancies[shard] -= not is_present
            target[j], position[j] = rank + j, index
            if state_id > rank + j:
                atomic_min_u32(shards.ids[shard], index, np.uint32(rank + j))
    return rows


@kernel
def refresh_positions(
    shards: ShardAddresses,
    rehashed: U8,
    fingerprints: U64,
    start: U32,
    size: U16,
    row: int,
    rows: int,
    base: int,
    target: U32,
    position: U32,
) -> None:
    """Recompute the table positions of new states whose shard has grown since their insertion."""
    for r in range(row, rows):
        for j in range(start[r], start[r] + size[r]):
            shard = np.int64(fingerprints[j, 0] >> SHARD_SHIFT)
            if rehashed[shard] and target[j] >= base:
                x, y = stored_key(fingerprints, j)
                position[j] = seek(shards, shard, x, y, fingerprints.shape[1])[0]


@kernel
def resolve_duplicates(
    shards: ShardAddresses,
    selected: U8,
    fingerprints: U64,
    start: U32,
    size: U16,
    first_rank: I64,
    lo: int,
    hi: int,
    base: int,
    target: U32,
    position: U32,
) -> int:
    """Give all candidates of one new state the same, least provisional id.

    Covers the `selected` shards. Returns how many states the rows [lo, hi) discover first.
    """
    count = 0
    for r in range(lo, hi):
        rank = base + first_rank[r] - np.int64(start[r])
        for j in range(start[r], start[r] + size[r]):
            if target[j] >= base:
                shard = np.int64(fingerprints[j, 0] >> SHARD_SHIFT)
                if selected[shard]:
                    target[j] = load_u32(shards.ids[shard], np.int64(position[j]))
                    count += target[j] == rank + j
    return count


@kernel
def assign_ids(
    shards: ShardAddresses,
    fingerprints: U64,
    target: U32,
    position: U32,
    start: U32,
    size: U16,
    first_rank: I64,
    lo: int,
    hi: int,
    base: int,
    count: int,
    final_ids: U32,
    new: U32,
    origin: U32,
) -> None:
    """Assign ids from `base + count` on to the states that the rows [lo, hi) discover first.

    The ids are written to `final_ids`, by candidate rank, and to the resident shards.
    """
    for r in range(lo, hi):
        rank = first_rank[r] - np.int64(start[r])
        for j in range(start[r], start[r] + size[r]):
            if target[j] == base + rank + j:
                final_ids[rank + j] = base + count
                new[count] = j
                origin[count] = r
                shard = np.int64(fingerprints[j, 0] >> SHARD_SHIFT)
                if shards.capacity[shard] > 0:
                    store_u32(shards.ids[shard], np.int64(position[j]), np.uint32(base + count))
                count += 1


@kernel
def rehash_shard(
    before: ShardAddresses, after: ShardAddresses, shard: int, width: int, filled: U8
) -> None:
    """Copy a shard into a larger, empty table. `filled` has a zeroed counter per bucket."""
    capacity = after.capacity[shard]
    for i in range(before.capacity[shard]):
        x = load_u64(before.keys[shard], i)
        if x != 0:
            bucket = home_bucket(x, capacity)
            while filled[bucket] == 8:
                bucket += 1
                if bucket == capacity >> 3:
                    bucket = 0
            index = 8 * bucket + filled[bucket]
            filled[bucket] += 1
            store_u64(after.keys[shard], index, x)
            if width > 1:
                store_u64(after.high_keys[shard], index, load_u64(before.high_keys[shard], i))
            store_u32(after.ids[shard], index, load_u32(before.ids[shard], i))


@kernel
def write_edges(
    is_recorded: U8,
    target: U32,
    step: U16,
    reaction: I32,
    start: U32,
    size: U16,
    lo: int,
    hi: int,
    base: int,
    final_ids: U32,
    degree: U16,
    target_out: U32,
    reaction_out: U16,
) -> int:
    """Write the edges of the recorded steps from the rows [lo, hi), and return their number.

    `final_ids` translates provisional state ids; it is empty if there are none.
    """
    index, is_provisional = 0, final_ids.shape[0] > 0
    for r in range(lo, hi):
        before = index
        for j in range(start[r], start[r] + size[r]):
            if is_recorded[step[j]]:
                state_id = target[j]
                target_out[index] = (
                    final_ids[state_id - base] if is_provisional and state_id >= base else state_id
                )
                reaction_out[index] = min(reaction[j], UNKNOWN_REACTION)
                index += 1
        degree[r] = index - before
    return index


@kernel
def list_transitions(
    start: U32,
    size: U16,
    step: U16,
    is_recorded: U8,
    known_targets: U32,
    recorded_only: bool,
    first: int,
    row_out: I32,
    step_out: U16,
    target_out: U32,
) -> int:
    """Write the source, step and target of each candidate. Rows are numbered from `first`.

    `known_targets` is indexed by candidate. With `recorded_only`, it instead lists the targets of
    the recorded steps in order, and the return value is how many of them were consumed.
    """
    n, count = 0, 0
    for r in range(start.shape[0]):
        for j in range(start[r], start[r] + size[r]):
            row_out[n], step_out[n] = first + r, step[j]
            if not recorded_only:
                target_out[n] = known_targets[j]
            elif is_recorded[step[j]]:
                target_out[n] = known_targets[count]
                count += 1
            n += 1
    return count
