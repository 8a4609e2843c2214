"""Detect that an object has changed, by comparing it with a shallow copy.

The checker uses this to catch handlers that change globals and other shared objects. A `Watch`
holds the copy of one object. Members are compared by identity first, which runs no user code and no
Python loop. An *atom* is an immutable value without parts to watch, such as a number or string.
"""

from __future__ import annotations

import gc
import itertools
import reprlib
import warnings
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from contextvars import ContextVar
from enum import IntEnum
from functools import cached_property, partial
from operator import is_
from string.templatelib import Interpolation, Template
from types import (
    CellType,
    FunctionType,
    GeneratorType,
    MappingProxyType,
    MemberDescriptorType,
    ModuleType,
)
from typing import Any, NamedTuple

from roamcheck import native
from roamcheck.nodes.objects.adapters import is_sealed_iterator
from roamcheck.nodes.objects.class_layout import is_native
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.support.inspection import (
    MISSING,
    dict_reader,
    is_a,
    store_attribute,
    stored_attribute,
)
lazy from roamcheck.nodes.objects.interpreter import loop_indices, read_sealed_iterator

if native.is_built():
    from roamcheck.native import extension

ATOMS = frozenset({type(None), bool, int, float, complex, str, bytes, range})
STAND_IN_MODULES: set[str] = set()  # a module that patches classes adds its name
UNSET = object()
# Up to this many attributes, comparing in Python is as fast as calling native code.
FEW_ATTRIBUTES = 20
# For each module whose C objects cannot be pickled, a method whose result reveals a change.
PROBES = {"_queue": "qsize", "_thread": "locked"} | dict.fromkeys(
    ("_hashlib", "_blake2", "_sha3"), "hexdigest"
)
INTERPRETER_CACHES = frozenset(
    {"__slotnames__", "__annotations__", "__warningregistry__", "__builtins__", "_abc_impl"}
    | {"_value2member_map_", "_inverted_", "__annotations_cache__", "__annotate_func__"}
    | {"__networkx_cache__"}
)
# networkx compiles each decorated function on first use, and marks it with `__argmap__`.
LAZY_DECORATORS = ("networkx.utils.decorators", "networkx.utils.backends")

type Change = tuple[str, str]  # a path, and "old → new"


class Shape(IntEnum):
    """How native/guards.pxi can compare a watch without calling its `read`."""

    OTHER = 0
    MEMBERS = 1  # by iterating over the target
    ITEMS = 2
    ATTRIBUTES = 3  # as `vars` returns them
    GLOBALS = 4


# The shape of each container type. Only exact types count, since a subclass may be read
# differently.
SHAPES: dict[type, Shape] = {
    dict: Shape.ITEMS,
    **dict.fromkeys((list, set, deque), Shape.MEMBERS),
}


def is_same(old: Any, new: Any) -> bool:
    """Return whether two values are one object, or equal atoms or tuples. Runs no user code."""
    if old is new or type(old) is not type(new):
        return old is new
    if type(old) is tuple:
        return len(old) == len(new) and all(map(is_same, old, new))
    return type(old) in ATOMS and bool(old == new)


def is_stand_in(value: object) -> bool:
    """Return whether a value is a method that the checker has temporarily patched into a class."""
    return type(value) is FunctionType and value.__module__ in STAND_IN_MODULES


def format_change(*values: object) -> str:
    """Return "old → new" for two values, or a general phrase if they print alike."""
    old, new = ("(unset)" if value is UNSET else reprlib.repr(value) for value in values)
    return "is replaced or modified" if old == new else f"{old} → {new}"


class Watch:
    """Detects a change in one object, `target`, by comparing its members with recorded ones.

    `read(target)` returns the members. `recorded` is the tuple of members at the last call of
    `record`. For messages, `show` turns such a tuple into a printable value, and `path` names the
    object.
    """

    def __init__(
        self,
        path: str,
        target: Any,
        read: Callable[[Any], Iterable[Any]],
        show: Callable[[Any], object],
    ) -> None:
        self.path = path
        self.target = target
        self.read = read
        self.show = show
        self.shape = SHAPES.get(type(target), Shape.OTHER)
        self.record()

    def record(self) -> None:
        self.recorded = self.contents()

    def contents(self) -> tuple[Any, ...]:
        return tuple(self.read(self.target))

    def restore(self, contents: tuple[Any, ...]) -> None:
        """Put earlier `contents` back into a container or a cell. Ignore any other target."""
        target = self.target
        kind: type = type(target)
        base: Any = native_base(kind)
        if issubclass(base, dict):
            base.clear(target)
            for key, value in as_dict(contents).items():
                base.__setitem__(target, key, value)
        elif base in (list, deque, set):
            base.clear(target)
            (set.update if base is set else base.extend)(target, contents)
        elif base is CellType and contents[0] is not UNSET:
            target.cell_contents = contents[0]

    def cost(self) -> int:
        """Estimate the time of one comparison, in members compared.

        The constants are rough weights. Any watch costs 30, and one that goes through the pickle
        protocol 500. A checksum costs one per 20 bytes.
        """
        if self.read is read_buffer:
            return 30 + memoryview(self.target).nbytes // 20
        return (500 if self.read is read_opaque else 30) + len(self.recorded)

    def is_untouched(self) -> bool:
        """Quickly return whether all members are the recorded objects.

        False does not prove a change, since an equal value may have replaced a member. Use
        `changes`.
        """
        current = tuple(self.read(self.target))
        # `read_opaque` returns new objects each time, so compare by value. Leaving that to
        # `changes` would run this slow reader twice.
        if self.read is read_opaque:
            return is_same(current, self.recorded)
        return len(current) == len(self.recorded) and all(map(is_, current, self.recorded))

    def changes(self) -> Iterator[Change]:
        """Yield the differences from the recorded value."""
        current = tuple(self.read(self.target))
        if not is_same(self.recorded, current):
            yield self.path, format_change(self.show(self.recorded), self.show(current))

    def members(self) -> Iterator[tuple[str, object]]:
        """Yield the recorded members that may have state of their own, with their paths."""
        # `read_opaque` records only atoms, and atoms have no state.
        if self.read is read_opaque or ATOMS.issuperset(map(type, self.recorded)):
            return
        half = len(self.recorded) // 2  # of a dict, the keys come first and then the values
        for index, member in enumerate(self.recorded):
            if type(member) in ATOMS:
                continue
            if self.read is read_dict and index >= half:
                yield f"{self.path}[{reprlib.repr(self.recorded[index - half])}]", member
            else:
                yield f"{self.path}[{index}]" if self.show is list else self.path, member


class CellWatch(Watch):
    """Watches a closure variable. Libraries have hundreds, so this class has a quicker test."""

    def is_untouched(self) -> bool:
        try:
            return self.target.cell_contents is self.recorded[0]
        except ValueError:
            return self.recorded[0] is UNSET


class Items(NamedTuple):
    """An object's attribute dict and its recorded items, for native code to compare.

    It is used where native code cannot get the dict from the object.
    """

    target: dict[str, Any]
    recorded: tuple[Any, ...]
    shape: Shape = Shape.ITEMS

    def is_untouched(self) -> bool:
        """Return False, since native code calls this only after it has found a difference."""
        return False


class AttributeWatch(Watch):
    """Watches the attributes of an object, class or module, and names the one that changed.

    `read(target)` returns the attributes by name. `recorded` holds all the names followed by all
    the values, in one flat tuple.
    """

    def __init__(self, path: str, target: Any, read: Callable[[Any], Mapping[str, Any]]) -> None:
        self.attributes = partial(read, target)
        super().__init__(path, target, lambda owner: read_dict(read(owner)), as_dict)
        self.shape = Shape.ATTRIBUTES if read is vars else Shape.OTHER

    def is_untouched(self) -> bool:
        attributes = self.attributes()
        if 2 * len(attributes) != len(self.recorded):
            return False
        if len(attributes) > FEW_ATTRIBUTES and type(attributes) is dict and native.is_built():
            return not extension.touched_watches([Items(attributes, self.recorded)], UNSET)
        return all(map(is_, [*attributes, *attributes.values()], self.recorded))

    def restore(self, contents: tuple[Any, ...]) -> None:
        wanted = as_dict(contents)
        current = dict(self.attributes())
        for name in wanted | current:
            if wanted.get(name, UNSET) is not current.get(name, UNSET):
                self.assign(name, wanted.get(name, UNSET))

    def assign(self, name: str, value: object) -> None:
        """Set or, for UNSET, delete an attribute, without running the user's `__setattr__`."""
        kind: type = type(self.target)
        base: Any = native_base(kind)
        if base is object:
            store_attribute(self.target, name, MISSING if value is UNSET else value)
        elif value is UNSET:
            base.__delattr__(self.target, name)
        else:
            base.__setattr__(self.target, name, value)

    def is_relevant(self, name: str, old: object, new: object) -> bool:
        """Return whether a change counts. Filling a `cached_property` does not."""
        is_cached = is_a(stored_attribute(type(self.target), name), cached_property)
        return not (is_cached and old is UNSET)

    def changes(self) -> Iterator[Change]:
        for name, old, new in self.differences():
            if self.is_relevant(str(name), old, new):
                yield f"{self.path}.{name}", format_change(old, new)

    def differences(self) -> Iterator[tuple[str, object, object]]:
        """Yield the name, old value and new value of each attribute that has changed."""
        before, after = as_dict(self.recorded), dict(self.attributes())
        owner = self.target if issubclass(type(self.target), type) else type(self.target)
        if owner.__module__ in LAZY_DECORATORS or "__argmap__" in before:
            return
        for name in before | after:
            old, new = before.get(name, UNSET), after.get(name, UNSET)
            if name in INTERPRETER_CACHES or is_same(old, new):
                continue
            if is_stand_in(old):
                continue
            # Binding a module on first use is not a change of state.
            is_lazy_import = is_a(new, ModuleType) and (old is None or old is UNSET)
            if not is_lazy_import:
                yield name, old, new

    def members(self) -> Iterator[tuple[str, object]]:
        for name, value in as_dict(self.recorded).items():
            if name not in INTERPRETER_CACHES:
                yield f"{self.path}.{name}", value


class GlobalsWatch(AttributeWatch):
    """Watches only those globals of a module that the checked code names."""

    def __init__(self, namespace: dict[str, Any]) -> None:
        self.names: dict[str, None] = {}  # the watched globals, as an ordered set
        super().__init__(str(namespace.get("__name__")), namespace, self.select)
        self.shape = Shape.GLOBALS

    def select(self, namespace: dict[str, Any]) -> dict[str, Any]:
        return {name: namespace.get(name, UNSET) for name in self.names}

    def add(self, name: str) -> None:
        """Watch one more global. The others keep their recorded values, so no change is hidden."""
        half = len(self.names)
        value = self.target.get(name, UNSET)
        self.recorded = (*self.recorded[:half], name, *self.recorded[half:], value)
        self.names[name] = None

    def is_untouched(self) -> bool:
        current = map(self.target.get, self.names, itertools.repeat(UNSET))
        return all(map(is_, current, self.recorded[len(self.names) :]))

    def assign(self, name: str, value: object) -> None:
        if value is UNSET:
            del self.target[name]
        else:
            self.target[name] = value

    def is_relevant(self, name: str, old: object, new: object) -> bool:
        """Return whether a global's change from `old` to `new` counts. A lazy import does not."""
        # `global Codec; from codec import Codec`, or a module's __getattr__, imports lazily.
        is_unbound = old is UNSET or old is None
        return not (is_unbound and callable(new) and stored_attribute(new, "__name__") == name)


def touched(watches: Iterable[Watch]) -> list[Watch]:
    """Return the watches in which a member has been added, removed or replaced."""
    if native.is_built():
        return extension.touched_watches(watches, UNSET)
    return [watch for watch in watches if not watch.is_untouched()]


def read_dict(mapping: Mapping[Any, Any]) -> tuple[Any, ...]:
    """Return all keys followed by all values, without calling a Python subclass's methods."""
    if type(mapping) is dict or type(mapping) is MappingProxyType:
        return (*mapping, *mapping.values())
    base: Any = native_base(type(mapping))
    return (*base.keys(mapping), *base.values(mapping))


def as_dict(flat: tuple[Any, ...]) -> dict[Any, Any]:
    """Invert `read_dict`."""
    return dict(zip(flat, flat[len(flat) // 2 :], strict=False))


@class_cache
def native_base(kind: type) -> type:
    """Return the nearest base class that is written in C."""
    return next(base for base in kind.__mro__ if is_native(base))


def read_cell(cell: CellType) -> tuple[object]:
    """Return a 1-tuple with a closure variable's value, or with UNSET if it is unbound."""
    try:
        return (cell.cell_contents,)
    except ValueError:
        return (UNSET,)


def read_slots(slots: list[MemberDescriptorType], owner: object) -> dict[str, Any]:
    """Return the values of those slots that are set, by name."""
    values = {}
    for slot in slots:
        try:
            values[slot.__name__] = slot.__get__(owner)
        except AttributeError:  # `suppress` would take longer than all the rest
            continue
    return values


def read_buffer(value: Any) -> tuple[int]:
    """Return a checksum of a buffer, such as an array. Raises TypeError for other objects."""
    with memoryview(value) as view:
        return (zlib.crc32(view if view.c_contiguous else view.tobytes()),)


def read_generator(generator: Any) -> tuple[object, ...]:
    """Return a generator's position, and the objects that it holds."""
    frame = generator.gi_frame
    parts = [part for part in gc.get_referents(generator) if part is not frame]
    position = (frame.f_lasti, *loop_indices(generator)) if frame else None
    return (position, *parts)


def read_iterator(base: type, iterator: object) -> Iterator[object]:
    """Yield the fields of an `itertools` object that cannot be pickled, and what it holds."""
    fields, *parts = read_sealed_iterator(base, iterator)
    yield fields
    for part in parts:
        # An internal tuple may have NULL slots. `get_referents` skips them, but a loop would crash.
        yield from gc.get_referents(part) if type(part) is tuple else (part,)


def read_opaque(value: Any) -> tuple[object, ...]:
    """Return the state of an object written in C, as far as the pickle protocol reveals it."""
    with warnings.catch_warnings(action="ignore"), suppress(Exception):
        if probe := PROBES.get(type(value).__module__):
            return (getattr(value, probe)(),)
        # Parts 1 and 2 are the constructor's arguments and the state. Look five levels down.
        return tuple(flatten(value.__reduce_ex__(2)[1:3], 5))
    return ()


def flatten(value: Any, depth: int) -> Iterator[object]:
    """Yield the atoms in a value down to `depth`, opening objects by the pickle protocol."""
    if type(value) in ATOMS:
        yield value
    elif depth and type(value) in (tuple, list, dict):
        for member in read_dict(value) if type(value) is dict else value:
            yield from flatten(member, depth - 1)
    elif depth:
        with suppress(Exception):
            # Parts 1 and 2 are the constructor's arguments and the state.
            yield from flatten(value.__reduce_ex__(2)[1:3], depth - 1)


def first(values: tuple[object, ...]) -> object:
    return values[0]


def hidden(_: object) -> None:
    """Show nothing. This is a watch's `show` function if its contents would confuse the user."""


def watches_for(path: str, value: Any) -> Iterator[Watch]:
    """Yield the watches that together cover the direct contents of a data object."""
    kind: type = type(value)
    if (base := native_base(kind)) is not object:
        yield native_watch(path, value, base)
    if kind.__dictoffset__ or base.__name__ == "_local":  # threading.local
        yield AttributeWatch(path, value, dict_reader(kind))
    slotted = [vars(owner) for owner in kind.__mro__ if "__slots__" in vars(owner)]
    slots = [s for owner in slotted for s in owner.values() if type(s) is MemberDescriptorType]
    if slots:
        yield AttributeWatch(path, value, partial(read_slots, slots))


def native_watch(path: str, value: Any, base: Any) -> Watch:
    """Return a watch for the contents that a value has as an instance of the C type `base`.

    Each watch gets one function that reads the contents, and one that presents them in messages:
    `first` shows the only item, and `hidden` shows nothing. `path` names the value in messages.
    """
    if issubclass(base, dict | frozendict | MappingProxyType):
        return Watch(path, value, read_dict, as_dict)
    if issubclass(base, list | tuple | deque | set | frozenset | Template):
        return Watch(path, value, base.__iter__, set if base in (set, frozenset) else list)
    if base is Interpolation:
        return Watch(path, value, lambda field: (field.value,), first)
    if base is CellType:
        return CellWatch(path, value, read_cell, first)
    if base is ContextVar:
        return Watch(path, value, lambda variable: (variable.get(UNSET),), first)
    if base is itertools.count:
        return Watch(path, value, lambda counter: (repr(counter),), first)
    if is_sealed_iterator(base):
        return Watch(path, value, partial(read_iterator, base), hidden)
    if base is GeneratorType:
        return Watch(path, value, read_generator, hidden)
    if base in ATOMS:
        return Watch(path, value, lambda _: (), hidden)
    try:
        return Watch(path, value, read_buffer, hidden)
    except TypeError, ValueError:  # it is not a buffer
        return Watch(path, value, read_opaque, hidden)
