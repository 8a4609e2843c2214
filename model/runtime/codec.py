"""Encode the messages of user-defined nodes as JSON, and decode them with their exact types.

    Ping(3)          {"kind": "Ping", "n": 3}
    ("put", 1)       ["put", 1]
    frozenset({2})   {"kind": "frozenset", "of": [2]}

Unlike pickle, the decoder builds only standard value types and what the network's code mentions.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import fields, is_dataclass
from enum import Enum
from importlib import import_module
from math import isfinite, nan
from typing import Any

from roamcheck.model.compiler.channels import sort_key
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.added_fields import unhashed_names
from roamcheck.nodes.values.identity import attributes, is_same, memoize

from .definitions import definitions, is_reference

TYPE = "$type"  # replaces the key "kind" where a field has that name
MAX_PLAIN_INT_BITS = 4096  # Python refuses to parse very long decimal numbers
VALUE_MODULES = ("datetime", "decimal", "fractions", "ipaddress", "pathlib", "uuid")
Conversion = Callable[[Any], Any]
# The types that are written as {"kind": name, "of": content}. Each has a function from a value to
# its content, and the inverse function.
BUILT_IN: dict[type, tuple[Conversion, Conversion]] = {
    frozenset: (lambda value: tuple(sorted(value, key=sort_key)), frozenset),
    set: (lambda value: tuple(sorted(value, key=sort_key)), set),
    list: (tuple, list),
    dict: (lambda value: tuple(value.items()), dict),
    frozendict: (lambda value: tuple(value.items()), frozendict),
    bytes: (bytes.hex, bytes.fromhex),
    int: (hex, lambda text: int(text, 16)),
    float: (repr, lambda text: nan if text == "nan" else float(text)),
    complex: (lambda value: (value.real, value.imag), lambda parts: complex(*parts)),
    range: (lambda value: (value.start, value.stop, value.step), lambda parts: range(*parts)),
    re.Pattern: (lambda value: (value.pattern, value.flags), lambda parts: re.compile(*parts)),
    type(...): (lambda _: None, lambda _: ...),
}
DECODERS = {kind.__name__: decode for kind, (_, decode) in BUILT_IN.items()}
# The built-ins that messages may extend.
BASES = (tuple, frozenset, frozendict, str, bytes, int, float, dict)


class MessageCodec:
    """Converts messages to and from JSON data, given the classes and constants that may occur.

    Classes with the same name are told apart by a number, as in `Ping#2`.
    """

    def __init__(self, known: Iterable[Any]) -> None:
        # `by_name` maps a name in JSON to its class or constant. `names` maps the object's `id`
        # back.
        self.by_name: dict[str, Any] = {}
        self.names: dict[int, str] = {}  # by address
        counts = Counter[str]()
        for value in {id(value): value for value in known}.values():
            name = getattr(value, "__name__", f"{type(value).__name__} object")
            counts[name] += 1
            name = name if counts[name] == 1 else f"{name}#{counts[name]}"
            self.by_name[name] = value
            self.names[id(value)] = name
        # `encode_instance` tests each encoding by rebuilding the object, so cache its results.
        self.encoded_instance = memoize(self.encode_instance, 5_000)

    def encode(self, value: Any) -> Any:
        """Return JSON data. Raises ModelError if another process could not rebuild the value."""
        kind = type(value)
        if kind is str or kind is bool or value is None or (kind is float and isfinite(value)):
            return value
        # A longer int is written in hexadecimal below, as Python may refuse to parse its decimals.
        if kind is int and value.bit_length() <= MAX_PLAIN_INT_BITS:
            return value
        if kind is tuple:
            return [self.encode(part) for part in value]
        # Each entry is (convert to encodable content, convert back).
        if kind in BUILT_IN:
            return {"kind": kind.__name__, "of": self.encode(BUILT_IN[kind][0](value))}
        # A known class or constant is sent by name.
        if id(value) in self.names:
            return {"$ref": self.names[id(value)]}
        return self.encoded_instance(value)

    def encode_instance(self, value: Any) -> dict[str, Any]:
        """Encode an object as its class name and parts, such as the constructor's fields.

        Use the first set of parts that rebuilds the object exactly. The class must be known to the
        codec or come from VALUE_MODULES. Its name goes under "kind", or under TYPE if a part is
        called "kind".
        """
        kind = type(value)
        name = self.names.get(id(kind))
        module = kind.__module__.partition(".")[0]
        if module in VALUE_MODULES:
            name = f"{module}.{kind.__name__}"
        for parts in () if name is None else decompositions(value):
            if rebuilds(value, parts):
                data = {key: self.encode(part) for key, part in parts.items()}
                return {TYPE if "kind" in parts else "kind": name, **data}
        raise ModelError(
            f"{value!r} cannot be sent: another process cannot rebuild this {kind.__name__};"
            " use a frozen dataclass or a module-level constant"
        )

    def decode(self, data: Any) -> Any:
        """Return the value that JSON data encodes. Raises ValueError for unknown types or fields.

        A list becomes a tuple, and "$ref" names a known class or constant. Any other dict has its
        type under "kind", or under TYPE if a field is called "kind". A built-in type has its
        content under "of".
        """
        if isinstance(data, list):
            return tuple([self.decode(part) for part in data])
        if not isinstance(data, dict):
            return data
        if "$ref" in data:
            return self.resolve(str(data["$ref"]))
        tag = TYPE if TYPE in data else "kind"
        name = str(data.get(tag))
        parts = {key: self.decode(part) for key, part in data.items() if key != tag}
        try:
            if name in DECODERS and parts.keys() == {"of"}:
                return DECODERS[name](parts["of"])
            return build(self.resolve(name), parts)
        except Exception as error:  # a constructor may raise anything
            raise ValueError(f"invalid value of kind {name!r}: {error}") from None

    def resolve(self, name: str) -> Any:
        """Return the class or constant with this name. Raises ValueError."""
        # A standard value type is named like "datetime.date"; no other module is ever imported.
        module, _, member = name.partition(".")
        kind = getattr(import_module(module), member, None) if module in VALUE_MODULES else None
        if isinstance(kind, type):
            return kind
        if name not in self.by_name:
            raise ValueError(f"unknown kind {name!r}")
        return self.by_name[name]


def decompositions(value: Any) -> Iterator[dict[str, Any]]:
    """Yield the parts from which `build` might rebuild the value, the most readable first.

    Plain keys are constructor fields or an enum member's name. "$args" holds positional arguments.
    "$state" holds attributes to set without the constructor, and "$content" the value of a built-in
    base class. Standard types such as dates try "$state" last. An object that compares by address
    has no decomposition.
    """
    kind = type(value)
    if isinstance(value, Enum):
        yield {"name": value.name}
        yield {"$args": (value.value,)}  # a combination of flags
    elif not is_reference(value):
        if (names := field_names(kind)) is not None:
            optional = unhashed_names(kind)  # earlier releases reject such a field
            yield {n: getattr(value, n) for n in names if n not in optional or getattr(value, n)}
        state = {"$state": tuple(sorted(attributes(value).items()))}
        if base := base_of(kind):
            # `str(value)` would call a subclass's own `__str__`.
            state["$content"] = str.__str__(value) if base is str else base(value)  # type: ignore[assignment]
        if kind.__module__.partition(".")[0] not in VALUE_MODULES:
            yield state
        yield {"$args": (str(value),)}
        # The constructor's arguments, as pickle's protocol 4 would store them.
        with suppress(TypeError):
            yield {"$args": value.__reduce_ex__(4)[1]}
        yield state


def build(kind: Any, parts: Mapping[str, Any]) -> Any:
    """Return an instance of a value type. `$state` bypasses its constructor.

    `parts` holds "$args" (positional arguments), an enum member's "name", "$state" (attribute
    pairs, with "$content" for the value of a built-in base class), or else the constructor's
    fields.
    """
    if not isinstance(kind, type) or not is_value_type(kind):
        raise ValueError("expected a class whose instances compare by value")
    if "$args" in parts:
        return kind(*parts["$args"])
    if issubclass(kind, Enum):
        return kind[parts["name"]]
    if "$state" in parts:
        base = base_of(kind)
        value: Any = base.__new__(kind, parts["$content"]) if base else object.__new__(kind)
        # Unlike the immutable bases, a dict takes no content in `__new__`.
        if base is dict:
            dict.update(value, parts["$content"])
        for name, part in parts["$state"]:
            object.__setattr__(value, name, part)
        return value
    names = field_names(kind) or ()
    if parts.keys() | unhashed_names(kind) != set(names):
        raise ValueError(f"expected the fields {[*names]}, got {[*parts]}")
    return kind(**parts)


def rebuilds(value: Any, parts: Mapping[str, Any]) -> bool:
    """Return whether `build` reconstructs exactly `value` from `parts`."""
    try:
        return is_same(build(type(value), parts), value)
    except Exception:  # a constructor may raise anything
        return False


def is_value_type(kind: Any) -> bool:
    """Return whether instances compare by value, not by address."""
    return issubclass(kind, Enum) or kind.__eq__ is not object.__eq__


def base_of(kind: type) -> Any:
    """Return the built-in type in BASES that a class extends, or None."""
    return next((base for base in BASES if issubclass(kind, base)), None)


def field_names(kind: type) -> tuple[str, ...] | None:
    """Return the constructor's fields of a dataclass or NamedTuple; None for other classes."""
    if is_dataclass(kind):
        return tuple(field.name for field in fields(kind) if field.init)
    return getattr(kind, "_fields", None)


def network_definitions(layout: NodeLayout) -> list[Any]:
    """Return the classes and constants that the network's nodes and moves can send."""
    assert isinstance(layout, NetworkLayout), "scenarios have a fixed set of message types"
    nodes = [node for initial in layout.initial_nodes for node in initial.values()]
    return definitions(nodes, layout.moves, layout.may, layout.net.settles, layout.net.environment)


def matches(logged: Any, expected: Any) -> bool:
    """Return whether logged JSON equals the expected JSON. `logged` may omit the key `$type`.

    Unlike with `==`, True differs from 1.
    """
    if isinstance(logged, dict) and isinstance(expected, dict):
        return logged.keys() | {TYPE} == expected.keys() | {TYPE} and all(
            matches(value, expected.get(key)) for key, value in logged.items()
        )
    if isinstance(logged, list) and isinstance(expected, list):
        return len(logged) == len(expected) and all(map(matches, logged, expected))
    return bool(logged == expected) and isinstance(logged, bool) == isinstance(expected, bool)
