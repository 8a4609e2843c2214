"""Swap a checked program's own version of each kind of global in and out.

All programs share one interpreter. Between steps, every global has the initial value. A program
stores only the versions that differ from that value, so its state does not depend on which globals
other programs have changed.

A swap keeps the identity of each object, since `from app import LOG` and the like create aliases.
So a name is rebound, but a container or C object is changed in place.

A `Watch` keeps, in `recorded`, a shallow copy of its target from before a change. `UNSET` is the
value of a missing variable. `words` gives a view of an object's C struct.
"""

from __future__ import annotations

import _random
import itertools
import os
from _thread import get_ident
from array import array
from ast import literal_eval
from collections import deque
from collections.abc import Callable
from copy import copy
from functools import partial
from io import BytesIO, StringIO
from operator import is_
from types import CellType
from typing import Any, override

from roamcheck.model.classes.packets import is_immutable
from roamcheck.nodes.guards.watches import (
    UNSET,
    AttributeWatch,
    GlobalsWatch,
    Watch,
    as_dict,
    is_same,
    native_base,
    read_cell,
    read_dict,
)
from roamcheck.nodes.support.host_threads import has_host_threads

from .caches import is_pure, object_at, read_entries, write_entries
from .containers import EXCHANGES, exchange_fields, words

DELETED = ("<deleted>",)  # stands for UNSET in a state
COUNT_FIELDS = slice(3)  # cnt, long_cnt, long_step
CYCLE_SOURCE, CYCLE_SAVED, CYCLE_INDEX = range(3)
Store = dict[str, Any]  # by label


class Global:
    """One swappable global: the attribute `name` of `target`, or else the content of `target`.

    Its methods get a program's two stores. `changed` is part of the program's state. `kept` lasts
    as long as the program, but is not compared.
    """

    label: str
    target: Any
    name: str | None = None

    def swap_in(self, changed: Store, kept: Store) -> None:
        """Before a step, install the program's version, and take it out of `changed`."""
        raise NotImplementedError

    def swap_out(self, changed: Store, kept: Store) -> None:
        """After a step, restore the initial value. Put a version that differs into `changed`."""
        raise NotImplementedError

    def reset(self) -> None:
        """Restore the initial value, whether or not a program's version is swapped in."""
        raise NotImplementedError

    def rebase(self) -> None:
        """Treat the present value as the initial value from now on."""


class Variable(Global):
    """A global whose whole value `read` returns and `write` replaces."""

    def __init__(
        self, target: object, read: Callable[[], Any], write: Callable[[Any], object]
    ) -> None:
        self.target = target
        self.read = read
        self.write = write
        self.initial = read()

    @override
    def swap_in(self, changed: Store, kept: Store) -> None:
        """Install the program's version, if it has one. Otherwise the initial value stays."""
        if self.label in changed:
            value = changed.pop(self.label)
            self.write(UNSET if value is DELETED else value)

    @override
    def swap_out(self, changed: Store, kept: Store) -> None:
        """Restore the import's own object. If the value differed, store it in `changed`."""
        if (value := self.read()) is self.initial:
            return
        if not is_same(value, self.initial):
            changed[self.label] = DELETED if value is UNSET else value
        self.write(self.initial)

    @override
    def reset(self) -> None:
        if not is_same(self.read(), self.initial):
            self.write(self.initial)

    @override
    def rebase(self) -> None:
        self.initial = self.read()


class Cache(Variable):
    """The entries of an `lru_cache`. Properties and other nodes may fill it between steps."""

    def __init__(self, cache: Any) -> None:
        super().__init__(cache, partial(read_entries, cache), partial(write_entries, cache))
        self.is_pure = is_pure(cache)

    @override
    def swap_in(self, changed: Store, kept: Store) -> None:
        """Replace the cache's entries with the program's own, or else the initial entries."""
        entries = changed.pop(self.label, kept.pop(self.label, self.initial))
        if not is_same(self.read(), entries):
            self.write(entries)

    @override
    def swap_out(self, changed: Store, kept: Store) -> None:
        """Store the program's entries, and restore the entries from the import.

        Immutable results of a pure function cannot affect behaviour, so they stay out of the state.
        """
        if not is_same(entries := self.read(), self.initial):
            is_memo = self.is_pure and is_immutable(entries)
            (kept if is_memo else changed)[self.label] = entries
            self.write(self.initial)

    @override
    def rebase(self) -> None:
        """Do nothing: entries added outside any program must not become the initial entries."""


class Container(Global):
    """A global list, dict, set or deque, which is `target`.

    Each program keeps its content in a private container. For a step, the target and that container
    exchange their contents. The container is kept even if it equals the initial value, since an
    iterator may point into its memory.
    """

    def __init__(self, target: Any, kind: Any, initial: tuple[Any, ...]) -> None:
        self.target = target
        self.initial = initial  # the members that the import left
        self.kind = kind
        self.exchange = partial(EXCHANGES[kind], target)

    def members(self, container: Any) -> tuple[Any, ...]:
        """Return the items, or a dict's keys and values, without running a subclass's methods."""
        if issubclass(self.kind, dict):
            return read_dict(container)
        return tuple(self.kind.__iter__(container))

    def private_container(self, members: tuple[Any, ...]) -> Any:
        """Build a plain container from a result of `members`, to be exchanged with the target."""
        if self.kind is deque:
            return deque(members, self.target.maxlen)
        return self.kind(as_dict(members) if issubclass(self.kind, dict) else members)

    @override
    def swap_in(self, changed: Store, kept: Store) -> None:
        """Swap in the program's content, which begins as a copy of the initial value."""
        changed.pop(self.label, None)
        if self.label not in kept:
            kept[self.label] = self.private_container(self.members(self.target))
        self.exchange(kept[self.label])

    @override
    def swap_out(self, changed: Store, kept: Store) -> None:
        """Swap the import's content back in, and store the program's content if it differs.

        This runs after each step, so it compares lengths and identities before values.
        """
        self.exchange(private_container := kept[self.label])
        if len(private_container) != self.kind.__len__(self.target):
            changed[self.label] = private_container
            return
        own, initial = self.members(private_container), self.members(self.target)
        is_untouched = all(map(is_, own, initial))
        if self.kind is set:  # a copy may have another order
            is_untouched = {*map(id, own)} == {*map(id, initial)}
        if not (is_untouched or is_same(own, initial)):
            changed[self.label] = private_container

    @override
    def reset(self) -> None:
        """Rebuild the import's content, since Ctrl-C may have interrupted an exchange."""
        self.exchange(self.private_container(self.initial))

    @override
    def rebase(self) -> None:
        self.initial = self.members(self.target)


class OwnVariables(dict[Any, Any]):
    """A program's copy of the dict behind `os.environ`. Other threads use the dict `real`."""

    thread: int
    real: dict[Any, Any]


def read_variables(environment: object) -> Any:
    data = vars(environment)["_data"]
    return data.real if type(data) is OwnVariables and data.thread != get_ident() else data


class Environment(Global):
    """The global `os.environ`. States hold only its changes, to be the same on any machine."""

    label = "os.environ"
    target = os.environ
    # `os.environb` shares the dict `_data` with `os.environ`.
    holders = (vars(os.environ), vars(getattr(os, "environb", os.environ)))
    per_thread = property(read_variables, lambda self, data: vars(self).update(_data=data))

    def __init__(self) -> None:
        self.outer: Any = None  # the dict that the running program's copy replaces
        self.initial: dict[Any, Any] = {}  # its content before the running step

    @override
    def swap_in(self, changed: Store, kept: Store) -> None:
        """Apply the program's (key, value) pairs, in which None deletes a variable.

        They go to a copy of the dict behind `os.environ`, which only this thread sees.
        """
        self.outer = outer = self.holders[0]["_data"]
        self.initial = outer.copy()
        data = OwnVariables(self.initial)
        data.thread = get_ident()
        data.real = getattr(outer, "real", outer)
        for key, value in changed.pop(self.label, ()):
            if value is None:
                data.pop(key, None)
            else:
                data[key] = value
        if has_host_threads():
            os._Environ._data = Environment.per_thread  # type: ignore[attr-defined]
        for holder in self.holders:
            holder["_data"] = data

    @override
    def swap_out(self, changed: Store, kept: Store) -> None:
        """Store the variables that were set or deleted, as sorted pairs, and undo those changes."""
        if self.outer is not None and (data := self.holders[0]["_data"]) != self.initial:
            keys = {key for key, _ in data.items() ^ self.initial.items()}
            changed[self.label] = tuple((key, data.get(key)) for key in sorted(keys))
        self.reset()

    @override
    def reset(self) -> None:
        if self.outer is not None:
            for holder in self.holders:
                holder["_data"] = self.outer
            if type(self.outer) is not OwnVariables and hasattr(os._Environ, "_data"):
                del os._Environ._data
            self.outer = None


def changed_global(watch: Watch, name: str | None, label: str, kept: Store) -> Global | None:
    """Return a `Global` for a change that a watch has found, or None if it cannot be swapped.

    `name` is the changed attribute. It is None if a closure's variable or a container's content
    changed.

    The step has already overwritten the initial value, so that value is taken from the watch. The
    result is ready for `swap_out`, as if `swap_in` had run before the step.
    """
    target = watch.target
    found: Variable
    if isinstance(watch, AttributeWatch) and name is not None:
        attributes = (lambda: target) if isinstance(watch, GlobalsWatch) else watch.attributes
        found = Variable(target, lambda: attributes().get(name, UNSET), partial(watch.assign, name))
        found.name = name
        found.initial = as_dict(watch.recorded).get(name, UNSET)
        return found
    if type(target) is CellType:
        found = Variable(target, lambda: read_cell(target)[0], partial(write_cell, target))
        found.initial = watch.recorded[0]
        return found
    if kind := next((kind for kind in EXCHANGES if issubclass(type(target), kind)), None):
        container = Container(target, kind, watch.recorded)
        kept[label] = container.private_container(watch.recorded)
        return container
    return None


def write_cell(cell: CellType, value: object) -> None:
    """Assign to a closure's variable, or unbind it for `UNSET`."""
    if value is UNSET:
        del cell.cell_contents
    else:
        cell.cell_contents = value


def write_count(counter: object, text: str) -> None:
    """Set an `itertools.count`, which has no setter, to the state in `text`, such as "count(5)"."""
    exchange_fields(COUNT_FIELDS, counter, itertools.count(*count_arguments(text)))


def count_arguments(text: str) -> Any:
    """Parse a counter's `repr`: "count(5, 2)" gives [5, 2]. Raises unless they are literals."""
    return literal_eval(f"[{text.partition('(')[2][:-1]}]")


def read_cycle(cycle: Any) -> tuple[Any, ...]:
    """Return the state of an `itertools.cycle`, without advancing the cycle.

    The state is the source's remaining items, the items already taken, and the position.
    """
    fields = words(cycle)
    source = object_at(fields[CYCLE_SOURCE]) if fields[CYCLE_SOURCE] else iter(())
    if not hasattr(source, "__length_hint__"):
        raise ValueError("the source may be endless")
    return tuple(copy(source)), tuple(object_at(fields[CYCLE_SAVED])), fields[CYCLE_INDEX]


def write_cycle(cycle: Any, state: tuple[Any, ...]) -> None:
    """Restore a result of `read_cycle`: build such a cycle, and exchange their C fields."""
    remaining, saved, index = state
    new = itertools.cycle(remaining)
    object_at(words(new)[CYCLE_SAVED]).extend(saved)
    words(new)[CYCLE_INDEX] = index
    exchange_fields(slice(CYCLE_INDEX + 1), cycle, new)


def read_stream(kind: Any, stream: Any) -> tuple[object, ...] | None:
    """Return the content and position of a `BytesIO` or `StringIO`, or None if it is closed."""
    return None if stream.closed else kind.__getstate__(stream)[:-1]  # without its attributes


def write_stream(kind: Any, stream: Any, state: tuple[object, ...] | None) -> None:
    """Restore a result of `read_stream`, even if another program has closed the stream."""
    if state is None:
        kind.close(stream)
    else:
        kind.__init__(stream, state[0])  # opens it again
        kind.__setstate__(stream, (*state, None))


# A (read, write) pair for each C type whose watch keeps only a checksum or a text, which is too
# little to restore the object.
ACCESSORS: dict[type, tuple[Callable[[Any], Any], Callable[[Any, Any], object]]] = {
    itertools.count: (itertools.count.__repr__, write_count),
    itertools.cycle: (read_cycle, write_cycle),
    _random.Random: (_random.Random.getstate, _random.Random.setstate),
    bytearray: (bytes, lambda data, content: data.__setitem__(slice(None), content)),
    array: (bytes, lambda data, raw: data.__setitem__(slice(None), array(data.typecode, raw))),
    BytesIO: (partial(read_stream, BytesIO), partial(write_stream, BytesIO)),
    StringIO: (partial(read_stream, StringIO), partial(write_stream, StringIO)),
}


def native_variable(target: object) -> Variable | None:
    """Return the state of a C object as a variable, if it can be read and written."""
    kind: type = type(target)
    if (accessors := ACCESSORS.get(native_base(kind))) is None:
        return None
    try:
        variable = Variable(target, *(partial(accessor, target) for accessor in accessors))
        if isinstance(target, itertools.count):
            count_arguments(variable.initial)
    except ValueError, SyntaxError, TypeError:  # such as a cycle over a generator
        return None
    return variable
