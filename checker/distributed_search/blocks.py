"""Pack many states into one *block*, the unit in which the Spark search shuffles and stores them.

A block is one row of an Arrow table, so Spark never handles individual states.

Each process numbers the values in its own way. So a block uses the shared IDs, and includes the
bytes of any value that has no shared ID yet. Any process that knows the shared values can decode a
block, and blocks can be joined without deserializing a value.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import (
    I32,
    I64,
    U8,
    U64,
    Integers,
    StateVectors,
)
from roamcheck.native import extension as kernels

from .codec import CorruptDataError
from .values import SerializedValue, ValueIdMap, pack_values, unpack_values

# All columns are binary.
BLOCK_COLUMNS = ("prints", "labels", "flags", "words", "widths", "base", "extra")


class Packing(NamedTuple):
    """The position of each slot's value ID within the 64-bit words of a packed state."""

    word: I64
    shift: U64
    mask: U64
    words: int


@lru_cache(maxsize=256)
def packing_for(widths: bytes) -> Packing:
    """Assign slots of the given bit widths to 64-bit words, first fit."""
    free_bits: list[int] = [64]
    word, shift = [], []
    for width in widths:
        # The first word with room, or else a new one.
        index = next((w for w, free in enumerate(free_bits) if free >= width), len(free_bits))
        if index == len(free_bits):
            free_bits.append(64)
        word.append(index)
        # A slot with only one value has width 0. Give it shift 0, since a full word would give 64.
        shift.append(64 - free_bits[index] if width else 0)
        free_bits[index] -= width
    mask = [(1 << width) - 1 for width in widths]
    return Packing(
        np.array(word, np.int64),
        np.array(shift, np.uint64),
        np.array(mask, np.uint64),
        len(free_bits),
    )


def bit_widths(counts: Iterable[int]) -> bytes:
    """Return the bits needed per slot, given each slot's number of distinct values."""
    return bytes(max(0, count - 1).bit_length() for count in counts)


@dataclass(slots=True)
class Block:
    """A batch of packed states: either stored states, or successors that may still be duplicates.

    Within a slot, IDs below `shared_counts[slot]` are shared by all processes. Higher IDs refer to
    that slot's entries in `extra_values`, in order.
    """

    fingerprints: U64  # [state]
    labels: U64  # [state]
    flags: U8  # [state], or empty
    words: U64  # [state, word]
    widths: bytes  # bits per slot
    shared_counts: I32  # [slot]
    extra_values: list[SerializedValue]

    def __len__(self) -> int:
        return len(self.fingerprints)

    def to_columns(self) -> dict[str, bytes]:
        """Serialize the block to the binary columns of one table row."""
        arrays = {
            "prints": self.fingerprints,
            "labels": self.labels,
            "flags": self.flags,
            "words": self.words,
            "base": self.shared_counts,
        }
        columns = {name: np.ascontiguousarray(array).tobytes() for name, array in arrays.items()}
        return {**columns, "widths": self.widths, "extra": pack_values(self.extra_values)}

    def take(self, indices: Integers | slice) -> Block:
        """Return a block with only the selected states."""
        # Only shuffled successors have flags. Stored blocks have an empty array.
        flags = self.flags[indices] if len(self.flags) else self.flags
        return Block(
            fingerprints=self.fingerprints[indices],
            labels=self.labels[indices],
            flags=flags,
            words=self.words[indices],
            widths=self.widths,
            shared_counts=self.shared_counts,
            extra_values=self.extra_values,
        )


def block_from_columns(columns: Mapping[str, Any]) -> Block:
    """Deserialize the output of `Block.to_columns`. Raises CorruptDataError."""
    try:
        # The column "prints" holds fingerprints, "base" the number of cluster-wide value IDs per
        # slot, and "extra" the serialized values that have no such ID.
        fingerprints, labels, words = (
            np.frombuffer(columns[name], np.uint64).copy() for name in ("prints", "labels", "words")
        )
        flags = np.frombuffer(columns["flags"], np.uint8)
        shared_counts = np.frombuffer(columns["base"], np.int32)
        widths = bytes(columns["widths"])
        if (
            len(labels) != len(fingerprints)
            or len(flags) not in (0, len(fingerprints))
            or len(shared_counts) != len(widths)
        ):
            raise ValueError
        rows = words.reshape(len(fingerprints), packing_for(widths).words)
    except ValueError:
        raise CorruptDataError(
            "corrupt block: its column lengths do not match its state count"
        ) from None
    return Block(
        fingerprints=fingerprints,
        labels=labels,
        flags=flags,
        words=rows,
        widths=widths,
        shared_counts=shared_counts,
        extra_values=unpack_values(bytes(columns["extra"])),
    )


def encode_block(
    rows: StateVectors,
    fingerprints: U64,
    labels: U64,
    flags: U8,
    shared_counts: Sequence[int],
    value_ids: ValueIdMap,
) -> Block:
    """Pack state vectors of local value IDs into a block that any process can decode.

    `fingerprints`, `labels` and `flags` are stored as given. The first `shared_counts[slot]` values
    of a slot are known to every process; any other value is serialized into the block.
    """
    is_used = np.zeros(len(value_ids.tables.values), np.uint8)
    kernels.mark_used_values(rows, is_used)
    block_ids, counts, extra_values = value_ids.encoding_table(shared_counts, is_used)
    widths = bit_widths(counts)
    layout = packing_for(widths)
    words = np.zeros((len(rows), layout.words), np.uint64)
    kernels.pack_rows(rows, block_ids, layout.word, layout.shift, words)
    return Block(
        fingerprints=fingerprints,
        labels=labels,
        flags=flags,
        words=words,
        widths=widths,
        shared_counts=np.array(shared_counts, np.int32),
        extra_values=extra_values,
    )


def decode_block(block: Block, value_ids: ValueIdMap) -> StateVectors:
    """Unpack a block into state vectors of local value IDs. Raises CorruptDataError."""
    local_ids, offsets = value_ids.decoding_table(
        block.shared_counts.tolist(), block.extra_values, block.widths
    )
    layout = packing_for(block.widths)
    # Use 16 bits if all IDs fit below 0xFFFF, which marks an unknown ID below.
    dtype = np.uint16 if len(value_ids.tables.values) < 1 << 16 else np.uint32
    rows = np.empty((len(block), len(block.widths)), dtype)
    kernels.unpack_rows(
        block.words, layout.word, layout.shift, layout.mask, local_ids, offsets, rows
    )
    # The decoding table is padded with -1, which wraps around to the largest unsigned value.
    if len(rows) and rows.max() == np.iinfo(dtype).max:
        raise CorruptDataError("corrupt block: it refers to an unknown value ID")
    return rows


def concatenate_blocks(blocks: Sequence[Block]) -> Block:
    """Join several blocks into one, renumbering the values that have no shared ID.

    All blocks must have equal `shared_counts`.
    """
    first = blocks[0]
    fingerprints, labels, flags = (
        np.concatenate([getattr(block, name) for block in blocks])
        for name in ("fingerprints", "labels", "flags")
    )
    # With equal bit widths and no inline values, the packed words need no translation.
    if all(block.widths == first.widths and not block.extra_values for block in blocks):
        return Block(
            fingerprints=fingerprints,
            labels=labels,
            flags=flags,
            words=np.concatenate([block.words for block in blocks]),
            widths=first.widths,
            shared_counts=first.shared_counts,
            extra_values=[],
        )
    shared_counts = first.shared_counts.tolist()
    counts = list(shared_counts)
    extra_values = []
    merged_ids = {}  # (slot, content key) -> ID in the joined block
    for block in blocks:
        for value in block.extra_values:
            if (value.slot, value.key) not in merged_ids:
                merged_ids[value.slot, value.key] = counts[value.slot]
                counts[value.slot] += 1
                extra_values.append(value)
    widths = bit_widths(counts)
    layout = packing_for(widths)
    words = []
    for block in blocks:
        # This block already has the IDs and bit layout of the result.
        if block.widths == widths and not block.extra_values:
            words.append(block.words)
            continue
        id_map = [[*range(count)] for count in shared_counts]  # [slot][old ID] -> new ID
        for value in block.extra_values:
            id_map[value.slot].append(merged_ids[value.slot, value.key])
        # The kernel takes `id_map` as one flat array, with the offset at which each slot begins.
        offsets = np.cumsum([0, *map(len, id_map)])[:-1].astype(np.int64)
        old_layout = packing_for(block.widths)
        words.append(np.zeros((len(block), layout.words), np.uint64))
        flat = np.array([value_id for slot_ids in id_map for value_id in slot_ids] or [0], np.int32)
        kernels.repack_rows(
            block.words,
            old_layout.word,
            old_layout.shift,
            old_layout.mask,
            flat,
            offsets,
            layout.word,
            layout.shift,
            words[-1],
        )
    return Block(
        fingerprints=fingerprints,
        labels=labels,
        flags=flags,
        words=np.concatenate(words),
        widths=widths,
        shared_counts=first.shared_counts,
        extra_values=extra_values,
    )
