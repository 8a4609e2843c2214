"""Rebuilds an object graph from its form, without calling constructors written in Python.

Mutable objects are first created empty, which allows cycles, and then filled. That suffices for
most forms. Hashing an object, or passing it to a C constructor, needs it complete: such records
are postponed to a second pass, in depth-first postorder.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from types import MappingProxyType, MethodType
from typing import Any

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

UNBUILT, BUILDING = object(), object()
HashTable = tuple[Any, ClassLayout, list[Any]]  # a dict or set, with its intended content


def thaw(
    form: Form, references: References, sets: Mapping[type, type] = MappingProxyType({})
) -> Any:
    """Return a fresh copy of a frozen value. Raises UnsupportedState if it cannot be rebuilt.

    `sets` maps `set` and `frozenset` to the subclasses to create in their place.
    """
    try:
        return Thawer(form, references, sets).run()
    except (UnsupportedState, MemoryError):
        raise
    except Exception as error:  # from a C constructor or the user's __hash__
        reason = f"an object that cannot be rebuilt ({type(error).__name__}: {error})"
        raise UnsupportedState(reason) from error


class Thawer:
    def __init__(self, form: Form, references: References, sets: Mapping[type, type]) -> None:
        self.root, self.records = form[0], form[1:]
        self.references, self.sets = references, sets
        self.is_first_pass = True
        self.gaps = 0  # how often the first pass has left something out
        self.tables: list[HashTable] = []  # filled in the second pass
        self.layouts = [*map(self.layout, self.records)]
        self.objects = [
            UNBUILT
            if layout.adapter.build
            else layout.base.__new__(sets.get(layout.kind, layout.kind))
            for layout in self.layouts
        ]

    def run(self) -> Any:
        postponed = set()
        for number in reversed(range(len(self.records))):
            gaps = self.gaps
            self.complete(number)
            if self.gaps != gaps:
                postponed.add(number)
        self.is_first_pass = False
        if postponed:
            for number in self.postorder(sorted(postponed)):
                if number in postponed:
                    self.complete(number)
        (root,) = self.values([self.root])
        if self.tables:
            rehash(self.tables)
        return root

    def layout(self, record: Record) -> ClassLayout:
        kind = self.references.resolve(record[1])
        if record[0] == OPAQUE:
            raise UnsupportedState(f"a {kind.__name__}, which cannot be rebuilt")
        return class_layout(kind)

    def postorder(self, starts: list[int]) -> Iterator[int]:
        """Yield the records that `starts` lead to, each after its parts unless in a cycle."""
        stack, seen = [(-1, iter(starts))], set()
        while stack:
            child = next((number for number in stack[-1][1] if number not in seen), None)
            if child is None:
                yield stack.pop()[0]
            else:
                seen.add(child)
                stack.append((child, iter(links(self.records[child]))))

    def complete(self, number: int) -> None:
        record, layout, objects = self.records[number], self.layouts[number], self.objects
        if objects[number] is UNBUILT:
            objects[number] = BUILDING
            objects[number] = self.build(record, layout)
        if objects[number] is not UNBUILT:
            self.fill(objects[number], record, layout)

    def values(self, terms: Iterable[Term]) -> list[Any]:
        value = self.value
        return [value(term) if type(term) is tuple else term for term in terms]

    def value(self, term: Term) -> Any:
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
            return kind._member_map_[term[2]] if type(term[2]) is str else kind(term[2])
        if tag == FLOAT:
            return DOUBLE.unpack(term[1])[0]
        layout = self.layout(term)
        if (value := self.build(term, layout)) is not UNBUILT:
            self.fill(value, term, layout)
        return value

    def unbuilt(self, number: int) -> Any:
        """Build an object that is needed before its turn. The first pass leaves a gap instead."""
        if self.is_first_pass:
            self.gaps += 1
            return UNBUILT
        if self.objects[number] is BUILDING:
            name = self.layouts[number].kind.__name__
            raise UnsupportedState(f"a {name} that contains itself, which cannot be rebuilt")
        self.complete(number)
        return self.objects[number]

    def must_wait(self, terms: tuple[Term, ...]) -> bool:
        """Return whether the terms may refer to incomplete objects, and count a gap if so."""
        if self.is_first_pass and tuple in map(type, terms) and links((TUPLE, terms)):
            self.gaps += 1
            return True
        return False

    def build(self, record: Record, layout: ClassLayout) -> Any:
        kind, gaps = self.sets.get(layout.kind, layout.kind), self.gaps
        if layout.adapter.build is None:
            return layout.base.__new__(kind)
        if layout.base not in (tuple, MethodType) and self.must_wait(record[2]):
            return UNBUILT
        content = self.values(record[2])
        if self.gaps != gaps:
            return UNBUILT
        value = layout.adapter.build(kind, *content)
        if record[0] == SET and not self.is_first_pass:
            self.tables.append((value, layout, content))
        return value

    def fill(self, value: Any, record: Record, layout: ClassLayout) -> None:
        style, _, content, names, terms = record
        if names:
            gaps, parts = self.gaps, self.values(terms)
            if not layout.slots and OWN_DICT not in names:
                object.__getattribute__(value, "__dict__").update(zip(names, parts, strict=True))
            elif self.gaps == gaps or not layout.nullable:  # exceptions check their fields' types
                set_attributes(value, layout, zip(names, parts, strict=True))
        if not content or (fill := layout.adapter.fill) is None:
            return
        if style not in (SET, MAPPING):
            fill(value, self.values(content))
        elif not self.is_first_pass:
            items = self.values(content)
            self.tables.append((value, layout, items))
            with suppress(Exception):  # a key in a cycle may have no hash yet; `rehash` retries
                fill(value, items)
        elif not self.must_wait(content if style == SET else content[1::2]):
            fill(value, self.values(content))


def set_attributes(value: Any, layout: ClassLayout, parts: Iterable[tuple[str, Any]]) -> None:
    for name, part in parts:
        if name in layout.slots:
            layout.slots[name].__set__(value, part)
        elif name == OWN_DICT:
            object.__setattr__(value, "__dict__", part)
        else:
            object.__getattribute__(value, "__dict__")[name] = part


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
    size = len(content) if layout.adapter.style == SET else len(content) // 2
    return layout.base.__len__(table) == size and has_current_hashes(layout.base, table)
