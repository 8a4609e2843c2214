"""The traversal that builds a form, numbering objects in breadth-first order.

Two graphs that differ only in their addresses must get the same form. So an object with an identity
is numbered when it is first met, and every reference to it becomes a link to that number. A value
without identity, such as a tuple or a date, is written inline.

Sets are the difficulty, because their own order depends on hashes and addresses. Their members are
sorted by their forms, each computed by a nested traversal. Sets of objects are visited last: by
then, a member to which something else refers has a number, which tells it from an equal member.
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

from .adapters import FRAMES, frame_variables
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
MAX_DEPTH = 16  # of nested terms; a deeper value gets a record of its own
MAX_COPIES = 10_000  # of frozen objects in an unordered form, since they may form a cycle
MAX_KEY_NESTING = 2  # a sort key has only the size of the sets of objects below this depth


@record(slots=True)
class FreezeOptions:
    """What a traversal sorts, omits and copies. `freeze` describes the first three."""

    unordered: bool = False
    ignore: Collection[str] = ()
    copies_containers: bool = False
    copies_frozen: bool = False  # frozen constants are copied instead of referenced
    shared_dicts: Collection[int] = ()  # addresses of instance dicts that need their own records


def run_freezer(
    value: object, references: References, options: FreezeOptions
) -> tuple[Freezer, Form]:
    """Freeze a value, and do so again if the `__dict__` of some object turns out to be shared."""
    freezer = FastFreezer(references, options)
    form = freezer.run(value)
    if shared := freezer.shared_dicts():
        freezer = FastFreezer(references, replace(options, shared_dicts=shared))
        form = freezer.run(value)
    return freezer, form


class Freezer:
    """Turns an object graph into its form.

    `references` names code and constants. A `layout` says how to read the instances of a class, and
    `name` is that class's name.

    A set's members are sorted by their forms. Each is computed by a nested Freezer, whose `outer`
    are the traversals that it is part of.
    """

    def __init__(
        self, references: References, options: FreezeOptions, outer: tuple[Freezer, ...] = ()
    ) -> None:
        self.references = references
        self.options = options
        self.outer = outer
        self.links: dict[int, Term] = {}  # by address
        self.objects: list[tuple[Any, ClassLayout, str]] = []  # by record number
        self.postponed: deque[int] = deque()  # the numbers of containers whose keys need sorting
        self.instance_dicts: list[int] = []  # the address of each object's `__dict__`
        self.unreadable: list[tuple[Record, str]] = []  # with the reason
        self.depth = 0  # of the terms being nested
        self.copies = 0  # of frozen objects, written inline in an unordered form
        self.needs_trial = False  # see `Adapter`
        # What the traversal has found; see `Frozen`.
        self.is_thawable = True
        self.has_order = False
        self.has_sets = False
        self.holds_node = False

    def run(self, value: object) -> Form:
        """Return the form. Sets of objects come last, so that aliases tell equal members apart."""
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
        """Return the addresses of the instance dicts to which more than their owner refers."""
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
        # Equal frozen objects may be shared or not. An unordered form hides that by copying them.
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
        for freezer in self.outer:  # in a sort key, an object that has a number is not entered
            if address in freezer.links:
                # The nesting level tells apart the record numbers of different traversals.
                return len(freezer.outer), freezer.links[address]
        link = self.links[address] = LINK, len(self.objects)
        self.objects.append((value, layout, name))
        return link

    def tuple_term(self, value: tuple[Any, ...]) -> Term:
        """Return the term of a plain tuple. One that holds only atoms is reused without a copy."""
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
        """Return the term of an object whose identity does not count."""
        if layout.kind is tuple and type(value) is not tuple:  # one of the SUBSTITUTES
            return self.tuple_term(tuple(value))
        # A numbered record is written later. That bounds the recursion, and lets a set of objects
        # be sorted last. The link is not remembered, so sharing leaves no trace.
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
        except (MemoryError, RecursionError):
            raise
        except Exception as error:  # a C type may refuse in any way
            return self.unreadable_record(layout.kind, name, error)
        if parts is not None:
            content = self.content(value, layout, parts)
            # The variables of an unfinished generator or coroutine serve as its attributes.
            if layout.base in FRAMES and content:
                frame = getattr(value, FRAMES[layout.base])
                attributes = dict(sorted(frame_variables(frame).items()))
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
        """Return the terms of the parts that an adapter has read, sorted if order is no state."""
        style = layout.adapter.style
        if style == SET:
            self.has_sets = True
            members = parts
            # The order of a program's set is part of its state, like that of a dict.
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
            # The same attributes could have been set in another order.
            if len(stored) > 1:
                self.has_order = True
            # The hash that attrs caches depends on the hash seed. It is recomputed if it is None.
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
        """Return the names to store, and whether they are all the names in their own order."""
        names = tuple(attributes)
        options = self.options
        if options.ignore:
            names = kept_names(names, tuple(options.ignore))
            # An object cannot be rebuilt from a form that omits some of its attributes.
            self.is_thawable &= len(names) == len(attributes)
        return shared_names(names, options.unordered), not (options.ignore or options.unordered)

    def sorts_objects(self, value: Any, layout: ClassLayout) -> bool:
        """Return whether a container's keys must be sorted and may have an identity."""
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
        """Return the positions of a container's keys in an order that is free of hash values.

        Returns [] for objects nested too deeply in other sets; the caller then stores only a count.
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
        """Rank objects by their forms, and equal ones by what else refers to their parts."""
        freezers = [self.nested() for _ in keys]
        ranks = [form_bytes(freezer.run(key)) for freezer, key in zip(freezers, keys, strict=True)]
        # Only the outermost traversal breaks ties, and only if there are any.
        if self.outer or len(set(ranks)) == len(ranks):
            return ranks
        # Break ties by what each key shares with the members of this and the other unsorted sets.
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
        """Return a traversal for a sort key."""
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
    """Return one tuple for all the records that have these attributes, to save memory."""
    return tuple(map(str.__str__, sorted(names) if is_sorted else names))


FastFreezer: type[Freezer] = Freezer
if native.is_built():
    from roamcheck.native.extension import FreezerCore

    class NativeFreezer(FreezerCore, Freezer):
        """Freezes common values in native code, and all others with the methods of `Freezer`."""

        shared_names = staticmethod(shared_names)

    FastFreezer = NativeFreezer
