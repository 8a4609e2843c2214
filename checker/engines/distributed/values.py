"""Values on their way between processes: as data that runs nothing when it is read, and by numbers
on which all processes agree.

A value that everyone knows goes by its *shared number*, which counts the values of its slot in
the order in which the driver heard of them.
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
from roamcheck.checker.engines.compiled.tables import Tables
from roamcheck.model.interface import Slot, Value
from roamcheck.spec.errors import ModelError
from roamcheck.spec.identity import is_same

HEAD = struct.Struct("<HI16s")


class Damaged(Exception):
    """A file does not hold what was written to it; one line."""


class Content(NamedTuple):
    """A value of a slot: a key that tells it from every other one, and itself as data."""

    slot: Slot
    key: bytes
    data: bytes


def to_data(value: Value) -> bytes:
    """Return JSON in which each list begins with its type. Raises ModelError if that is lossy."""
    with suppress(TypeError, Damaged):
        data = json.dumps(parts_of(value), separators=(",", ":")).encode()
        if is_same(from_data(data), value):
            return data
    raise ModelError(
        f"{value!r} cannot be sent to Spark executors; use None, numbers, strings, tuples,"
        " frozensets, and module-level enums and frozen dataclasses"
    )


def from_data(data: bytes) -> Value:
    """The value.  Raises Damaged."""
    try:
        value: Value = made_of(json.loads(data))
        return value
    except Exception as error:  # whatever comes of octets that nobody wrote
        raise Damaged(f"a value cannot be read: {error}") from None


def parts_of(value: Any) -> Any:
    """What JSON can hold."""
    kind = type(value)
    name = f"{kind.__module__}:{kind.__qualname__}"
    if issubclass(kind, Enum):
        return [name, value.name]
    if value is None or issubclass(kind, str | int | float):
        return value
    if issubclass(kind, tuple | frozenset):
        return [name, *map(parts_of, value)]
    return [name, *(parts_of(getattr(value, field.name)) for field in fields(value))]


def made_of(parts: Any) -> Any:
    """The value, made without a call of what its type defines.  Raises whatever does not fit."""
    if not isinstance(parts, list | dict):
        return parts
    kind = kind_of(parts[0])
    if issubclass(kind, Enum):
        return kind[parts[1]]
    inside = [made_of(part) for part in parts[1:]]
    if issubclass(kind, tuple):
        return tuple.__new__(kind, inside)
    if issubclass(kind, frozenset):
        return frozenset.__new__(kind, inside)
    made = object.__new__(kind)
    for field, part in zip(fields(kind), inside, strict=True):
        object.__setattr__(made, field.name, part)
    return made


@cache
def kind_of(name: str) -> Any:
    """A type of values that the model has brought along.  Raises Damaged."""
    module, _, path = name.partition(":")
    found: Any = sys.modules.get(module)
    for part in path.split("."):
        found = getattr(found, part, None)
    if isinstance(found, type) and (
        is_dataclass(found) or issubclass(found, Enum | frozenset | tuple)
    ):
        return found
    raise Damaged(f"{name} is no value of a state")


def joined(contents: Iterable[Content]) -> bytes:
    """Contents as octets."""
    return b"".join(HEAD.pack(one.slot, len(one.data), one.key) + one.data for one in contents)


def parted(octets: bytes) -> list[Content]:
    """Contents of octets.  Raises Damaged."""
    found, at = [], 0
    try:
        while at < len(octets):
            slot, length, key = HEAD.unpack_from(octets, at)
            at += HEAD.size + length
            found.append(Content(slot, key, octets[at - length : at]))
    except struct.error:
        raise Damaged("the values of a block end too early") from None
    return found


class Shared:
    """The shared numbers, as the driver gives them out."""

    def __init__(self, slots: int) -> None:
        self.known: list[set[bytes]] = [set() for _ in range(slots)]

    @property
    def counts(self) -> list[int]:
        """By slot, how many values it has."""
        return [len(some) for some in self.known]

    def add(self, contents: Iterable[Content]) -> list[Content]:
        """Those that are new, in the order of their shared numbers, which
        depends on nothing but what was there.
        """
        new: list[Content] = []
        for one in sorted(contents, key=lambda one: (one.slot, one.key)):
            if one.key not in self.known[one.slot]:
                self.known[one.slot].add(one.key)
                new.append(one)
        return new


class Translation:
    """Between the shared numbers and those of this process's tables."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        self.own: list[list[int]] = [[] for _ in tables.numbers]  # by slot and shared number
        self._shared = np.full(1 << 10, -1, np.int32)  # by own number

    def learn(self, contents: Iterable[Content]) -> None:
        """The values with the shared numbers that follow.  Raises Damaged."""
        for one in contents:
            number = self.own_number(one)
            self.own[one.slot].append(number)
            self.shared[number] = len(self.own[one.slot]) - 1

    def own_number(self, one: Content) -> int:
        """Of a value of another process.  Raises Damaged."""
        return self.tables.number(one.slot, from_data(one.data))

    @property
    def shared(self) -> Any:
        """By own number, the shared one or -1."""
        more = len(self.tables.values) - len(self._shared)
        if more > 0:
            self._shared = np.concatenate(
                [self._shared, np.full(max(more, len(self._shared)), -1, np.int32)]
            )
        return self._shared

    def content(self, number: int) -> Content:
        """The value with an own number."""
        slot, value = self.tables.slots[number], self.tables.values[number]
        return Content(
            slot,
            struct.pack("<QQ", *keys(self.tables.model.layout.slots[slot].name, value)),
            to_data(value),
        )

    def numbering(self, base: Sequence[int], marks: Any) -> tuple[Any, list[int], list[Content]]:
        """Numbers for the values that are marked: by own number; how many each slot has;
        and what is not among the first `base` of them.
        """
        number = self.shared[: len(self.tables.values)].copy()
        base_of = np.array(base, np.int32)[self.tables.slots]
        unknown = np.flatnonzero(
            (marks[: len(number)] > 0) & ((number < 0) | (number >= base_of))
        ).tolist()
        counts, extra = list(base), []
        for own in unknown:
            content = self.content(own)
            number[own] = counts[content.slot]
            counts[content.slot] += 1
            extra.append(content)
        return number, counts, extra

    def values_of(
        self, base: Sequence[int], extra: Iterable[Content], widths: bytes
    ) -> tuple[Any, Any]:
        """The own numbers by slot and number, one slot after the other, and where each slot begins;
        `extra` follows on the first `base`.

        What the widths of the slots have room for beyond is -1.  Raises Damaged.
        """
        found = [self.own[slot][:known] for slot, known in enumerate(base)]
        for one in extra:
            found[one.slot].append(self.own_number(one))
        for width, some in zip(widths, found, strict=True):
            some.extend([-1] * ((1 << width) - len(some)))
        begin = np.cumsum([0, *map(len, found)])[:-1].astype(np.int64)
        return np.array([number for some in found for number in some], np.int32), begin
