"""Exchanges slot values between processes.

Values are serialized as tagged JSON, so reading them runs no code. Each process interns values
under its own *local IDs*. The driver also assigns *shared IDs*, which number the values of a slot
in the order in which it received them.
"""

from __future__ import annotations

import json
import struct
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import cache
from typing import Any, NamedTuple

import numpy as np

from roamcheck.checker.engines.compiled.content_keys import keys
from roamcheck.checker.engines.compiled.kernels.arrays import (
    I32,
    I64,
    U8,
)
from roamcheck.checker.engines.compiled.tables import Tables
from roamcheck.model.interface import Slot, Value
from roamcheck.spec.errors import ModelError
from roamcheck.spec.identity import is_same

VALUE_HEADER = struct.Struct("<HI16s")


class CorruptDataError(Exception):
    """Stored or shuffled data is missing or corrupt."""


class SerializedValue(NamedTuple):
    """A slot value in serialized form, with its 128-bit content key."""

    slot: Slot
    key: bytes
    data: bytes


def serialize_value(value: Value) -> bytes:
    """Return JSON in which each list begins with its type. Raises ModelError if that is lossy."""
    with suppress(TypeError, CorruptDataError):
        data = json.dumps(to_tagged_json(value), separators=(",", ":")).encode()
        if is_same(deserialize_value(data), value):
            return data
    raise ModelError(
        f"{value!r} cannot be sent to Spark executors; use None, numbers, strings, tuples,"
        " frozensets, and module-level enums and frozen dataclasses"
    )


def deserialize_value(data: bytes) -> Value:
    """Invert `serialize_value`. Raises CorruptDataError."""
    try:
        value: Value = from_tagged_json(json.loads(data))
        return value
    except Exception as error:  # corrupt bytes can raise anything
        raise CorruptDataError(f"cannot deserialize a state value: {error}") from None


def to_tagged_json(value: Any) -> Any:
    """Convert a value to JSON data in which each list starts with a type name."""
    cls = type(value)
    name = f"{cls.__module__}:{cls.__qualname__}"
    if issubclass(cls, Enum):
        return [name, value.name]
    if value is None or issubclass(cls, str | int | float):
        return value
    if issubclass(cls, tuple | frozenset):
        return [name, *map(to_tagged_json, value)]
    return [name, *(to_tagged_json(getattr(value, field.name)) for field in fields(value))]


def from_tagged_json(parts: Any) -> Any:
    """Rebuild a value without calling user-defined constructors. Bad data may raise anything."""
    if not isinstance(parts, list | dict):
        return parts
    cls = resolve_type(parts[0])
    if issubclass(cls, Enum):
        return cls[parts[1]]
    items = [from_tagged_json(part) for part in parts[1:]]
    if issubclass(cls, tuple):
        return tuple.__new__(cls, items)
    if issubclass(cls, frozenset):
        return frozenset.__new__(cls, items)
    instance = object.__new__(cls)
    for field, part in zip(fields(cls), items, strict=True):
        object.__setattr__(instance, field.name, part)
    return instance


@cache
def resolve_type(name: str) -> Any:
    """Look up `module:qualname` among the imported state value types. Raises CorruptDataError."""
    module, _, path = name.partition(":")
    target: Any = sys.modules.get(module)
    for part in path.split("."):
        target = getattr(target, part, None)
    if isinstance(target, type) and (
        is_dataclass(target) or issubclass(target, Enum | frozenset | tuple)
    ):
        return target
    raise CorruptDataError(f"{name} is not an imported dataclass, enum, tuple or frozenset type")


def pack_values(values: Iterable[SerializedValue]) -> bytes:
    """Concatenate values, each preceded by its slot, length and key."""
    return b"".join(
        VALUE_HEADER.pack(value.slot, len(value.data), value.key) + value.data for value in values
    )


def unpack_values(data: bytes) -> list[SerializedValue]:
    """Invert `pack_values`. Raises CorruptDataError."""
    values, offset = [], 0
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
        """Register values and return the new ones by shared ID. The input order has no effect."""
        new: list[SerializedValue] = []
        for value in sorted(values, key=lambda value: (value.slot, value.key)):
            if value.key not in self.keys_by_slot[value.slot]:
                self.keys_by_slot[value.slot].add(value.key)
                new.append(value)
        return new


class ValueIdMap:
    """Maps between shared value IDs and this process's local IDs."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        self.local_ids: list[list[int]] = [[] for _ in tables.value_ids]  # [slot][shared ID]
        self._shared_ids = np.full(1 << 10, -1, np.int32)  # [local ID]

    def add_shared(self, values: Iterable[SerializedValue]) -> None:
        """Register `values` under the next cluster-wide IDs. Raises CorruptDataError."""
        for value in values:
            local_id = self.intern(value)
            self.local_ids[value.slot].append(local_id)
            self.shared_ids[local_id] = len(self.local_ids[value.slot]) - 1

    def intern(self, value: SerializedValue) -> int:
        """Return the local ID of a value from another process. Raises CorruptDataError."""
        return self.tables.intern(value.slot, deserialize_value(value.data))

    @property
    def shared_ids(self) -> I32:
        """The cluster-wide ID of each value that this process has interned, or -1 if it has
        none.
        """
        missing = len(self.tables.values) - len(self._shared_ids)
        if missing > 0:
            self._shared_ids = np.concatenate(
                [self._shared_ids, np.full(max(missing, len(self._shared_ids)), -1, np.int32)]
            )
        return self._shared_ids

    def serialize(self, local_id: int) -> SerializedValue:
        slot, value = self.tables.slots[local_id], self.tables.values[local_id]
        return SerializedValue(
            slot,
            struct.pack("<QQ", *keys(self.tables.model.layout.slots[slot].name, value)),
            serialize_value(value),
        )

    def encoding_table(
        self, shared_counts: Sequence[int], is_used: U8
    ) -> tuple[I32, list[int], list[SerializedValue]]:
        """Renumber this process's interned values, so that states can be sent to another process.

        All processes know the first `shared_counts[v]` values of state variable v. Any other value
        marked in `is_used` gets the next free number and must be sent along. Returns the new number
        for each local ID, the count of numbers per variable, and the values to send along.
        """
        block_ids = self.shared_ids[: len(self.tables.values)].copy()
        limits = np.array(shared_counts, np.int32)[self.tables.slots]
        unknown = np.flatnonzero(
            (is_used[: len(block_ids)] > 0) & ((block_ids < 0) | (block_ids >= limits))
        ).tolist()
        counts, extra_values = list(shared_counts), []
        for local_id in unknown:
            value = self.serialize(local_id)
            block_ids[local_id] = counts[value.slot]
            counts[value.slot] += 1
            extra_values.append(value)
        return block_ids, counts, extra_values

    def decoding_table(
        self, shared_counts: Sequence[int], extra_values: Iterable[SerializedValue], widths: bytes
    ) -> tuple[I32, I64]:
        """Return a table from the value numbers in received states to this process's value IDs.

        The table has one section per state variable, padded with -1 to 2**width entries; the second
        result holds their offsets. A section lists the values that all processes know
        (`shared_counts`), then those sent along (`extra_values`). Raises CorruptDataError.
        """
        ids = [self.local_ids[slot][:count] for slot, count in enumerate(shared_counts)]
        for value in extra_values:
            ids[value.slot].append(self.intern(value))
        for width, slot_ids in zip(widths, ids, strict=True):
            slot_ids.extend([-1] * ((1 << width) - len(slot_ids)))
        offsets = np.cumsum([0, *map(len, ids)])[:-1].astype(np.int64)
        return np.array([local_id for slot_ids in ids for local_id in slot_ids], np.int32), offsets
