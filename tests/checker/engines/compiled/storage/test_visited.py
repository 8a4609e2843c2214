"""The visited set assigns the same ids as a dict, also with spilled shards and collisions."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from typing import Any

import numpy as np
import pytest

from roamcheck.checker.engines.compiled.reconstruct import with_each_shard_loaded
from roamcheck.checker.engines.compiled.search import Candidates
from roamcheck.checker.engines.compiled.storage.shard import (
    INITIAL_SHARD_CAPACITY,
    MAX_LOAD_FACTOR,
    shard_addresses,
)
from roamcheck.checker.engines.compiled.storage.visited import VisitedSet
from roamcheck.native import extension as kernels
from support.tables import sample

LOW_32_BITS = np.uint64(0xFFFFFFFF)


def starmap(task: Any, arguments: Any) -> list[Any]:
    """Run the calls on two threads."""
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(lambda args: task(*args), arguments))


def batches(seed: int, width: int, clustered: bool) -> list[tuple[Any, Any]]:
    """Return batches of repeating fingerprints, each with the number of candidates per row."""
    rng = np.random.default_rng(seed)
    words = rng.integers(0, 1 << 64, (4 * INITIAL_SHARD_CAPACITY, width), np.uint64)
    # Make probes wrap around from the last bucket, and 128-bit keys share their first word.
    if clustered:
        words[:, 0] |= LOW_32_BITS - np.uint64(3)
        words[::2, 0] = np.arange(len(words[::2])) % 7 if width > 1 else words[::2, 0]
    out = []
    for _ in range(6):
        size = rng.integers(0, 9, 2048).astype(np.uint16)
        out.append((words[rng.integers(0, rng.integers(1, len(words)), size.sum())], size))
    return out


@pytest.mark.parametrize("width", [1, 2])
@pytest.mark.parametrize("clustered", [False, True])
@pytest.mark.parametrize("tasks", [1, 2])
@pytest.mark.parametrize(
    "spilled",
    sample([(), (0, 5), range(kernels.SHARDS)], rows=7),
    ids=["resident", "partly spilled", "spilled"],
)
def test_visited_set_numbers_new_states_in_order(
    width: int, clustered: bool, tasks: int, spilled: Any
) -> None:
    known: dict[bytes, int] = {}
    visited_set = VisitedSet(width, None, starmap)
    for fingerprints, size in batches(7 + tasks, width, clustered):
        rows, n = len(size), len(fingerprints)
        candidates = Candidates(rows, n, width)
        # rows need not be in the order of their candidates
        order = np.random.default_rng(n).permutation(rows)
        candidates.size[:] = size
        counts = size.astype(np.int64)
        candidates.start[order] = np.cumsum(counts[order]) - counts[order]
        candidates.fingerprints[
            np.repeat(candidates.start - np.cumsum(counts) + counts, counts) + np.arange(n)
        ] = fingerprints
        base, expected = len(known), []
        for key in map(bytes, fingerprints):
            expected.append(known.setdefault(key, len(known)))
        cuts = [rows * task // tasks for task in range(tasks + 1)]
        assert visited_set.insert(candidates, rows, list(pairwise(cuts)), base) == len(known) - base
        degree, out, patches = (
            np.empty(rows, np.uint16),
            np.empty(n, np.uint32),
            np.empty(n, np.uint16),
        )
        all_steps, step, patch = (
            np.ones(1, np.uint8),
            np.zeros(n, np.uint16),
            np.arange(70_000 - n, 70_000, dtype=np.int32),
        )
        assert (
            kernels.write_edges(
                all_steps,
                candidates.target,
                step,
                patch,
                candidates.start,
                candidates.size,
                0,
                rows,
                base,
                candidates.id_translation,
                degree,
                out,
                patches,
            )
            == n
        )
        assert out.tolist() == expected
        indices = np.concatenate(
            [np.arange(candidates.start[r], candidates.start[r] + size[r]) for r in range(rows)]
        )
        assert patches.tolist() == np.minimum(patch[indices], kernels.UNKNOWN_PATCH).tolist()
        fresh = len(known) - base
        assert [bytes(candidates.fingerprints[j]) for j in candidates.new[:fresh]] == list(known)[
            base:
        ]
        assert (candidates.start[candidates.origin[:fresh]] <= candidates.new[:fresh]).all()
        assert (
            candidates.new[:fresh]
            < candidates.start[candidates.origin[:fresh]]
            + candidates.size[candidates.origin[:fresh]]
        ).all()
        for p in spilled:
            if not visited_set.shards[p].is_spilled:
                visited_set.shards[p].spill()
    fingerprints, ids = (
        np.frombuffer(b"".join(known), np.uint64).reshape(-1, width),
        np.full(len(known), kernels.UNKNOWN_STATE, np.uint32),
    )
    for shards in with_each_shard_loaded(visited_set.shards):
        kernels.find_candidates(shard_addresses(shards), fingerprints, 0, len(fingerprints), ids)
    assert ids.tolist() == list(range(len(known)))


def test_visited_set_keeps_state_ids_when_it_grows_while_loading_a_shard_from_disk() -> None:
    limit = int(MAX_LOAD_FACTOR * INITIAL_SHARD_CAPACITY)
    # The spilled shard 0 must grow, at a time when shard 1 is nearly full.
    first, second = limit + 1, limit - 1
    fingerprints = np.random.default_rng(3).integers(0, 1 << 59, (first + second, 1), np.uint64)
    fingerprints[first:] |= np.uint64(1 << kernels.SHARD_SHIFT)
    visited_set, n = VisitedSet(1, None, starmap), len(fingerprints)
    visited_set.shards[0].spill()
    candidates = Candidates(n, n, 1)
    candidates.fingerprints[:], candidates.start[:], candidates.size[:] = (
        fingerprints,
        np.arange(n),
        1,
    )
    assert visited_set.insert(candidates, n, [(0, n)], 0) == n
    ids = np.full(n, kernels.UNKNOWN_STATE, np.uint32)
    for shards in with_each_shard_loaded(visited_set.shards):
        kernels.find_candidates(shard_addresses(shards), fingerprints, 0, n, ids)
    assert ids.tolist() == list(range(n))
