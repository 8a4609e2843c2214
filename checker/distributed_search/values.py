"""Number the values that occur in states, consistently across the processes of a Spark search.

The shared IDs number each slot's values in order of arrival.

A value gets its shared ID only after the search level that finds it, so tasks never wait for each
other. Until then, each block of states that uses the value carries its bytes.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import I32, I64, U8
from roamcheck.checker.engines.compiled.tables.content_keys import keys
from roamcheck.checker.engines.compiled.tables.model_tables import Tables
from roamcheck.model.interface import Slot

from .codec import CorruptDataError, ValueCodec

VALUE_HEADER = struct.Struct("<HI16s")  # slot, length of the data, content key


class SerializedValue(NamedTuple):
    """A slot value in serialized form, with its 128-bit content key."""

    slot: Slot
    key: bytes
    data: bytes


def pack_values(values: Iterable[SerializedValue]) -> bytes:
    """Concatenate values, each preceded by its slot, length and key."""
    return b"".join(
        VALUE_HEADER.pack(value.slot, len(value.data), value.key) + value.data for value in values
    )


def unpack_values(data: bytes) -> list[SerializedValue]:
    """Invert `pack_values`. Raises CorruptDataError."""
    values = []
    offset = 0
    try:
        while offset < len(data):
            slot, length, key = VALUE_HEADER.unpack_from(data, offset)
            offset += VALUE_HEADER.size + length
            values.append(SerializedValue(slot, key, data[offset - length : offset]))
    except struct.error:
        raise CorruptDataError("corrupt block: its list of values is truncated") from None
    return values


class SharedValues:
    """The driver's registry of the values that have shared IDs."""

    def __init__(self, slots: int) -> None:
        self.keys_by_slot: list[set[bytes]] = [set() for _ in range(slots)]

    @property
    def counts(self) -> list[int]:
        """The number of shared values per slot."""
        return [len(slot_keys) for slot_keys in self.keys_by_slot]

    def add(self, values: Iterable[SerializedValue]) -> list[SerializedValue]:
        """Register values, and return the new ones in the order of their shared IDs.

        The IDs do not depend on the order of `values`.
        """
        new: list[SerializedValue] = []
        for value in sorted(values, key=lambda value: (value.slot, value.key)):
            if value.key not in self.keys_by_slot[value.slot]:
                self.keys_by_slot[value.slot].add(value.key)
                new.append(value)
        return new


class ValueIdMap:
    """Maps between the driver's shared value IDs and the indices in this process's tables."""

    def __init__(self, tables: Tables, codec: ValueCodec) -> None:
        """Start with no shared IDs.

        `tables` interns this process's values, and `codec` converts them to and from bytes.
        """
        self.tables = tables
        self.codec = codec
        # The local ID, indexed by slot and then by shared ID.
        self.local_ids: list[list[int]] = [[] for _ in tables.value_ids]
        # The shared ID, indexed by local ID; -1 if there is none. The array grows on demand.
        self._shared_ids = np.full(1 << 10, -1, np.int32)

    def add_shared(self, values: Iterable[SerializedValue]) -> None:
        """Register `values` under the next cluster-wide IDs. Raises CorruptDataError."""
        for value in values:
            local_id = self.intern(value)
            self.local_ids[value.slot].append(local_id)
            self.shared_ids[local_id] = len(self.local_ids[value.slot]) - 1

    def intern(self, value: SerializedValue) -> int:
        """Return the local ID of a value from another process. Raises CorruptDataError."""
        return self.tables.intern(value.slot, self.codec.deserialize(value.data))

    @property
    def shared_ids(self) -> I32:
        """The shared ID by local ID, or -1. The array grows with the tables, by doubling."""
        missing = len(self.tables.values) - len(self._shared_ids)
        if missing > 0:
            self._shared_ids = np.concatenate(
                [self._shared_ids, np.full(max(missing, len(self._shared_ids)), -1, np.int32)]
            )
        return self._shared_ids

    def serialize(self, local_id: int) -> SerializedValue:
        """Return an interned value with its slot and content key. Raises ModelError."""
        slot = self.tables.slots[local_id]
        value = self.tables.values[local_id]
        data = self.codec.serialize(value)
        # The key is a 128-bit hash of the bytes alone, so the slot's name is left empty.
        return SerializedValue(slot, struct.pack("<QQ", *keys("", data)), data)

    def encoding_table(
        self, shared_counts: Sequence[int], is_used: U8
    ) -> tuple[I32, list[int], list[SerializedValue]]:
        """Renumber this process's values, so that states can be sent to another process.

        All processes know the first `shared_counts[slot]` values of each slot. Any other value
        marked in `is_used` gets the next free number, and must be sent along. Returns the new
        number for each local ID, the count of numbers per slot, and the values to send along.
        """
        block_ids = self.shared_ids[: len(self.tables.values)].copy()
        # `limits` gives, for each local value, the number of shared IDs in its slot. The value must
        # be sent along if its shared ID is negative (it has none) or reaches that limit.
        limits = np.array(shared_counts, np.int32)[self.tables.slots]
        is_unshared = (block_ids < 0) | (block_ids >= limits)
        unknown = np.flatnonzero((is_used[: len(block_ids)] > 0) & is_unshared).tolist()
        counts = list(shared_counts)
        extra_values = []
        for local_id in unknown:
            value = self.serialize(local_id)
            block_ids[local_id] = counts[value.slot]
            counts[value.slot] += 1
            extra_values.append(value)
        return block_ids, counts, extra_values

    def decoding_table(
        self, shared_counts: Sequence[int], extra_values: Iterable[SerializedValue], widths: bytes
    ) -> tuple[I32, I64]:
        """Return a table that translates the value numbers in received states to local IDs.

        The table has one section per slot, and the sections' offsets are returned too. A section
        first lists the values that all processes know (`shared_counts`), and then `extra_values`.
        It is padded with -1 to 2**width entries. Raises CorruptDataError.
        """
        ids = [self.local_ids[slot][:count] for slot, count in enumerate(shared_counts)]
        for value in extra_values:
            ids[value.slot].append(self.intern(value))
        for width, slot_ids in zip(widths, ids, strict=True):
            slot_ids.extend([-1] * ((1 << width) - len(slot_ids)))
        offsets = np.cumsum([0, *map(len, ids)])[:-1].astype(np.int64)
        return np.array([local_id for slot_ids in ids for local_id in slot_ids], np.int32), offsets
