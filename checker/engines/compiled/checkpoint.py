"""A checkpoint: a folder from which a search goes on after its process has ended, however it ended.

It holds what cannot be worked out again at once: from which state, and by which step, each state
was found, where steps lead that may lie on a cycle, and a manifest of how far the search had come.
The manifest is written last, by renaming, once for each level; what the other files hold beyond it
is ignored.  All the rest is fired anew, a fraction of the work since each state is reached by one
step alone, and compared by fingerprint.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from time import monotonic
from typing import Any

import numpy as np

from roamcheck.checker.verdict import Progress
from roamcheck.model import formats

from .expand import Expanding
from .manifest import CheckpointError, Manifest
from .reconstruct import Unfireable, children, chunk, initial_rows, rebuild
from .store import Chunk, Distant, StoreError, named, told

OFTEN = 1.0  # seconds between two times that the disk is waited for


class Checkpoint(Manifest):
    """The folder of a search: its logs, and a manifest."""

    form = formats.CHECKPOINT

    def __init__(self, folder: Path, about: Mapping[str, Any], resume: bool = False) -> None:
        super().__init__(folder, about, resume)
        self._synced = 0.0

    # ---- begin -----------------------------------------------------------------------------------

    def open(self, search: Expanding, observe: Callable[[Progress], None] | None) -> bool:
        """Take the search to where it was, if there is something to resume; the answer says so.

        Raises CheckpointError.
        """
        manifest = self.begin()
        try:
            for name, log in search.logs.items():
                log.file = named(self.folder / f"{name}.bin", new=manifest is None)
        except StoreError as error:
            raise CheckpointError(f"{error}; begin anew in another folder") from None
        if manifest is not None:
            self._restore(search, manifest, observe)
        return manifest is not None

    def _restore(
        self,
        search: Expanding,
        manifest: dict[str, Any],
        observe: Callable[[Progress], None] | None,
    ) -> None:
        for name, log in search.logs.items():
            length, checksum = manifest["logs"][name]
            try:
                sound = log.restore(length, checksum)
            except StoreError:
                sound = False
            if not sound:
                raise CheckpointError(
                    f"{self.folder / f'{name}.bin'}: damaged; begin anew in another folder"
                )
        search.initial, search.levels, search.told = manifest["initial"], manifest["levels"], False
        search.besides = [
            (np.array(source, np.int64), np.array(target, np.int64))
            for source, target in manifest["besides"]
        ]
        try:
            refire(search, manifest["states"], observe)
        except Unfireable:
            search.digest = -1
        if search.digest != int(manifest["digest"], 16):
            raise CheckpointError(
                f"{self.folder}: the steps that it holds lead elsewhere now; it is damaged, or the"
                " protocol has changed since"
            )
        search.quiescent, search.fired = (
            manifest["quiescent"],
            np.array(manifest["fired"], np.int64),
        )
        if search.resting is not None:
            search.resting.states, search.resting.found = manifest["at rest"]
            search.resting.expanded, search.resting.bounded = manifest["extent"]
        for of, hit in manifest["found"]:
            search.found[of] = (hit[0], hit[1])
            search.active[of] = 0

    # ---- go on -----------------------------------------------------------------------------------

    def save(self, search: Expanding) -> None:
        """Write how far the search has come; called between two levels.  Raises StoreError."""
        now = monotonic()
        wait, self._synced = (
            now - self._synced > OFTEN,
            now if now - self._synced > OFTEN else self._synced,
        )
        for log in search.logs.values():
            log.flush()
            if wait and log.file is not None:
                with told(str(self.folder)):
                    os.fsync(log.file.fileno())
        at_rest = search.resting
        body = {
            "states": search.states,
            "quiescent": search.quiescent,
            "levels": search.levels,
            "initial": search.initial,
            "fired": search.fired.tolist(),
            "found": sorted(search.found.items()),
            "extent": search.resting and (search.resting.expanded, search.resting.bounded),
            "at rest": None if at_rest is None else [at_rest.states, at_rest.found],
            "besides": [(source.tolist(), target.tolist()) for source, target in search.besides],
            "logs": {name: (len(log), log.checksum) for name, log in search.logs.items()},
            "digest": f"{search.digest:016x}",
        }
        self.write(body, wait)


def refire(search: Expanding, states: int, observe: Callable[[Progress], None] | None) -> None:
    """Find the states anew by the steps that are known, and leave the last
    level as the frontier.  Raises Unfireable.
    """
    first = chunk(search, initial_rows(search))
    add(search, first)
    level: list[Chunk | Distant] = [first]
    for depth in range(1, len(search.levels)):
        lo, hi = (
            search.levels[depth],
            search.levels[depth + 1] if depth + 1 < len(search.levels) else states,
        )
        before, search.frontier = level, []
        # of states that were explored again
        if lo < hi and int(search.parent.read(lo, lo + 1)[0]) < search.levels[depth - 1]:
            numbers = np.unique(search.parent.read(lo, hi))
            descend(search, rebuild(search, numbers), numbers, lo, hi)
        else:
            while before:
                some = before.pop(0).fetch()
                numbers = np.arange(some.first, some.first + len(some), dtype=np.uint32)
                end = lo + int(np.searchsorted(search.parent.read(lo, hi), some.first + len(some)))
                descend(search, some, numbers, lo, end)
                lo = end
                if observe is not None:
                    observe(search.progress(states - search.states, monotonic()))
        if lo < hi and not before and search.states < hi:
            raise Unfireable
        level = search.frontier
    search.frontier = level


def descend(search: Expanding, parents: Chunk, numbers: Any, lo: int, hi: int) -> None:
    """The states lo…hi-1, all of which were found from those with these numbers."""
    for at in range(lo, hi, search.memory.batch):
        end = min(at + search.memory.batch, hi)
        found = children(
            search,
            parents,
            np.searchsorted(numbers, search.parent.read(at, end)),
            search.arrival.read(at, end),
        )
        found.first = at
        add(search, found)
        search.frontier.append(found)
        search.memory.relieve(search)


def add(search: Expanding, found: Chunk) -> None:
    """Put states into the visited set, which has none of them yet.  Raises Unfireable."""
    n = len(found)
    c = search.room_for(n, 1, 1)
    c.prints[:n], c.start[:n], c.size[:n] = found.prints, np.arange(n), 1
    if search.visited.insert(c, n, search.shares(n), search.states) < n:
        raise Unfireable
    search.take_note(found.prints)
    search.states += n
