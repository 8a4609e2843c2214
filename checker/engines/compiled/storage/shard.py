"""Allocate, grow and spill to disk one part (shard) of the hash table of visited states.

The table maps a state's fingerprint (hash) to its id. Native kernels access it by raw address.
"""

from __future__ import annotations

from pathlib import Path
from typing import BinaryIO

import numpy as np
from numpy.typing import NDArray

from roamcheck.native.extension import ShardAddresses, rehash_shard

from .arrays import U32
from .store import anonymous_file, read, write

MAX_LOAD_FACTOR = 0.75
INITIAL_SHARD_CAPACITY = 1 << 9
DOUBLING_LIMIT = 1 << 17  # a shard doubles up to this many entries, and grows by half after that
BUCKET_ENTRIES = 8  # the keys of one bucket fill one cache line


class Shard:
    """One shard of the visited set: an open-addressing table from fingerprints to state ids."""

    def __init__(self, width: int, folder: Path | None = None) -> None:
        """Create an empty shard for fingerprints of `width` 64-bit words. It spills to `folder`."""
        self.folder = folder
        self.width = width
        self.count = 0  # entries in use
        self.capacity = INITIAL_SHARD_CAPACITY
        self.is_spilled = False
        self.data = self._allocate()
        self.file: BinaryIO | None = None
        # Pairs (positions, state ids) that `fetch` must write when it next loads the shard.
        self._deferred_ids: list[tuple[U32, U32]] = []
        self._is_dirty = False  # whether `fetch` wrote ids that the file does not have yet

    def _allocate(self) -> NDArray[np.uint8]:
        """Allocate one cache-aligned buffer for the fingerprint words and the state ids.

        A cache line has 64 bytes. The buffer has 8 * `width` bytes of fingerprint for each entry,
        followed by a 4-byte id for each. Sets `address` to its start.
        """
        data = np.zeros(self.size + 64, np.uint8)
        padding = -data.ctypes.data % 64
        self.address = data.ctypes.data + padding
        data = data[padding:][: len(data) - 64]
        data[8 * self.width * self.capacity :] = 0xFF  # UNKNOWN
        return data

    @property
    def ids(self) -> NDArray[np.uint32]:
        """The state id of each entry."""
        return self.data[8 * self.width * self.capacity :].view(np.uint32)

    @property
    def bytes(self) -> int:
        """The bytes in memory now: 0 while spilled."""
        return int(self.data.nbytes)

    @property
    def size(self) -> int:
        """The bytes needed when loaded."""
        return self.capacity * (8 * self.width + 4)

    @property
    def vacancies(self) -> int:
        """The number of entries that can be added before the shard must grow."""
        return int(MAX_LOAD_FACTOR * self.capacity) - self.count

    def grow(self) -> None:
        """Rehash into a larger table."""
        before = shard_addresses([self])
        old_data = self.data
        capacity = self.capacity
        if capacity < DOUBLING_LIMIT:
            self.capacity = capacity * 2
        else:
            # Grow a large table by only half, to save memory. Round down to whole buckets.
            self.capacity = capacity * 3 // 2 // BUCKET_ENTRIES * BUCKET_ENTRIES
        try:
            # The kernel counts each bucket's entries here. Scanning a bucket for a free entry would
            # be slow, since a vector load stalls on memory that was just written.
            filled = np.zeros(self.capacity // BUCKET_ENTRIES, np.uint8)
            self.data = self._allocate()
        except MemoryError:
            self.capacity = capacity
            raise
        # The 0 is this shard's index in the two one-element address lists.
        rehash_shard(before, shard_addresses([self]), 0, self.width, filled)
        del old_data  # kept alive until here, because the kernel read it by address

    def spill(self, changed: bool = True) -> None:
        """Free the memory, first writing the shard if its file is stale. Raises StoreError.

        `changed` says that entries were added since the shard was loaded.
        """
        if self.file is None:
            self.file = anonymous_file(self.folder)
            changed = True  # a new file is still empty
        if changed or self._is_dirty:
            write(self.file, 0, self.data)
        self.data = self.data[:0].copy()  # a view would keep the buffer alive
        self._is_dirty = False
        self.is_spilled = True

    def fetch(self) -> None:
        """Load the shard and apply the deferred ids. Raises StoreError."""
        assert self.file is not None
        self.data = read(self.file, 0, self._allocate())
        self.is_spilled = False
        self._is_dirty = bool(self._deferred_ids)
        for positions, ids in self._deferred_ids:
            self.ids[positions] = ids
        self._deferred_ids = []

    def defer_ids(self, positions: U32, ids: U32) -> None:
        """Record final state ids, to be written when this spilled shard is next loaded."""
        if len(positions):
            self._deferred_ids.append((positions, ids))


def shard_addresses(shards: list[Shard]) -> ShardAddresses:
    """Return the shards' addresses, valid until one of them grows, spills or is loaded."""
    keys = np.array([shard.address for shard in shards], np.uint64)
    capacity = np.array([0 if shard.is_spilled else shard.capacity for shard in shards], np.int64)
    # A buffer holds one column for each word of the fingerprints, and then the ids.
    column_bytes = 8 * capacity.astype(np.uint64)
    widths = np.array([shard.width for shard in shards], np.uint64)
    high_keys = keys + column_bytes
    ids = keys + widths * column_bytes
    return ShardAddresses(keys, high_keys, ids, capacity)
