"""Serializes slot values as tagged JSON. Decoding calls no constructor of the model.

The encoding is canonical: it depends neither on the process nor on the hash seed.

    [type, part, ...]                        a tuple, frozenset, dataclass, enum or library value
    {"symbol": name}                         a class, function or sentinel
    {"type": ..., "content": ..., "attributes": ...}    any other object
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection
from dataclasses import fields, is_dataclass
from enum import Enum, Flag
from typing import Any

from roamcheck.checker.engines.compiled.tables.content_keys import Fingerprints, keys
from roamcheck.model.interface import Value
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import ExactTuple, attributes, is_same, is_standard
from roamcheck.nodes.values.set_order import SetView
from roamcheck.nodes.values.snapshot import Digested

from .symbols import SymbolTable, is_symbol

JSON_SCALARS = (type(None), bool, int, float, str)
ALIASES: dict[type, type] = {ExactTuple: tuple, SetView: frozenset}
# Their values are rebuilt by calling the class, which has no side effects.
VALUE_MODULES = ("decimal", "fractions", "datetime", "ipaddress", "pathlib", "uuid")
# By built-in base class: the data from which it rebuilds its part of an instance.
CONTENTS: dict[Any, Callable[[Any], Any]] = {
    tuple: lambda value: (*tuple.__iter__(value),),
    frozenset: lambda value: frozenset(frozenset.__iter__(value)),
    str: str.__str__,
    int: int.__int__,
    float: float.__float__,
    bytes: tuple,
    list: tuple,
    set: frozenset,
    dict: lambda value: (*dict.items(value),),
}
MAX_SHOWN = 120  # characters of a value in an error message


class CorruptDataError(Exception):
    """Stored or shuffled data is missing or corrupt."""


class ValueCodec:
    """Serializes the values of one model. The arguments are those of `SymbolTable`."""

    def __init__(self, root: object = None, modules: Collection[str] = ()) -> None:
        self.symbols = SymbolTable(root, {*modules, *VALUE_MODULES})

    def serialize(self, value: Value) -> bytes:
        """Return the value's encoding. Raises ModelError unless it decodes to the same state."""
        try:
            data = json.dumps(self.encode(value), separators=(",", ":")).encode()
            if is_same(self.deserialize(data), value):
                return data
        except ModelError:  # it has a more specific reason
            raise
        except (TypeError, ValueError, RecursionError, CorruptDataError):
            pass
        shown = repr(value.node if isinstance(value, NodeState) else value)[:MAX_SHOWN]
        raise ModelError(
            f"{shown} cannot be sent to Spark executors; use numbers, strings, tuples, frozensets,"
            " enums and frozen dataclasses, and create no class or function in a handler"
        )

    def deserialize(self, data: bytes) -> Value:
        """Invert `serialize`. Raises CorruptDataError."""
        try:
            value: Value = self.decode(json.loads(data))
            return value
        except Exception as error:  # corrupt bytes can raise anything
            raise CorruptDataError(f"cannot deserialize a state value: {error}") from None

    def encode(self, value: Any, is_node: bool = False) -> Any:
        """Convert a value to JSON data. The address of a node is not part of the state."""
        cls: Any = ALIASES.get(type(value), type(value))
        if cls in JSON_SCALARS:
            return value
        if isinstance(value, Digested):  # identifies it; `SnapshotCodec` also stores its content
            return {"digest": value.digest}
        name = self.symbols.name(cls)
        if cls is tuple:
            return [name, *map(self.encode, value)]
        if cls is frozenset:
            return [name, *sorted(map(self.encode, frozenset.__iter__(value)), key=repr)]
        if isinstance(value, Enum):
            return [name, value._value_ if isinstance(value, Flag) else value._name_]
        if is_symbol(value) and not is_node:
            return {"symbol": self.symbols.name(value)}
        if is_library_value(cls):
            return [name, *map(self.encode, constructor_arguments(value))]
        stored, base = attributes(value), builtin_base(cls)
        if base is tuple and not stored:
            return [name, *map(self.encode, tuple.__iter__(value))]
        parts = {key: self.encode(stored[key], cls is NodeState) for key in sorted(stored)}
        if base is object and is_dataclass(cls) and {*parts} == {f.name for f in fields(cls)}:
            return [name, *(parts[field.name] for field in fields(cls))]
        content = [] if base is object else [self.encode(CONTENTS[base](value))]
        return {"type": name, "content": content, "attributes": parts}

    def decode(self, data: Any) -> Any:
        """Invert `encode`. Bad data may raise anything."""
        if isinstance(data, dict):
            if "symbol" in data:
                return self.symbols.resolve(data["symbol"])
            stored = {name: self.decode(part) for name, part in data["attributes"].items()}
            content = [*map(self.decode, data["content"])]
            return instantiate(self.symbols.resolve(data["type"]), content, stored)
        if not isinstance(data, list):
            return data
        cls, parts = self.symbols.resolve(data[0]), [*map(self.decode, data[1:])]
        if issubclass(cls, Enum):
            return cls(*parts) if issubclass(cls, Flag) else cls[parts[0]]
        if issubclass(cls, tuple):
            return tuple.__new__(cls, parts)
        if cls is frozenset:
            return frozenset(parts)
        if is_library_value(cls):
            return cls(*parts)
        names = [field.name for field in fields(cls)] if is_dataclass(cls) else []
        return instantiate(cls, [], dict(zip(names, parts, strict=True)))


class PortableFingerprints(Fingerprints):
    """Derives Zobrist keys from the serialized value, so that namesakes differ in every process."""

    def __init__(self, codec: ValueCodec) -> None:
        self.codec = codec

    def assign(self, slot_name: str, value: Value) -> tuple[int, int]:
        return keys(slot_name, self.codec.serialize(value))


def is_library_value(cls: type) -> bool:
    return cls in (range, complex) or cls.__module__.partition(".")[0] in VALUE_MODULES


def constructor_arguments(value: Any) -> tuple[Any, ...]:
    """Return the arguments with which the class of a library value rebuilds it."""
    constructor, arguments, *_ = value.__reduce_ex__(4)
    return tuple(arguments) if constructor is type(value) else (str(value),)


def builtin_base(cls: type) -> Any:
    return next((base for base in cls.__mro__ if base in CONTENTS), object)


def instantiate(cls: type, content: list[Any], stored: dict[str, Any]) -> Any:
    """Create an object from the arguments of its built-in base class and its attributes."""
    base = builtin_base(cls)
    if base is object and not is_dataclass(cls) and is_standard(cls):
        raise TypeError(f"{cls.__qualname__} is not defined by the model")
    instance = base.__new__(cls, *content)
    if base.__hash__ is None:
        base.__init__(instance, *content)
    for name, part in stored.items():
        object.__setattr__(instance, name, part)
    return instance
