"""How much memory a search may take, and what it moves to files when that is used up:
logs, then states to be explored, then the visited set.
"""

from __future__ import annotations

import ctypes
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from roamcheck.checker.engines.system_memory import LITTLE, OUT_OF_MEMORY, available, free, resident
from roamcheck.spec.errors import (
    EngineSetupError,
)

from .state_graph import Explored
from .store import Chunk, Distant, StoreError, nameless

BATCH = 1 << 15  # rows for each worker
SPARE = 96 << 20  # what the tables of a model may grow to, and what is only passing
HEADROOM = 8 << 20  # bytes by which the interned values may grow between two measurements
MANY_EDGES = 64 << 20  # bytes
SMALL = 1 << 20  # states that leave room enough
# times the memory of a part of the visited set: one is fetched and grows, or two grow at once
GROWING = 3
ROOM = 1 << 10  # bytes of room that a row of a batch takes, with its candidates


NO_MEMORY = f"{OUT_OF_MEMORY}: --max-memory SIZE goes on in files"

MMAP_THRESHOLD, TRIM_THRESHOLD = -3, -1  # of glibc


class TooLittleMemory(EngineSetupError):
    """Less than a search needs to start; one line."""


class Memory:
    """A limit in bytes on what the process takes, or none."""

    def __init__(self, limit: int | None, workers: int) -> None:
        self.limit, self.batch, self.taken, self.no_disk = limit, BATCH * workers, 0, False
        self.movable = 0  # bytes in memory that can move to files, as of the last batch
        self.pinned = 0  # all other bytes: interned values, memoized steps and the interpreter
        if limit is None:
            keep_at_hand()
            return
        give_back_at_once()
        self.taken = resident()
        if not self.taken:
            raise EngineSetupError("--max-memory cannot measure memory here; use --max-states")
        least = self.taken + SPARE + ROOM * (self.batch // 8)
        if limit < least:
            raise TooLittleMemory(
                f"{limit >> 20} MiB is less than the search needs to start: give at least"
                f" {-(-least >> 20)} MiB"
            )
        self.batch = max(
            self.batch // 8, min(self.batch, (limit - self.taken - SPARE) // (4 * ROOM))
        )

    @property
    def room(self) -> int:
        """For all that can be moved to files."""
        reserved = max(self.taken + SPARE + ROOM * self.batch, self.pinned + HEADROOM)
        return (self.limit or 0) - reserved

    def require_room(self, needed: int = LITTLE) -> None:
        """Raise StoreError if the search must stop, because moving data to files cannot help."""
        if self.limit is None:
            if available() < needed:
                raise StoreError(NO_MEMORY)
            return
        self.pinned = resident() - self.movable
        if self.pinned + HEADROOM > self.limit:
            raise StoreError(
                f"--max-memory {self.limit >> 20}M is used up by node and message values, which"
                " cannot move to files; raise the limit or bound the model"
            )
        if free() < HEADROOM:
            raise StoreError("no memory is left: a lower --max-memory moves states to files sooner")

    def put_edges_away(self, search: Explored) -> None:
        """Move to files where steps lead, which is read at the end alone.  Raises StoreError."""
        if search.edges.bytes > MANY_EDGES and not self.no_disk:
            for log in (search.edges, search.reacted):
                self._write(log.put_away)

    def relieve(self, search: Explored) -> None:
        """Move to files what does not fit any more.  Raises StoreError."""
        growing = GROWING * max(part.size for part in search.visited.parts)
        if self.limit is None:
            self.require_room(growing + ROOM * self.batch)
            return
        self.movable = movable_bytes(search)
        self.require_room()
        if self.movable > self.room - growing:
            self._spill(search, self.room - growing)
            self.movable = movable_bytes(search)

    def _spill(self, search: Explored, room: int) -> None:
        """Move data to files until at most `room` bytes of it remain in memory."""
        logs = [*search.logs.values(), search.reacted]
        for log in logs:
            log.put_away()
        room -= sum(log.bytes for log in logs) + sum(part.bytes for part in search.visited.parts)
        if any(chunk.bytes for chunk in search.frontier) and sum(
            chunk.bytes for chunk in search.frontier
        ) > max(room, 0):
            file = nameless(search.folder)
            search.frontier[:] = [
                Distant(chunk, file) if isinstance(chunk, Chunk) else chunk
                for chunk in search.frontier
            ]
        for part in reversed(search.visited.parts):
            if room >= 0:
                break
            room += part.bytes
            if not part.away:
                part.put_away()

    def ahead(self, search: Explored) -> list[Callable[[], None]]:
        """What can be written before it has to be moved, while other threads are at
        something else.  Raises StoreError when it is done.
        """
        logs = [
            log
            for log in (search.edges, search.reacted)
            if log.file is not None and not self.no_disk
        ]
        return [partial(self._write, log.flush) for log in logs]

    def _write(self, write: Callable[[], None]) -> None:
        """Write where steps lead, as long as there is room for it."""
        try:
            write()
        except StoreError:
            if self.limit is not None:
                raise
            self.no_disk = True

    def make_room(self, search: Explored) -> None:
        """Move all that can be moved to files, for what comes after the search and
        reads it part by part.  Raises StoreError.
        """
        if self.limit is None or search.states < SMALL:
            return
        for log in (*search.logs.values(), search.reacted):
            log.put_away()
        for part in search.visited.parts:
            if not part.away:
                part.put_away()


def movable_bytes(search: Explored) -> int:
    """Return the memory taken by the logs, the visited set and the next BFS level."""
    return (
        sum(log.bytes for log in (*search.logs.values(), search.reacted))
        + sum(part.bytes for part in search.visited.parts)
        + sum(chunk.bytes for chunk in search.frontier)
    )


def give_back_at_once() -> None:
    """Have the C library give large arrays back to the system when they
    are let go; without it they count on.
    """
    with suppress(OSError, AttributeError, TypeError):
        ctypes.CDLL(None).mallopt(MMAP_THRESHOLD, 1 << 16)


def keep_at_hand() -> None:
    """Have the C library keep what is let go for the next arrays: pages that come from
    the system are cleared first, one thread at a time.
    """
    with suppress(OSError, AttributeError, TypeError):
        library = ctypes.CDLL(None)
        library.mallopt(MMAP_THRESHOLD, 1 << 25)
        library.mallopt(TRIM_THRESHOLD, 1 << 28)
