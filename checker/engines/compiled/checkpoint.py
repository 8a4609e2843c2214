"""Save the progress of a breadth-first search, so that it can resume after a crash or an interrupt.

A checkpoint does not store the states themselves. Its append-only logs hold each state's parent and
incoming step, and the edges that may lie on a cycle. A manifest, which is replaced atomically after
each level of the search, says how much of each log is valid. To resume, each state is rebuilt by
firing its step in its parent, and a combined hash of all states is verified.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from time import monotonic
from typing import Any, Protocol

import numpy as np

from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.support import formats

from .expand import BatchExpander
from .reconstruct import (
    ReconstructionError,
    chunk_from_rows,
    initial_rows,
    rebuild,
    rebuild_children,
)
from .storage.arrays import Integers
from .storage.manifest import CheckpointError, Manifest
from .storage.store import Chunk, SpilledChunk, StoreError, as_store_error, open_log_file

SYNC_INTERVAL = 1.0  # minimum seconds between two fsync calls


class Observations(Protocol):
    """Facts that a search collects for its warnings. A checkpoint saves and restores them."""

    def collect(self) -> Sequence[Sequence[str]]: ...

    def merge(self, observations: Iterable[Sequence[str]]) -> None: ...


class Checkpoint(Manifest):
    """A folder with the logs and the manifest of a compiled search."""

    format_name = formats.CHECKPOINT

    def __init__(
        self,
        folder: Path,
        about: Mapping[str, Any],
        resume: bool = False,
        observations: Observations | None = None,
    ) -> None:
        """Prepare to use the checkpoint in `folder`.

        `about` holds the inputs of the search, which a stored checkpoint must match. `resume` says
        that the user asked to continue a stored search. `observations` is what the handlers have
        recorded for warnings, and is saved and restored with the states.
        """
        super().__init__(folder, about, resume)
        self.observations = observations
        self._synced = 0.0  # the monotonic time of the last fsync

    # ---- resuming --------------------------------------------------------------------------------

    def open(self, search: BatchExpander, observe: Callable[[Progress], None] | None) -> bool:
        """Attach the log files, and return whether saved progress was restored.

        Raises CheckpointError.
        """
        manifest = self.begin()
        try:
            for name, log in search.logs.items():
                log.file = open_log_file(self.folder / f"{name}.bin", new=manifest is None)
        except StoreError as error:
            raise CheckpointError(f"{error}; start again in another folder") from None
        if manifest is not None:
            self._restore(search, manifest, observe)
            if self.observations is not None:
                # If the manifest has no "observations", fall back on its texts of warnings.
                warnings = [("warning", "", text) for text in manifest.get("warnings", ())]
                self.observations.merge(manifest.get("observations", warnings))
        return manifest is not None

    def _restore(
        self,
        search: BatchExpander,
        manifest: dict[str, Any],
        observe: Callable[[Progress], None] | None,
    ) -> None:
        """Load the saved search into `search` and verify it. Raises CheckpointError."""
        for name, log in search.logs.items():
            length, checksum = manifest["logs"][name]
            try:
                is_intact = log.restore(length, checksum)
            except StoreError:
                is_intact = False
            if not is_intact:
                raise CheckpointError(
                    f"{self.folder / f'{name}.bin'}: damaged; start again in another folder"
                )
        search.initial = manifest["initial"]
        search.levels = manifest["levels"]
        # Each edge holds an index into the memo tables. Those tables are not saved, so the indices
        # are now meaningless.
        search.has_edge_patches = False
        # The edges of the states that partial-order reduction later expanded in full.
        search.reexpanded = [
            (np.array(source, np.int64), np.array(target, np.int64))
            for source, target in manifest["besides"]
        ]
        try:
            restore_states(search, manifest["states"], observe)
        except ReconstructionError:
            search.digest = -1  # matches no stored digest
        # The digest is the XOR of all states' fingerprints.
        if search.digest != int(manifest["digest"], 16):
            raise CheckpointError(
                f"{self.folder}: the stored steps no longer reach the same states, so the model"
                " has changed or the checkpoint is damaged; start again in another folder"
            )
        search.quiescent = manifest["quiescent"]
        search.fired = np.array(manifest["fired"], np.int64)
        # These counters exist only if the search must find the quiescent states itself.
        if search.quiescence is not None:
            search.quiescence.states, search.quiescence.violations = manifest["at rest"]
            search.quiescence.expanded, search.quiescence.bounded = manifest["extent"]
        # A property that is already violated is not checked again.
        for prop, (state, check) in manifest["found"]:
            search.violations[prop] = (state, check)
            search.active[prop] = 0

    # ---- saving ----------------------------------------------------------------------------------

    def save(self, search: BatchExpander) -> None:
        """Flush the logs and write the manifest, between two BFS levels. Raises StoreError."""
        now = monotonic()
        # An fsync is slow, so levels that end in quick succession skip it.
        should_sync = now - self._synced > SYNC_INTERVAL
        if should_sync:
            self._synced = now
        for log in search.logs.values():
            log.flush()
            if should_sync and log.file is not None:
                with as_store_error(str(self.folder)):
                    os.fsync(log.file.fileno())
        quiescence = search.quiescence
        body = {
            "states": search.states,
            "quiescent": search.quiescent,
            "levels": search.levels,
            "initial": search.initial,
            "fired": search.fired.tolist(),
            "found": sorted(search.violations.items()),
            "extent": None if quiescence is None else [quiescence.expanded, quiescence.bounded],
            "at rest": None if quiescence is None else [quiescence.states, quiescence.violations],
            "besides": [(source.tolist(), target.tolist()) for source, target in search.reexpanded],
            "logs": {name: (len(log), log.checksum) for name, log in search.logs.items()},
            "digest": f"{search.digest:016x}",
        }
        if self.observations is not None:  # collecting also verifies that the handlers were pure
            body["observations"] = self.observations.collect()
        self.write(body, durable=should_sync)


def restore_states(
    search: BatchExpander, states: int, observe: Callable[[Progress], None] | None
) -> None:
    """Rebuild the visited set and the frontier from the logs. Raises ReconstructionError.

    `states` is the number of saved states. Each level is rebuilt from the one before, by firing
    each state's recorded step in its parent.
    """
    first = chunk_from_rows(search, initial_rows(search))
    mark_visited(search, first)
    level: list[Chunk | SpilledChunk] = [first]
    for depth, (lo, hi) in enumerate(pairwise([*search.levels[1:], states]), 1):
        before = level
        search.frontier = []
        # The parents of this level may be older than the previous level, and must then be rebuilt
        # first. That happens if partial-order reduction expanded old states again to break a cycle.
        if lo < hi and int(search.parent.read(lo, lo + 1)[0]) < search.levels[depth - 1]:
            parent_ids = np.unique(search.parent.read(lo, hi))
            restore_children(search, rebuild(search, parent_ids), parent_ids, lo, hi)
        else:
            while before:
                parents = before.pop(0).fetch()
                parents_end = parents.first + len(parents)
                parent_ids = np.arange(parents.first, parents_end, dtype=np.uint32)
                # A level is sorted by parent, so the children of this chunk come next.
                end = lo + int(np.searchsorted(search.parent.read(lo, hi), parents_end))
                restore_children(search, parents, parent_ids, lo, end)
                lo = end
                if observe is not None:
                    frontier = states - search.levels[-1]
                    observe(search.progress(frontier, depth, monotonic()))
        # The log is damaged if some states of this level have no parent in the previous one.
        if lo < hi and not before and search.states < hi:
            raise ReconstructionError
        level = search.frontier
    search.frontier = level


def restore_children(
    search: BatchExpander, parents: Chunk, parent_ids: Integers, lo: int, hi: int
) -> None:
    """Rebuild the states [lo, hi) from `parents`, and add them to the frontier.

    `parent_ids` has the sorted state id of each row of `parents`.
    """
    for start in range(lo, hi, search.memory.batch):
        end = min(start + search.memory.batch, hi)
        states = rebuild_children(
            search,
            parents,
            origin=np.searchsorted(parent_ids, search.parent.read(start, end)),
            steps=search.arrival.read(start, end),
        )
        states.first = start
        mark_visited(search, states)
        search.frontier.append(states)
        search.memory.enforce_limit(search)


def mark_visited(search: BatchExpander, states: Chunk) -> None:
    """Insert states into the visited set. Raises ReconstructionError on a duplicate."""
    n = len(states)
    # The visited set inserts only successors, so pass each state as the only successor of a dummy
    # parent.
    candidates = search.reserve_candidates(n, ranges=1, per_row=1)
    candidates.fingerprints[:n] = states.fingerprints
    candidates.start[:n] = np.arange(n)
    candidates.size[:n] = 1
    if search.visited.insert(candidates, n, search.split(n), search.states) < n:
        raise ReconstructionError
    search.update_digest(states.fingerprints)
    search.states += n
