"""Find the first difference between two Python objects, at any depth.

The audit of a search compares a live node with the search's copy of it. The search's code for
copying and comparing states is under test, so it is not used here. Nor is any user-defined
`__eq__`. Two objects of a C class that cannot be inspected count as equal.
"""

from __future__ import annotations

import sys
from array import array
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from enum import Enum
from functools import cached_property, partial
from io import BytesIO, StringIO
from random import Random
from reprlib import Repr
from types import (
    CellType,
    FunctionType,
    GeneratorType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
    NoneType,
)
from typing import Any, NamedTuple

from roamcheck.nodes.objects.class_layout import CACHED_HASH, ORIGINAL_CLASS, SUBSTITUTES
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.support.inspection import is_a, own_dict
from roamcheck.nodes.values.sets import SetIterator

ATOMS = frozenset({NoneType, bool, int, str, bytes})
SEQUENCES = (tuple, list, deque)
MUTABLE = (list, dict, set, deque, bytearray)
# Python's set iterator and the search's, whose order is not fixed yet, count as equal.
SET_ITERATORS = {type(iter(set[int]())), SetIterator}
SINGLETONS = (type, ModuleType, Enum)
HEAP_TYPE = 1 << 9  # in `type.__flags__`
IMMUTABLE_TYPE = 1 << 8
Path = tuple[Any, ...]  # (parent path, template, key) or (root's name,); formatted only if shown
Pair = tuple[Path, Any, Any]

short = Repr()
short.maxstring = short.maxother = 60


class Unset:
    def __repr__(self) -> str:
        return "(unset)"


UNSET = Unset()


class Difference(NamedTuple):
    """The path at which two objects differ, and the text of each side's value there."""

    subject: str
    live: str
    searched: str


def read_cell(cell: CellType) -> dict[str, Any]:
    with suppress(ValueError):  # an unbound variable
        return {"cell_contents": cell.cell_contents}
    return {}


def read_generator(generator: Any) -> dict[str, Any]:
    frame = generator.gi_frame
    if frame is None:
        return {}
    position = {"(line)": frame.f_lineno, "(delegate)": generator.gi_yieldfrom}
    return position | dict(frame.f_locals)


def read_function(function: FunctionType) -> dict[str, Any]:
    return {
        "__code__": function.__code__,
        "__defaults__": function.__defaults__,
        "__closure__": function.__closure__,
    }


# The parts of built-in objects that are neither items nor instance attributes.
READERS: dict[type, Callable[[Any], dict[str, Any]]] = {
    CellType: read_cell,
    GeneratorType: read_generator,
    FunctionType: read_function,
    MethodType: lambda method: {"__func__": method.__func__, "__self__": method.__self__},
    partial: lambda call: {"func": call.func, "args": call.args, "keywords": call.keywords},
    defaultdict: lambda table: {"default_factory": table.default_factory},
    deque: lambda queue: {"maxlen": queue.maxlen},
    BaseException: lambda error: {"args": error.args},
    Random: lambda generator: {"getstate()": Random.getstate(generator)},
    bytearray: lambda data: {"(content)": bytes(data)},
    array: lambda data: {"(content)": array.tobytes(data)},
    BytesIO: lambda file: {} if file.closed else {"getvalue()": file.getvalue()},
    StringIO: lambda file: {} if file.closed else {"getvalue()": file.getvalue()},
    int: lambda number: {"(value)": int.__add__(number, 0)},
    str: lambda text: {"(value)": str.encode(text, errors="backslashreplace")},
    float: lambda number: {"(value)": float.__repr__(number)},  # 0.0 == -0.0, but NaN != NaN
}


class Shape(NamedTuple):
    """How to take the instances of one class apart."""

    container: Any  # the built-in class that holds its items, or None
    readers: tuple[Callable[[Any], dict[str, Any]], ...]
    slots: tuple[tuple[str, Any], ...]
    derived: frozenset[str]  # attributes that are caches
    is_mutable: bool  # whether it matters which references share an instance
    is_value: bool  # a standard class such as `date`, whose `==` is the best test
    has_attributes: bool = True  # False if the readers give all that counts


@class_cache
def shape_of(kind: Any) -> Shape:
    bases = kind.__mro__
    members = [item for base in bases if is_pure_class(base) for item in vars(base).items()]
    containers = (OrderedDict, dict, set, frozenset, *SEQUENCES)
    container = next((base for base in containers if base in bases), None)
    readers = tuple(READERS[base] for base in bases if base in READERS)
    is_plain = all(map(is_pure_class, bases[:-1])) and kind.__setattr__ is object.__setattr__
    is_standard = str(kind.__module__).partition(".")[0] in sys.stdlib_module_names
    # Ask the original class: a subclass that the checker has made may have a constant hash.
    has_value = vars(kind).get(ORIGINAL_CLASS, kind).__hash__ not in (None, object.__hash__)
    # Exclude callables: `==` on bound methods or weak references depends on addresses.
    is_value = is_standard and has_value and "__call__" not in dir(kind)
    cached = (name for name, member in members if is_a(member, cached_property))
    return Shape(
        container=container,
        readers=readers,
        slots=tuple(item for item in members if is_a(item[1], MemberDescriptorType)),
        derived=frozenset({CACHED_HASH, *cached}),
        is_mutable=issubclass(kind, MUTABLE) or (is_plain and not is_standard),
        is_value=is_value and container is None and not readers,
    )


def is_pure_class(kind: type) -> bool:
    return kind.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE


def parts_of(value: Any, shape: Shape) -> dict[str, Any]:
    """Return an object's attributes, without running any of its code."""
    parts = {}
    if shape.has_attributes and type(value).__dictoffset__:
        parts = dict(own_dict(value))
    for name, slot in shape.slots:
        with suppress(AttributeError):
            parts[name] = slot.__get__(value)
    for read in shape.readers:
        parts |= read(value)
    return parts


def plain_type(kind: type) -> type:
    """Return the class that `kind` replaces if the checker has substituted it, or else `kind`."""
    return SUBSTITUTES.get(kind) or vars(kind).get(ORIGINAL_CLASS, kind)


class Comparison:
    """One walk over a live value and the search's copy of it.

    `ignore` names attributes to skip at any depth. With `has_order`, the order of dicts counts.
    With `has_sharing`, two references to one mutable object differ from two equal objects.
    `shapes` tells how to take each class apart. Values of two classes differ, unless `are_alike`.
    """

    def __init__(
        self,
        ignore: Collection[str] = (),
        has_order: bool = True,
        has_sharing: bool = True,
        shapes: Callable[[Any], Shape] = shape_of,
        are_alike: Callable[[Any, Any], bool] = lambda _, __: False,
    ) -> None:
        self.are_alike = are_alike
        self.shapes = shapes
        self.ignore = ignore
        self.has_order = has_order
        self.has_sharing = has_sharing
        # The pairs visited so far, by `id`. Storing the objects keeps their `id`s valid.
        self.met: dict[tuple[int, int], Pair] = {}
        # For each side, maps a mutable object's `id` to the first pair in which it occurred.
        self.partners: tuple[dict[int, Pair], dict[int, Pair]] = {}, {}

    def difference(self, name: str, live: Any, searched: Any) -> Difference | None:
        """Return the difference that is nearest to the roots, or None."""
        queue: list[Pair] = [((name,), live, searched)]
        for pair in queue:  # the queue grows during the loop
            _, left, right = pair
            if left is right:
                continue
            kind: Any = type(left)
            if kind is not type(right):
                kind = plain_type(kind)
                if kind is not plain_type(type(right)):
                    if {kind, type(right)} == SET_ITERATORS or self.are_alike(left, right):
                        continue
                    return describe(pair)
            if kind in ATOMS:
                if left != right:
                    return describe(pair)
                continue
            if (id(left), id(right)) in self.met:
                continue
            self.met[id(left), id(right)] = pair
            shape = self.shapes(kind)
            if shape.is_mutable and self.has_sharing and (found := self.sharing(pair)):
                return found
            if not self.expand(pair, shape, queue):
                return describe(pair)
        return None

    def sharing(self, pair: Pair) -> Difference | None:
        """Return a difference if either object was already visited with another partner.

        Then one side shares an object between two places where the other side does not.
        """
        live = self.partners[0].setdefault(id(pair[1]), pair)
        searched = self.partners[1].setdefault(id(pair[2]), pair)
        if live is searched:
            return None
        texts = [
            "a separate object" if first is pair else f"the same object as {path_text(first[0])}"
            for first in (live, searched)
        ]
        return Difference(path_text(pair[0]), *texts)

    def expand(self, pair: Pair, shape: Shape, queue: list[Pair]) -> bool:
        """Queue the parts of two objects of one class. Return False if they visibly differ."""
        path, left, right = pair
        base = shape.container
        if base in SEQUENCES:
            if base.__len__(left) != base.__len__(right):
                return False
            items = enumerate(zip(base.__iter__(left), base.__iter__(right), strict=True))
            queue += [((path, "[{}]", n), a, b) for n, (a, b) in items if a is not b]
        elif base is set or base is frozenset:
            if not self.have_same_members([*base.__iter__(left)], [*base.__iter__(right)]):
                return False
        elif base is not None:
            if not self.expand_mapping(pair, base, queue):
                return False
        elif shape.is_value:
            return bool(left == right) or repr(left) == repr(right)  # the latter for NaN
        elif is_a(left, SINGLETONS):
            return self.are_alike(left, right)
        if type(left) is not base or shape.readers:
            mine = parts_of(left, shape)
            theirs = parts_of(right, shape)
            queue += [
                ((path, ".{}", name), mine.get(name, UNSET), theirs.get(name, UNSET))
                for name in mine | theirs
                if name not in self.ignore and name not in shape.derived
            ]
        return True

    def expand_mapping(self, pair: Pair, base: Any, queue: list[Pair]) -> bool:
        path, left, right = pair
        mine = [*base.items(left)]
        theirs = [*base.items(right)]
        if len(mine) != len(theirs):
            return False
        if not self.has_order and base is dict:
            if not all(is_atomic(key) for key, _ in mine + theirs):
                return self.have_same_members(mine, theirs)
            by_key = {item[0]: item for item in theirs}
            if any(key not in by_key for key, _ in mine):
                return False
            theirs = [by_key[key] for key, _ in mine]
        for (key, value), (other_key, other_value) in zip(mine, theirs, strict=True):
            queue.append(((path, ": the key {!r}", key), key, other_key))
            queue.append(((path, "[{!r}]", key), value, other_value))
        return True

    def have_same_members(self, mine: Iterable[Any], theirs: Iterable[Any]) -> bool:
        """Return whether two collections are equal in some order. Sharing is not compared."""
        my_atoms, my_objects = split_atoms(mine)
        their_atoms, unmatched = split_atoms(theirs)
        if my_atoms != their_atoms or len(my_objects) != len(unmatched):
            return False
        for member in my_objects:
            position = next(self.matches(member, unmatched), None)
            if position is None:
                return False
            del unmatched[position]
        return True

    def matches(self, member: Any, candidates: Iterable[Any]) -> Iterator[int]:
        for position, candidate in enumerate(candidates):
            attempt = Comparison(
                self.ignore,
                self.has_order,
                has_sharing=False,
                shapes=self.shapes,
                are_alike=self.are_alike,
            )
            attempt.met = dict(self.met)  # a member may refer back to its owner
            if attempt.difference("", member, candidate) is None:
                yield position


def is_atomic(value: Any) -> bool:
    return type(value) in ATOMS or (type(value) is tuple and all(map(is_atomic, value)))


def typed(value: Any) -> Any:
    """Return an atomic value in a form that tells True from 1."""
    return tuple(map(typed, value)) if type(value) is tuple else (type(value), value)


def split_atoms(members: Iterable[Any]) -> tuple[set[Any], list[Any]]:
    atoms = set()
    objects = []
    for member in members:
        if is_atomic(member):
            atoms.add(typed(member))
        else:
            objects.append(member)
    return atoms, objects


def path_text(path: Path) -> str:
    parts = []
    while len(path) > 1:
        path, template, key = path
        parts.append(template.format(key))
    return "".join([path[0], *reversed(parts)])


def describe(pair: Pair) -> Difference:
    path, left, right = pair
    texts = [short.repr(left), short.repr(right)]
    if type(left) is not type(right) and UNSET is not left and UNSET is not right:
        texts = [f"{short.repr(value)} ({type(value).__name__})" for value in (left, right)]
    return Difference(path_text(path), *texts)
