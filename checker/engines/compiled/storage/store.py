"""Containers for a search's data that can move (spill) to disk when memory is short.

There are append-only logs of integers, and chunks of the states that wait to be expanded. Spill
files are anonymous unless they belong to a checkpoint, so nothing is left behind however the
process ends.
"""

from __future__ import annotations

import io
import os
import tempfile
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any, BinaryIO, cast

import numpy as np
from numpy.typing import DTypeLike, NDArray

from roamcheck.checker.support.storage.writing import privately

from .arrays import U16, U64, Integers, StateVectors


class StoreError(Exception):
    """The search ran out of memory, or could not read or write a file."""


@contextmanager
def as_store_error(location: str) -> Iterator[None]:
    """Convert an OSError into a StoreError that names `location`."""
    try:
        yield
    except OSError as error:
        raise StoreError(f"{location}: {error.strerror or error}") from None


class LastingFile(io.FileIO):
    """A file that is closed with its last reference, since results read it after the search."""

    def __del__(self) -> None:
        self.close()


def anonymous_file(folder: Path | None) -> BinaryIO:
    """Open an unnamed temporary file in `folder`, or in the system's temporary folder."""
    location = str(folder or tempfile.gettempdir())
    with as_store_error(location), tempfile.TemporaryFile(dir=folder) as temporary:
        file = LastingFile(os.dup(temporary.fileno()), "r+")
    file.name = location  # for messages
    return file


def byte_view(values: NDArray[Any]) -> memoryview:
    """Return the array's bytes without copying them."""
    return memoryview(cast(Any, values)).cast("B") if values.size else memoryview(b"")


def write(file: BinaryIO, offset: int, values: NDArray[Any]) -> None:
    """Write the whole array at a byte offset. Raises StoreError."""
    with as_store_error(str(file.name)):
        file.seek(offset)
        remaining = byte_view(np.ascontiguousarray(values))
        while remaining:
            remaining = remaining[file.write(remaining) :]


def read(file: BinaryIO, offset: int, values: NDArray[Any]) -> NDArray[Any]:
    """Fill `values` from a byte offset and return it. Raises StoreError."""
    with as_store_error(str(file.name)):
        file.seek(offset)
        remaining = byte_view(values)
        while remaining:
            size = file.readinto(remaining)  # type: ignore[attr-defined]
            if not size:
                raise StoreError(f"{file.name}: unexpected end of file in the stored states")
            remaining = remaining[size:]
    return values


class SpillableLog:
    """An append-only integer array, stored in blocks so that growing copies nothing.

    Full blocks can spill to disk.
    """

    def __init__(self, dtype: DTypeLike, folder: Path | None = None, block: int = 1 << 19) -> None:
        """Create an empty log with `block` items per block. Its spill file goes in `folder`."""
        self.dtype = np.dtype(dtype)
        self.folder = folder
        self.block_size = block
        # A spilled block is None.
        self.blocks: list[NDArray[Any] | None] = [np.empty(self.block_size, self.dtype)]
        self.length = 0
        self.written = 0  # how many items are in the file
        self.checksum = 0  # the CRC of the items in the file
        self.file: BinaryIO | None = None

    def __len__(self) -> int:
        return self.length

    @property
    def bytes(self) -> int:
        """The bytes in memory now."""
        full_blocks = sum(block is not None for block in self.blocks[:-1])
        return int(self.dtype.itemsize) * (full_blocks * self.block_size + self._last_block_length)

    @property
    def _last_block_length(self) -> int:
        return self.length - self.block_size * (len(self.blocks) - 1)

    def reserve(self, count: int) -> NDArray[Any]:
        """Return a buffer for `count` items. The caller must fill it and pass it to `extend` next.

        The buffer is usually the items' final location, which saves a copy.
        """
        offset = self._last_block_length
        block = self.blocks[-1]
        if block is not None and offset + count <= self.block_size:
            return block[offset : offset + count]
        return np.empty(count, self.dtype)

    def extend(self, values: NDArray[Any]) -> None:
        """Append `values`, starting new blocks as needed."""
        done = 0
        while done < len(values):
            offset = self._last_block_length
            if offset == self.block_size:
                # The new block takes no memory until it is written to.
                self.blocks.append(np.empty(self.block_size, self.dtype))
                offset = 0
            block = self.blocks[-1]
            assert block is not None
            size = min(self.block_size - offset, len(values) - done)
            destination = block[offset : offset + size]
            is_in_place = destination.ctypes.data == values.ctypes.data  # see `reserve`
            if not is_in_place:
                destination[:] = values[done : done + size]
            self.length += size
            done += size

    def _block(self, block_index: int) -> NDArray[Any]:
        return self._slice(block_index, 0, self.block_size)

    def _slice(self, block_index: int, lo: int, hi: int) -> NDArray[Any]:
        """Return the items [lo, hi) of a block, reading them from disk if necessary."""
        block = self.blocks[block_index]
        if block is not None:
            return block[lo:hi]
        assert self.file is not None
        offset = (block_index * self.block_size + lo) * self.dtype.itemsize
        return read(self.file, offset, np.empty(hi - lo, self.dtype))

    def _join(self, parts: list[NDArray[Any]]) -> NDArray[Any]:
        """Concatenate any number of arrays; a single one is not copied."""
        return parts[0] if len(parts) == 1 else np.concatenate([np.empty(0, self.dtype), *parts])

    def __getitem__(self, index: int) -> int:
        return int(self._block(index // self.block_size)[index % self.block_size])

    def take(self, indices: Integers) -> NDArray[Any]:
        """Return the items at the sorted `indices`."""
        block_ends = np.arange(self.block_size, self.length + self.block_size, self.block_size)
        ends = np.searchsorted(indices, block_ends).tolist()  # where each block's indices end
        arrays = [
            self._block(block_index)[indices[lo:hi] - block_index * self.block_size]
            for block_index, (lo, hi) in enumerate(pairwise([0, *ends]))
            if lo < hi
        ]
        return self._join(arrays)

    def read(self, lo: int, hi: int) -> NDArray[Any]:
        """Return the items [lo, hi), which the caller must not modify."""
        parts = []
        while lo < hi:
            block_index, offset = divmod(lo, self.block_size)
            size = min(hi - lo, self.block_size - offset)
            parts.append(self._slice(block_index, offset, offset + size))
            lo += size
        return self._join(parts)

    # ---- disk storage ----------------------------------------------------------------------------

    def flush(self) -> None:
        """Append the unwritten items to the file. Raises StoreError."""
        if self.file is None:
            self.file = anonymous_file(self.folder)
        while self.written < self.length:
            block_index, offset = divmod(self.written, self.block_size)
            size = min(self.length - self.written, self.block_size - offset)
            block = self.blocks[block_index]
            assert block is not None
            values = block[offset : offset + size]
            write(self.file, self.written * self.dtype.itemsize, values)
            self.checksum = zlib.crc32(byte_view(values), self.checksum)
            self.written += size

    def spill(self) -> None:
        """Flush the log and free all blocks but the last. Raises StoreError."""
        self.flush()
        for block_index in range(len(self.blocks) - 1):
            self.blocks[block_index] = None

    def restore(self, length: int, checksum: int) -> bool:
        """Load `length` items and return whether they match `checksum`. Raises StoreError."""
        assert self.file is not None
        for lo in range(0, length, self.block_size):
            size = min(self.block_size, length - lo)
            values = read(self.file, lo * self.dtype.itemsize, np.empty(size, self.dtype))
            self.checksum = zlib.crc32(byte_view(values), self.checksum)
            self.extend(values)
        self.written = length
        return self.checksum == checksum


@dataclass(slots=True)
class Chunk:
    """Consecutive states of one BFS level."""

    rows: StateVectors  # [state, slot]
    fingerprints: U64  # [state, word]
    busy: U16  # [state] how many slots (state variables) have pending work
    first: int  # the id of the first state

    @classmethod
    def empty(
        cls, count: int, *, slots: int, dtype: DTypeLike, width: int, first: int = 0
    ) -> Chunk:
        """Allocate `count` states for a kernel to fill in."""
        return cls(
            rows=np.empty((count, slots), dtype),
            fingerprints=np.empty((count, width), np.uint64),
            busy=np.empty(count, np.uint16),
            first=first,
        )

    def part(self, lo: int, hi: int) -> Chunk:
        """Return a view of the states [lo, hi)."""
        return Chunk(self.rows[lo:hi], self.fingerprints[lo:hi], self.busy[lo:hi], self.first + lo)

    def fetch(self) -> Chunk:
        """Return this chunk, so that callers can treat it like a `SpilledChunk`."""
        return self

    def __len__(self) -> int:
        return len(self.busy)

    @property
    def bytes(self) -> int:
        return int(self.rows.nbytes + self.fingerprints.nbytes + self.busy.nbytes)


def concatenate_chunks(*chunks: Chunk) -> Chunk:
    """Join consecutive chunks, widening the rows if their dtypes differ."""
    dtype = np.result_type(*(chunk.rows for chunk in chunks))
    return Chunk(
        np.concatenate([chunk.rows.astype(dtype, copy=False) for chunk in chunks]),
        np.concatenate([chunk.fingerprints for chunk in chunks]),
        np.concatenate([chunk.busy for chunk in chunks]),
        chunks[0].first,
    )


class SpilledChunk:
    """A chunk on disk. Creating or fetching it may raise StoreError."""

    bytes = 0

    def __init__(self, chunk: Chunk, file: BinaryIO) -> None:
        arrays = (chunk.rows, chunk.fingerprints, chunk.busy)
        # The three arrays are appended to `file` as raw bytes, from `offset` on.
        self.shapes = [(array.shape, array.dtype) for array in arrays]
        self.length = len(chunk)
        self.first = chunk.first
        self.file = file
        file.seek(0, os.SEEK_END)
        self.offset = offset = file.tell()
        for array in arrays:
            write(file, offset, array)
            offset += array.nbytes

    def __len__(self) -> int:
        return self.length

    def fetch(self) -> Chunk:
        """Read the chunk back into memory."""
        offset = self.offset
        arrays = []
        for shape, dtype in self.shapes:
            arrays.append(read(self.file, offset, np.empty(shape, dtype)))
            offset += arrays[-1].nbytes
        rows, fingerprints, busy = arrays
        return Chunk(rows, fingerprints, busy, self.first)


def open_log_file(path: Path, new: bool) -> BinaryIO:
    """Open a checkpoint's log for reading and writing, emptied if `new`. Raises StoreError."""
    with as_store_error(str(path)):
        return LastingFile(path, "w+" if new else "r+", opener=privately)
