"""Rebuild ("thaw") Python objects from a saved state, without calling their Python constructors.

Cycles make this hard. Dict keys, set members and the arguments of a C constructor must be complete
before use, but they may refer back to their owner. (`pickle` fails on such keys.) So there are four
stages:

1. Create every instance, list, dict and set empty, so that anything may refer to it. Objects that
   cannot be filled later, such as frozensets, are marked UNBUILT.
2. The first pass fills the objects. It defers any part that may not be ready.
3. The second pass fills in the deferred parts, and builds UNBUILT objects on demand.
4. `rehash` repairs the dicts and sets that received a key before the key was complete.

Most forms have no such parts, and need only the first pass.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from types import MappingProxyType, MethodType
from typing import Any

from roamcheck import native
from roamcheck.nodes.support.inspection import own_dict

from .class_layout import ClassLayout, class_layout
from .forms import (
    BOOL,
    DOUBLE,
    ENUM,
    FLOAT,
    LINK,
    MAPPING,
    OPAQUE,
    OWN_DICT,
    REFERENCE,
    SET,
    TUPLE,
    Form,
    Record,
    Term,
    UnsupportedState,
    links,
)
from .hash_tables import has_current_hashes
from .references import References

UNBUILT = object()  # stands for an object that needs its content in order to be created
# Marks an object whose constructor arguments are being thawed. If they refer to the object itself,
# it cannot be built.
BUILDING = object()
HashTable = tuple[Any, ClassLayout, list[Any]]  # a dict or set, with its intended content


def thaw(
    form: Form, references: References, sets: Mapping[type, type] = MappingProxyType({})
) -> Any:
    """Return a fresh copy of a frozen value. Raises UnsupportedState if it cannot be rebuilt.

    `sets` maps `set` and `frozenset` to the subclasses to create in their place.
    """
    try:
        return FastThawer(form, references, sets).run()
    except UnsupportedState, MemoryError:
        raise
    except Exception as error:  # from a C constructor or the user's __hash__
        reason = f"an object that cannot be rebuilt ({type(error).__name__}: {error})"
        raise UnsupportedState(reason) from error


class Thawer:
    """Rebuilds the objects of one form.

    `sets` maps `set` and `frozenset` to the subclasses to create in their place.
    """

    def __init__(self, form: Form, references: References, sets: Mapping[type, type]) -> None:
        self.root = form[0]
        self.records = form[1:]
        self.references = references
        self.sets = sets
        self.is_first_pass = True
        self.deferrals = 0  # how often the first pass has left something out
        self.tables: list[HashTable] = []  # the dicts and sets filled in the second pass
        self.layouts = [*map(self.layout, self.records)]  # how to rebuild each record's class
        self.objects = [  # by record number; objects that `fill` can complete start empty
            UNBUILT
            if layout.adapter.build
            else layout.base.__new__(sets.get(layout.kind, layout.kind))
            for layout in self.layouts
        ]

    def run(self) -> Any:
        """Return the root object, after both passes."""
        postponed = self.first_pass()
        self.is_first_pass = False
        if postponed:
            for number in self.postorder(sorted(postponed)):
                if number in postponed:
                    self.complete(number)
        root = self.root_value()
        # In a cycle, a key may have been inserted before it was complete, under a wrong hash.
        if self.tables:
            rehash(self.tables)
        return root

    def first_pass(self) -> set[int]:
        """Fill each record as far as possible, and return the numbers of the incomplete ones."""
        postponed = set()
        # Records are numbered breadth first, so going backwards usually meets parts before owners.
        for number in reversed(range(len(self.records))):
            deferrals_before = self.deferrals
            self.complete(number)
            if self.deferrals != deferrals_before:
                postponed.add(number)
        return postponed

    def root_value(self) -> Any:
        return self.values([self.root])[0]

    def layout(self, record: Record) -> ClassLayout:
        """Return how to rebuild the record's class. Raises UnsupportedState if the record is
        OPAQUE.
        """
        # A record begins with its style and its class name.
        kind = self.references.resolve(record[1])
        if record[0] == OPAQUE:
            raise UnsupportedState(f"a {kind.__name__}, which cannot be rebuilt")
        return class_layout(kind)

    def postorder(self, starts: list[int]) -> Iterator[int]:
        """Yield the numbers of the records reachable from `starts`, in depth-first postorder."""
        # An explicit stack, since a linked list may be longer than the recursion limit. Its bottom
        # entry, -1, is not a record: it is the common parent of `starts`, and is yielded last.
        stack = [(-1, iter(starts))]
        seen = set()
        while stack:
            parent, children = stack[-1]
            child = next((number for number in children if number not in seen), None)
            if child is None:
                stack.pop()
                yield parent
            else:
                seen.add(child)
                stack.append((child, iter(links(self.records[child]))))

    def complete(self, number: int) -> None:
        """Create a record's object if that is necessary and possible, then fill it."""
        record = self.records[number]
        layout = self.layouts[number]
        objects = self.objects
        if objects[number] is UNBUILT:
            # BUILDING lets `unbuilt` detect an object that is needed for its own construction.
            objects[number] = BUILDING
            objects[number] = self.build(record, layout)
        if objects[number] is not UNBUILT:
            self.fill(objects[number], record, layout)

    def values(self, terms: Iterable[Term]) -> list[Any]:
        """Return the values of terms. A term that is not a tuple is its own value."""
        value = self.value
        return [value(term) if type(term) is tuple else term for term in terms]

    def value(self, term: Term) -> Any:
        """Return the value of a term that is a tuple. In the first pass, parts may be UNBUILT."""
        tag = term[0]
        if tag == LINK:
            value = self.objects[term[1]]
            return self.unbuilt(term[1]) if value is UNBUILT or value is BUILDING else value
        if tag == BOOL:
            return term[1] == 1
        if tag == TUPLE:
            return tuple(self.values(term[1]))
        if tag == REFERENCE:
            return self.references.resolve(term[1])
        if tag == ENUM:
            kind = self.references.resolve(term[1])
            # term[2] is a member's name, or the integer value of a combination of flags.
            return kind._member_map_[term[2]] if type(term[2]) is str else kind(term[2])
        if tag == FLOAT:
            return DOUBLE.unpack(term[1])[0]
        layout = self.layout(term)  # an inline record: an object without identity
        if (value := self.build(term, layout)) is not UNBUILT:
            self.fill(value, term, layout)
        return value

    def unbuilt(self, number: int) -> Any:
        """Build and return the object `number` early, because another object needs it.

        In the first pass, count a deferral and return UNBUILT instead.
        """
        if self.is_first_pass:
            self.deferrals += 1
            return UNBUILT
        if self.objects[number] is BUILDING:
            name = self.layouts[number].kind.__name__
            raise UnsupportedState(f"a {name} that contains itself, which cannot be rebuilt")
        self.complete(number)
        return self.objects[number]

    def must_wait(self, terms: tuple[Term, ...]) -> bool:
        """Return whether links in `terms` must wait for the second pass, and count that."""
        # Only a tuple can hold a link, so testing the types usually avoids the call of `links`.
        if self.is_first_pass and tuple in map(type, terms) and links((TUPLE, terms)):
            self.deferrals += 1
            return True
        return False

    def build(self, record: Record, layout: ClassLayout) -> Any:
        """Create a record's object without its attributes, or return UNBUILT if it must wait."""
        style, _, terms, _, _ = record
        kind = self.sets.get(layout.kind, layout.kind)
        # An object whose adapter has no `build` starts empty, and `fill` supplies its content.
        if layout.adapter.build is None:
            return layout.base.__new__(kind)
        # Postpone building until the object's parts are complete. Tuples and bound methods need not
        # wait, since they only store their parts.
        if layout.base not in (tuple, MethodType) and self.must_wait(terms):
            return UNBUILT
        deferrals_before = self.deferrals
        content = self.values(terms)
        if self.deferrals != deferrals_before:
            return UNBUILT
        value = layout.adapter.build(kind, *content)
        # A member in a cycle may still be incomplete, so the set's hashes are verified at the end.
        if style == SET and not self.is_first_pass:
            self.tables.append((value, layout, content))
        return value

    def fill(self, value: Any, record: Record, layout: ClassLayout) -> None:
        """Set an object's attributes, and put the content into a mutable container."""
        style, _, content, names, terms = record
        if names:
            deferrals_before = self.deferrals
            parts = self.values(terms)
            # The common case: all attributes go into the object's own, unshared `__dict__`.
            if not layout.slots and OWN_DICT not in names:
                own_dict(value).update(zip(names, parts, strict=True))
            elif self.deferrals == deferrals_before or not layout.nullable:
                # An exception's `nullable` slots check their value's type and would refuse UNBUILT.
                # So set them only if nothing was deferred.
                set_attributes(value, layout, zip(names, parts, strict=True))
        if not content or (fill := layout.adapter.fill) is None:
            return
        # A list or cell only stores its parts. A set or dict hashes its keys, so keys that link to
        # other objects wait for the second pass.
        if style not in (SET, MAPPING):
            fill(value, self.values(content))
        elif not self.is_first_pass:
            items = self.values(content)
            self.tables.append((value, layout, items))
            with suppress(Exception):  # a key in a cycle may have no hash yet; `rehash` retries
                fill(value, items)
        elif not self.must_wait(content if style == SET else content[1::2]):  # only keys are hashed
            fill(value, self.values(content))


FastThawer: type[Thawer] = Thawer
if native.is_built():
    from roamcheck.native.extension import ThawerCore

    class NativeThawer(ThawerCore, Thawer):
        """Thaws common values in native code, and all others with the methods of `Thawer`."""

        marks = UNBUILT, BUILDING
        class_layout = staticmethod(class_layout)

    FastThawer = NativeThawer


def set_attributes(value: Any, layout: ClassLayout, parts: Iterable[tuple[str, Any]]) -> None:
    """Store each part in its slot or in `__dict__`, bypassing the class's `__setattr__`."""
    for name, part in parts:
        if name in layout.slots:
            layout.slots[name].__set__(value, part)
        elif name == OWN_DICT:
            object.__setattr__(value, "__dict__", part)
        else:
            own_dict(value)[name] = part


def rehash(tables: list[HashTable]) -> None:
    """Refill the dicts and sets whose keys were incomplete when they were inserted.

    Repeats, because the hash of a key may depend on another table that needed a refill.
    """
    for _ in range(len(tables) + 1):
        stale = [entry for entry in tables if not is_intact(*entry)]
        if not stale:
            return
        for table, layout, content in stale:
            if layout.adapter.fill:
                layout.adapter.fill(table, content)
    raise UnsupportedState(f"a {layout.base.__name__} whose keys changed after they were inserted")


def is_intact(table: Any, layout: ClassLayout, content: list[Any]) -> bool:
    """Return whether a dict or set has all its intended keys, each under its present hash.

    `content` has a set's members, or a dict's default factory followed by keys and values in turn.
    `layout.base` is the table's built-in type.
    """
    size = len(content) if layout.adapter.style == SET else len(content) // 2
    return layout.base.__len__(table) == size and has_current_hashes(layout.base, table)
