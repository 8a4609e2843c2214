"""Serialize the parts of a state, such as nodes and channels, to send them between Spark processes.

A value is encoded as a term. To *thaw* a term is to rebuild the value. Processes compare values by
their bytes, so two rules must hold:

* Values that count as the same state get the same bytes. The usual encoder, `freeze`, cannot
  provide that: it records shared references, the order of attributes and cached properties. So here
  a term is a tree, with sorted sets and attributes.
* Different values get different bytes. To ensure that, a value is refused unless thawing its bytes
  gives the same state again.

Thawing calls none of the model's constructors, and the bytes cannot make it call an arbitrary
function.
"""

from __future__ import annotations

import marshal
from collections.abc import Collection, Iterable
from dataclasses import is_dataclass
from enum import Enum, Flag
from typing import Any

from roamcheck.checker.engines.compiled.tables.content_keys import Fingerprints, keys
from roamcheck.model.interface import Value
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.objects import forms
from roamcheck.nodes.objects.class_layout import ClassLayout, class_layout, package
from roamcheck.nodes.objects.forms import ATOMS, Record, Term, UnsupportedState, form_bytes
from roamcheck.nodes.objects.thawing import Thawer
from roamcheck.nodes.snapshot import Digested
from roamcheck.nodes.values.identity import SCALARS, attributes, is_same, is_standard

from .symbols import SymbolTable, is_symbol

DIGESTED = "digested"  # tags the term of a class node or a mutable message
# Thawing may call the constructors of these modules' classes, since they have no side effects.
VALUE_MODULES = ("decimal", "fractions", "datetime", "ipaddress", "pathlib", "uuid")
MAX_SHOWN = 120  # characters of a value in an error message


class CorruptDataError(Exception):
    """Stored or shuffled data is missing or corrupt."""


class ValueCodec:
    """Serializes the values of one model.

    `root` and `modules` tell `SymbolTable` where to find the classes and functions that values
    name.
    """

    def __init__(self, root: object = None, modules: Collection[str] = ()) -> None:
        self.symbols = SymbolTable(root, {*modules, *VALUE_MODULES})

    def serialize(self, value: Value) -> bytes:
        """Return the value's bytes. Raises ModelError unless they thaw to the same state."""
        try:
            data = form_bytes(self.term(value))
            if is_same(self.deserialize(data), value):
                return data
        except ModelError:  # its message is more specific than the one below
            raise
        # These all mean that the value cannot be copied, which is reported below.
        except TypeError, ValueError, RecursionError, UnsupportedState, CorruptDataError:
            pass
        shown = repr(value.node if isinstance(value, NodeState) else value)[:MAX_SHOWN]
        raise ModelError(
            f"{shown} cannot be sent to Spark executors; use numbers, strings, tuples, frozensets,"
            " enums and frozen dataclasses, and create no class or function in a handler"
        )

    def deserialize(self, data: bytes) -> Value:
        """Invert `serialize`. Raises CorruptDataError."""
        try:
            value: Value = ValueThawer(marshal.loads(data), self).run()
            return value
        except Exception as error:  # corrupt bytes can raise anything
            raise CorruptDataError(f"cannot deserialize a state value: {error}") from None

    def term(self, value: Any) -> Term:
        """Return a value as nested tuples, independent of shared references and the hash seed.

        Each tuple begins with a tag for the kind of value. Classes, functions and other objects
        that are compared by address are referred to by name.
        """
        kind: type = type(value)
        # An atom, such as an int or a string, is its own term.
        if kind in ATOMS:
            return value
        if kind is bool:
            return forms.BOOL, int(value)
        if kind is float:
            return forms.FLOAT, forms.DOUBLE.pack(value)
        if kind is tuple or class_layout(kind).kind is tuple:
            return forms.TUPLE, tuple(map(self.term, value))
        # A snapshot of a mutable node or message, which is identified by a hash of its content.
        if isinstance(value, Digested):
            return DIGESTED, value.digest, self.digested_content(value)
        if isinstance(value, Enum):
            # A combination of flags is not a named member, so it is sent as its value.
            member = value._value_ if isinstance(value, Flag) else value._name_
            return forms.ENUM, self.symbols.name(kind), member
        if is_symbol(value):
            return forms.REFERENCE, self.symbols.name(value)
        return self.record(value)

    def record(self, value: object) -> Record:
        """Return the term from which a copy of an object can be built.

        The term is (container style, class name, terms of the built-in content, attribute names,
        terms of the attributes). The name of an attribute in `__slots__` begins with a dot.
        """
        kind: type = type(value)
        # The adapter reads the built-in content, such as the items of a subclass of `list`.
        layout = class_layout(kind)
        adapter = layout.adapter
        # Read the content only if the class is plain data. For other classes, reading may fail, and
        # `ValueThawer` would refuse them anyway.
        parts = adapter.read(value) if adapter.read and is_plain_data(layout) else ()
        content = [*map(self.term, parts)]
        # Sort a set, since its iteration order differs between processes.
        if adapter.style == forms.SET:
            content.sort(key=form_bytes)
        stored = attributes(value) if layout.has_dict or layout.slots else {}
        names, terms = [], []
        for name, part in sorted(stored.items()):
            names.append(f".{name}" if f".{name}" in layout.slots else name)
            # Copy a node even if its class has no `__eq__`, since a node's address is not part of
            # the state.
            is_node = name == "node" and isinstance(value, NodeState) and is_symbol(part)
            terms.append(self.record(part) if is_node else self.term(part))
        class_name = self.symbols.name(layout.kind)
        return adapter.style, class_name, tuple(content), tuple(names), tuple(terms)

    def digested_content(self, value: Digested) -> Term:
        """Return the data, besides its hash, that is sent for a mutable node or message.

        This class sends none. `SnapshotCodec` sends what its `rebuild_digested` needs.
        """
        return None

    def rebuild_digested(self, digest: str, content: Term) -> Digested:
        raise LookupError("the model has no class nodes")


class ValueThawer(Thawer):
    """Thaws one term of a `ValueCodec`."""

    def __init__(self, term: Term, codec: ValueCodec) -> None:
        self.codec = codec
        # The base class takes a table of terms that refer to each other. This term refers to none.
        super().__init__((term,), codec.symbols, sets={})

    def values(self, terms: Iterable[Term]) -> list[Any]:
        """Rebuild the value of each term. A term that is not a tuple is its own value.

        A node or mutable message is encoded as (DIGESTED, digest, content).
        """
        values = []  # a comprehension's stack frame would lower the limit on nesting
        for term in terms:
            if type(term) is not tuple:
                values.append(term)
            elif term[0] == DIGESTED:
                values.append(self.codec.rebuild_digested(*term[1:]))
            else:
                values.append(self.value(term))
        return values

    def layout(self, record: Record) -> ClassLayout:
        """Return the layout of a record's class. Raises TypeError unless it is plain data."""
        _, name, content, *_ = record
        layout = class_layout(self.references.resolve(name))
        if not is_plain_data(layout):
            raise TypeError(f"{name} is not defined by the model")
        # An object that was read through `__reduce__` names the callable that rebuilds it. Allow
        # only the object's own class there.
        if layout.adapter.is_reduced and content[0] != (forms.REFERENCE, name):
            raise TypeError(f"the constructor of {name} is not defined by the model")
        return layout


def is_plain_data(layout: ClassLayout) -> bool:
    """Return whether instances of a class can be created without side effects.

    That is assumed for dataclasses, classes from outside the standard library, built-in containers
    and scalars, and the value types of `VALUE_MODULES`. `layout.base` is the built-in class that
    holds the content, or `object` if there is none.
    """
    if layout.base is object:
        kind = layout.kind
        return is_dataclass(kind) or not is_standard(kind) or package(kind) in VALUE_MODULES
    is_container = layout.adapter.style in (forms.SEQUENCE, forms.SET, forms.MAPPING)
    return is_container or layout.base in (*SCALARS, range) or package(layout.base) in VALUE_MODULES


class PortableFingerprints(Fingerprints):
    """Derives a value's keys for Zobrist hashing from its bytes, so that all processes agree.

    In the base class, the keys of two lambdas, or of two classes with the same name, depend on the
    order in which a process meets them.
    """

    def __init__(self, codec: ValueCodec) -> None:
        self.codec = codec

    def assign(self, slot_name: str, value: Value) -> tuple[int, int]:
        """Return the two 64-bit hash keys of `value` in the named slot."""
        return keys(slot_name, self.codec.serialize(value))
