"""Encode messages that are mutable objects as JSON, and decode them, for real runs and logs.

This extends `MessageCodec`, which handles immutable values. Some messages and their JSON:

    {"vote": 1}              {"vote": 1}
    Entry(term=2)            {"kind": "Entry", "term": 2}
    (log, log)               [{"kind": "list", "of": [], "$id": 0}, {"$same": 0}]

A mutable object is decoded by filling in an empty instance, so its constructor does not run.

The other types are written like this:

    an enum member           {"kind": "Colour", "name": "RED"}
    list, set, frozenset, bytes, complex, range, infinity
                             {"kind": "list", "of": [2]}
    {1: "a"}                 {"kind": "dict", "of": [[1, "a"]]}
    Decimal, Fraction, date, UUID, path, IP address, combined flags
                             {"kind": "decimal.Decimal", "$args": ["1.10"]}
    another value object     {"kind": "Money", "$state": [["cents", 5]]}
    class, function, sentinel
                             {"$ref": "Ping"}

If an object has a field called `kind`, the name of its class goes into `$type`. If two classes are
both called `Ping`, the second is `Ping#2`. A dict takes the form with `"of"` if a key is not a
string, begins with `$`, or is `kind`, `took` or `welcome`.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable
from dataclasses import fields, is_dataclass
from types import SimpleNamespace
from typing import Any

from roamcheck.model.compiler.channels import sort_key
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.snapshot import Packet
from roamcheck.nodes.values.identity import attributes, is_standard

from .codec import TYPE, Conversion, MessageCodec, is_value_type, network_definitions
from .containers import CONTAINERS, content_of, refill
from .live import node_classes

STANDARD_TYPES = (*CONTAINERS, Counter, defaultdict, SimpleNamespace)
RESERVED_KEYS = ("kind", "took", "welcome")  # "took" and "welcome" begin a link's control lines


class ObjectCodec(MessageCodec):
    """A codec that preserves the aliases and cycles within one message."""

    def __init__(self, known: Iterable[Any]) -> None:
        """Accept the standard containers, and the classes and constants in `known`.

        `encoded` (by address) and `decoded` hold the mutable objects seen so far in the current
        message. `is_in_message` is set while one is being converted.
        """
        super().__init__([*STANDARD_TYPES, *known])
        self.encoded_instance = self.encode_instance  # a cached result would hide aliases
        self.encoded: dict[int, tuple[int, Any, dict[str, Any]]] = {}  # number, object and data
        self.decoded: dict[str, Any] = {}  # by `$id`
        self.is_in_message = False

    def encode(self, value: Any) -> Any:
        return self.convert(self.encode_part, value)

    def decode(self, data: Any) -> Any:
        return self.convert(self.decode_part, data)

    def convert(self, conversion: Conversion, value: Any) -> Any:
        """Apply a conversion, and forget the aliases once a whole message is done."""
        # A nested call converts a part of the current message, and shares its aliases.
        if self.is_in_message:
            return conversion(value)
        self.is_in_message = True
        try:
            return conversion(value)
        finally:
            self.encoded = {}
            self.decoded = {}
            self.is_in_message = False

    def encode_part(self, value: Any) -> Any:
        """Encode a value. A mutable object that recurs gets an `$id`, to which `$same` refers."""
        if isinstance(value, Packet):
            return self.encode(value.unpack())
        # Known constants and immutable values have no aliases to preserve.
        if id(value) in self.names or not is_fillable(type(value)):
            return super().encode(value)
        if id(value) in self.encoded:
            number, _, data = self.encoded[id(value)]
            data["$id"] = number
            return {"$same": number}
        data = {}
        # Register it before its parts, so that a cycle finds it. Keeping `value` alive stops its
        # address from being reused.
        self.encoded[id(value)] = len(self.encoded), value, data
        data.update({key: self.encode(part) for key, part in self.parts_of(value).items()})
        return data

    def parts_of(self, value: Any) -> dict[str, Any]:
        """Return the keys of an object's JSON form, with their values not yet encoded.

        A dict with ordinary string keys is written as it is. Otherwise "kind" names the class and
        "of" holds a container's items. They become "$type" and "$of" if an attribute has that name.
        """
        kind = type(value)
        if kind is dict and all(map(is_plain_key, value)):
            return {**value}
        if id(kind) not in self.names:
            raise ModelError(
                f"a {kind.__module__}.{kind.__qualname__} cannot be sent: the receiver does not"
                " know this class; import it in the module that defines the node"
            )
        parts = attributes(value)
        if isinstance(value, CONTAINERS):
            content: Any = content_of(value)
            content = tuple(sorted(content, key=sort_key)) if isinstance(value, set) else content
            parts["$of" if "of" in parts else "of"] = content
        # A deque's limit and an exception's arguments are stored outside the ordinary attributes.
        if isinstance(value, deque):
            parts["$maxlen"] = value.maxlen
        if isinstance(value, BaseException):
            parts["args"] = value.args
        return {TYPE if "kind" in parts else "kind": self.names[id(kind)], **parts}

    def decode_part(self, data: Any) -> Any:
        """Decode a value. An object is registered before it is filled, so cycles resolve.

        "$same" refers to the earlier object with that "$id". The key "kind" or TYPE names the
        class; without one, the data is a plain dict. Constants ("$ref") and immutable values are
        left to the base class.
        """
        if not isinstance(data, dict) or "$ref" in data:
            return super().decode(data)
        if "$same" in data:
            if str(data["$same"]) not in self.decoded:
                raise ValueError(f"no earlier object has the $id {data['$same']!r}")
            return self.decoded[str(data["$same"])]
        tag = TYPE if TYPE in data else "kind"
        kind: Any = self.by_name.get(str(data[tag])) if tag in data else dict
        if not isinstance(kind, type) or not is_fillable(kind):
            return super().decode(data)
        try:
            value = self.decoded[str(data.get("$id"))] = empty_instance(kind)
            parts = {key: self.decode(data[key]) for key in data if key not in (tag, "$id")}
            fill(value, parts if tag in data else {"of": parts.items()})
        except (TypeError, KeyError, AttributeError, OverflowError) as error:
            raise ValueError(f"invalid value of kind {kind.__name__!r}: {error}") from None
        return value


def network_codec(layout: NodeLayout, *extra_types: type) -> MessageCodec:
    """Return the codec for the messages of a user-defined network."""
    codec = ObjectCodec if node_classes(layout) else MessageCodec
    return codec([*extra_types, *network_definitions(layout)])


def is_plain_key(key: object) -> bool:
    return type(key) is str and key not in RESERVED_KEYS and not key.startswith("$")


def is_fillable(kind: Any) -> bool:
    """Return whether instances are mutable, and consist only of items and attributes."""
    if issubclass(kind, (*STANDARD_TYPES, BaseException)):
        return True
    is_frozen = getattr(getattr(kind, "__dataclass_params__", None), "frozen", False)
    # Other standard types may hold hidden state, and frozen values go through the base codec.
    if is_standard(kind) or (is_frozen and is_value_type(kind)):
        return False
    # Another `__new__` may set up state that attributes do not show.
    return kind.__new__ is object.__new__


def empty_instance(kind: Any) -> Any:
    """Allocate an instance without running any of the user's code."""
    base = next(base for base in kind.__mro__ if is_standard(base) and "__new__" in vars(base))
    return base.__new__(kind)


def fill(value: Any, parts: dict[str, Any]) -> None:
    """Give an empty instance the items and attributes that `parts_of` returned.

    A container's items are under "of", or under "$of" if an attribute is called "of". Raises
    AttributeError if a dataclass field is missing.
    """
    if isinstance(value, deque):
        deque.__init__(value, (), parts.pop("$maxlen", None))
    if isinstance(value, CONTAINERS):
        refill(value, parts.pop("$of" if "$of" in parts else "of"))
    for name, part in parts.items():
        # Received data must not replace the object's class or its whole namespace.
        if name in ("__class__", "__dict__"):
            raise AttributeError(f"{name} cannot be set")
        object.__setattr__(value, name, part)
    for field in fields(value) if is_dataclass(value) else ():
        if field.init and field.name not in parts:
            raise AttributeError(f"the field {field.name} is missing")
