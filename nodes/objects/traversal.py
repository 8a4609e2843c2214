"""Save ("freeze") a graph of Python objects as nested tuples, so that states can be compared.

The result is a form. An *atom* is a term that is None, a str, an int or bytes.

Graphs that differ only in their addresses must get the same form. So objects are numbered in
breadth-first order, and each reference becomes a link to that number. A value whose identity does
not matter, such as a tuple or a date, is written inline.

The order of a set depends on hashes and addresses, so its members are sorted by their own forms.
Sets of objects are visited last. By then, a member that is also referenced elsewhere has a number,
which distinguishes it from an equal member.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import lru_cache
from types import FunctionType
from typing import Any

from roamcheck import native
from roamcheck.nodes.support.inspection import own_dict
from roamcheck.nodes.support.records import record

from .adapters import FRAMES
from .class_layout import CACHED_HASH, ClassLayout
from .forms import (
    ATOMS,
    BOOL,
    DOUBLE,
    FLOAT,
    LINK,
    MAPPING,
    OPAQUE,
    OWN_DICT,
    SEQUENCE,
    SET,
    TUPLE,
    Form,
    Record,
    Term,
    UnsupportedState,
    form_bytes,
)
from .references import References

TRUE = (BOOL, 1)  # tagged, because True == 1
FALSE = (BOOL, 0)
MAX_DEPTH = 16  # A value that is nested more deeply gets a record of its own.
# The `unordered` option writes at most this many immutable objects inline. Without a limit, a cycle
# would be copied forever.
MAX_COPIES = 10_000
# How many levels of nested sets of objects a sort key describes. A deeper set gives only its size.
MAX_KEY_NESTING = 2


@record(slots=True)
class FreezeOptions:
    """The options for freezing a value. The function `freeze` describes the first three.

    With `unordered`, the order of dict entries and attributes does not affect the form.
    """

    unordered: bool = False
    ignore: Collection[str] = ()
    copies_containers: bool = False
    copies_frozen: bool = False  # frozen constants are copied instead of referenced
    shared_dicts: Collection[int] = ()  # addresses of instance dicts that need their own records


def run_freezer(
    value: object, references: References, options: FreezeOptions
) -> tuple[Freezer, Form]:
    """Return the `Freezer` and the form of a value.

    If the `__dict__` of some object turns out to be shared, the value is frozen a second time.
    """
    freezer = FastFreezer(references, options)
    form = freezer.run(value)
    if shared := freezer.shared_dicts():
        freezer = FastFreezer(references, replace(options, shared_dicts=shared))
        form = freezer.run(value)
    return freezer, form


class Freezer:
    """One traversal, which turns an object graph into its form.

    `references` gives names to code and constants. In the methods, `layout` says how to read the
    instances of a class, and `name` is that class's name.

    To sort a set, a nested Freezer computes the form of each member. Its `outer` lists the
    enclosing traversals.
    """

    def __init__(
        self, references: References, options: FreezeOptions, outer: tuple[Freezer, ...] = ()
    ) -> None:
        self.references = references
        self.options = options
        self.outer = outer
        self.links: dict[int, Term] = {}  # the link to each numbered object, by its address
        self.objects: list[tuple[Any, ClassLayout, str]] = []  # by record number
        self.postponed: deque[int] = deque()  # the numbers of containers whose keys need sorting
        self.instance_dicts: list[int] = []  # the address of each object's `__dict__`
        self.unreadable: list[tuple[Record, str]] = []  # placeholder records, with the reason
        self.depth = 0  # how deeply the current term is nested
        self.copies = 0  # how many immutable objects an unordered form has written inline
        self.needs_trial = False  # whether to thaw a copy, to test that no state is lost
        # The flags below describe the value. `freeze` copies them into its result, `Frozen`.
        self.is_thawable = True
        self.has_order = False
        self.holds_node = False

    def run(self, value: object) -> Form:
        """Return the form of `value`. Sets of objects are recorded last."""
        form = [*self.terms([value])]  # the root comes first, so record n is at index n + 1
        objects = self.objects  # grows as the records meet new objects
        while True:
            while (number := len(form) - 1) < len(objects):
                value, layout, name = objects[number]
                if layout.adapter.read and self.sorts_objects(value, layout):
                    self.postponed.append(number)
                    # A placeholder, replaced below once no other record is pending.
                    form.append(None)
                else:
                    form.append(self.record(value, layout, name))
            if not self.postponed:
                return tuple(form)
            number = self.postponed.popleft()
            form[number + 1] = self.record(*objects[number])

    def shared_dicts(self) -> set[int]:
        """Return the address of each `__dict__` that is referenced by more than its owner."""
        addresses = set(self.instance_dicts)
        shared = (self.links.keys() & addresses) | (self.references.constants.keys() & addresses)
        # A repeated address means that several objects have the same `__dict__`.
        if len(addresses) < len(self.instance_dicts):
            shared.update(key for key, uses in Counter(self.instance_dicts).items() if uses > 1)
        return shared

    def terms(self, values: Iterable[Any]) -> tuple[Term, ...]:
        term = self.term
        return tuple([value if type(value) in ATOMS else term(value) for value in values])

    def term(self, value: Any) -> Term:
        """Return the term of a value that is not an atom."""
        kind = type(value)
        if kind is bool:
            return TRUE if value else FALSE
        if kind is tuple:
            return self.tuple_term(value)
        if kind is float:
            return FLOAT, DOUBLE.pack(value)  # as bits, because 0.0 == -0.0 and NaN != NaN
        address = id(value)
        references = self.references
        if known := references.terms.get(address) or self.links.get(address):
            return known
        layout, name = references.classes.get(kind) or references.describe(kind)
        if layout.is_program and (known := references.term(value)):
            return known
        # A bare `object()` may be a standard module's sentinel, which must not be copied.
        if kind is object and address not in references.constants:
            references.add_sentinels()
        if layout.is_node:
            self.holds_node = True
        if not layout.has_identity:
            return references.constants.get(address) or self.inline(value, layout, name)
        # With `unordered`, write immutable values inline, so that it does not matter whether two
        # equal values are one object.
        if layout.is_frozen:
            self.has_order = True
            if self.options.unordered and self.copies < MAX_COPIES:
                self.copies += 1
                return self.inline(value, layout, name)
        # A module-level constant is held by name, unless the options ask for a copy.
        if address in references.constants and not (
            (self.options.copies_containers and is_container(layout))
            or (self.options.copies_frozen and layout.is_frozen)
        ):
            return references.constants[address]
        for freezer in self.outer:  # reuse the numbers given by enclosing traversals
            if address in freezer.links:
                # The nesting level tells apart the record numbers of different traversals.
                return len(freezer.outer), freezer.links[address]
        link = self.links[address] = LINK, len(self.objects)
        self.objects.append((value, layout, name))
        return link

    def tuple_term(self, value: tuple[Any, ...]) -> Term:
        """Return the term of a plain tuple. A tuple of atoms is not copied."""
        if ATOMS.issuperset(map(type, value)):
            return TUPLE, value
        # Deeper nesting could overflow the stack. At this depth, `inline` queues the tuple for a
        # record of its own and returns a link to it, so nothing is lost.
        if self.depth >= MAX_DEPTH:
            return self.inline(value, *self.references.describe(tuple))
        self.depth += 1
        items = self.terms(value)
        self.depth -= 1
        return TUPLE, items

    def inline(self, value: Any, layout: ClassLayout, name: str) -> Term:
        """Return the term of an object such as a date, which is saved by value even if it is
        shared.
        """
        if layout.kind is tuple and type(value) is not tuple:  # the checker's `ExactTuple`
            return self.tuple_term(tuple(value))
        # Queue the value for a numbered record, which bounds the recursion and lets a set of
        # objects be sorted last. The link is not put in `self.links`, so the form does not show
        # whether the value is shared.
        if self.depth >= MAX_DEPTH or self.sorts_objects(value, layout):
            self.objects.append((value, layout, name))
            return LINK, len(self.objects) - 1
        self.depth += 1
        record = self.record(value, layout, name)
        self.depth -= 1
        return record

    def record(self, value: Any, layout: ClassLayout, name: str) -> Record:
        """Return the record of an object: its built-in content and its attributes, as terms."""
        adapter = layout.adapter
        content: tuple[Term, ...] = ()
        try:
            attributes = self.attributes(value, layout) if layout.has_dict or layout.slots else None
            parts = adapter.read(value) if adapter.read else None
        except MemoryError, RecursionError:
            raise
        except Exception as error:  # a C type may refuse in any way
            return self.unreadable_record(layout.kind, name, error)
        if parts is not None:
            content = self.content(value, layout, parts)
            # The variables of an unfinished generator or coroutine serve as its attributes.
            if layout.base in FRAMES and content:
                frame = getattr(value, FRAMES[layout.base])
                attributes = dict(sorted(frame.f_locals.items()))
        if not attributes:
            return adapter.style, name, content, (), ()
        names, is_complete = self.attribute_names(attributes)
        values = attributes.values() if is_complete else map(attributes.__getitem__, names)
        return adapter.style, name, content, names, self.terms(values)

    def unreadable_record(self, kind: type, name: str, error: Exception) -> Record:
        """Return a placeholder for an object whose state cannot be read, and note the reason."""
        reason = f"a {kind.__module__}.{kind.__name__}, whose state cannot be read"
        record = OPAQUE, name, (), (), ()
        self.unreadable.append((record, str(error) if type(error) is UnsupportedState else reason))
        self.is_thawable = False
        return record

    def content(self, value: Any, layout: ClassLayout, parts: Any) -> tuple[Term, ...]:
        """Return the terms of an object's built-in `parts`, sorted if order does not matter."""
        style = layout.adapter.style
        if style == SET:
            members = parts
            # In an asyncio `Program`, a set whose order is reproducible keeps that order as part of
            # the state, like a dict.
            if (hashes := self.references.hashes) and hashes.has_fixed_order(members):
                self.has_order |= len(members) > 1
                if not self.options.unordered:
                    return self.terms(members)
            parts = [members[n] for n in self.order(members)] if members[1:] else members
            if len(parts) < len(members):  # nested beyond MAX_KEY_NESTING
                return (len(members),)
        elif style == MAPPING:
            # The parts are the default factory, then keys and values: three for a single entry.
            if len(parts) > 3 and is_plain_mapping(layout):
                self.has_order = True
                if self.options.unordered:
                    order = self.order(parts[1::2])
                    parts = [parts[0], *[p for n in order for p in parts[2 * n + 1 : 2 * n + 3]]]
        elif style == OPAQUE:
            self.is_thawable = False
        elif layout.base is FunctionType:
            # A closure's content starts with its code, which is held by name.
            parts = self.references.code_of(value), *parts
        elif layout.adapter.needs_trial:
            self.needs_trial = True
        return self.terms(parts)

    def attributes(self, value: Any, layout: ClassLayout) -> dict[str, Any]:
        """Return the instance attributes and slots, bypassing the class's attribute hooks."""
        stored: dict[str, Any] = {}
        if layout.has_dict:
            stored = own_dict(value)
            # A `__dict__` that is shared, or has unusual keys, is frozen as a dict in its own
            # right.
            if id(stored) in self.options.shared_dicts or not are_names(tuple(stored)):
                stored = {OWN_DICT: stored}
            elif not (layout.is_frozen and self.options.unordered):
                self.instance_dicts.append(id(stored))
            if layout.views:
                stored = {key: part for key, part in stored.items() if key not in layout.views}
            # With several attributes, the order in which they were set can differ between equal
            # objects.
            if len(stored) > 1:
                self.has_order = True
            # Clear the hash that `attrs` caches, since it depends on the hash seed. `attrs` will
            # recompute it.
            if CACHED_HASH in stored:
                stored = stored | {CACHED_HASH: None}
        if layout.slots:
            stored = dict(stored)
            for name, slot in layout.slots.items():
                try:
                    part = slot.__get__(value)
                except AttributeError:
                    continue
                # A nullable slot, which only exceptions have, reads as None while it is unset.
                if part is not None or name not in layout.nullable:
                    stored[name] = None if name[1:] == CACHED_HASH else part
        return stored

    def attribute_names(self, attributes: dict[str, Any]) -> tuple[tuple[str, ...], bool]:
        """Return (the attribute names to store, whether the options leave the names as they
        are).
        """
        names = tuple(attributes)
        options = self.options
        if options.ignore:
            names = kept_names(names, tuple(options.ignore))
            # An object cannot be rebuilt from a form that omits some of its attributes.
            self.is_thawable &= len(names) == len(attributes)
        return shared_names(names, options.unordered), not (options.ignore or options.unordered)

    def sorts_objects(self, value: Any, layout: ClassLayout) -> bool:
        """Return whether a container must be sorted and has complex keys, such as a set of
        objects.
        """
        is_sorted = layout.adapter.style == SET or (
            self.options.unordered and is_plain_mapping(layout)
        )
        return is_sorted and not self.are_simple([*layout.base.__iter__(value)])

    def are_simple(self, keys: Collection[Any], depth: int = 3) -> bool:
        """Return whether all keys are atoms or shallow tuples of atoms."""
        return ATOMS.issuperset(map(type, keys)) or all(
            type(key) in ATOMS or (type(key) is tuple and depth and self.are_simple(key, depth - 1))
            for key in keys
        )

    def order(self, keys: Any) -> list[int]:
        """Return the indices of `keys` in a sorted order that does not depend on hash values.

        Returns [] for objects nested too deeply in other sets. The caller then stores only a count.
        """
        kinds = set(map(type, keys))
        if kinds == {str} or kinds == {int}:
            ranks = keys
        elif self.are_simple(keys):
            ranks = [*map(form_bytes, keys)]
        elif len(self.outer) > MAX_KEY_NESTING:
            return []
        else:
            ranks = self.object_ranks(keys)
        return sorted(range(len(keys)), key=ranks.__getitem__)

    def object_ranks(self, keys: Collection[Any]) -> list[Any]:
        """Return a sort key for each object, based on its form.

        Objects with equal forms are told apart by the parts that they share with other objects.
        """
        freezers = [self.nested() for _ in keys]
        ranks = [form_bytes(freezer.run(key)) for freezer, key in zip(freezers, keys, strict=True)]
        # Only the outermost traversal breaks ties, and only if there are any.
        if self.outer or len(set(ranks)) == len(ranks):
            return ranks
        # Some keys have equal forms. Compare what they share with the members of all unsorted sets,
        # including this set.
        containers = [self.objects[number] for number in self.postponed]
        groups = [keys, *([*layout.base.__iter__(value)] for value, layout, _ in containers)]
        return [
            (rank, [sorted(map(freezer.relative_form, group)) for group in groups])
            for rank, freezer in zip(ranks, freezers, strict=True)
        ]

    def relative_form(self, value: object) -> bytes:
        """Encode a value, with links to the objects that have been numbered so far."""
        return form_bytes(self.nested().run(value))

    def nested(self) -> Freezer:
        """Return a nested Freezer, which computes the sort key of one set member or dict key."""
        return type(self)(self.references, self.options, (*self.outer, self))


def is_container(layout: ClassLayout) -> bool:
    return layout.adapter.style in (SEQUENCE, MAPPING, SET) or layout.base is bytearray


def is_plain_mapping(layout: ClassLayout) -> bool:
    """Return whether a class is a dict whose `==` ignores order, unlike that of OrderedDict."""
    return layout.adapter.style == MAPPING and layout.base.__eq__ is dict.__eq__


@lru_cache(maxsize=4096)
def are_names(keys: tuple[Any, ...]) -> bool:
    """Return whether the keys of a `__dict__` are strings that cannot be mistaken for slots."""
    return all(isinstance(key, str) and not key.startswith(".") for key in keys)


@lru_cache(maxsize=4096)
def kept_names(names: tuple[str, ...], ignore: tuple[str, ...]) -> tuple[str, ...]:
    return tuple([name for name in names if name.lstrip(".") not in ignore])


@lru_cache(maxsize=4096)
def shared_names(names: tuple[str, ...], is_sorted: bool) -> tuple[str, ...]:
    """Return the attribute names as a cached tuple, which records share to save memory."""
    return tuple(map(str.__str__, sorted(names) if is_sorted else names))


FastFreezer: type[Freezer] = Freezer
if native.is_built():
    from roamcheck.native.extension import FreezerCore

    class NativeFreezer(FreezerCore, Freezer):
        """Freezes common values in native code, and all others with the methods of `Freezer`."""

        shared_names = staticmethod(shared_names)

    FastFreezer = NativeFreezer
