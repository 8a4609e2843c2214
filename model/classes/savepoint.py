"""Save the contents of a node's objects, so that a handler's changes can be undone in place.

Nothing is copied deeply, so aliases stay valid, and the node may hold sockets or generators.
Changes inside a socket or generator cannot be undone.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum
from functools import partial
from logging import Logger
from random import Random
from types import CellType, FunctionType, MethodType, ModuleType
from typing import Any

from roamcheck.model.runtime.containers import CONTAINERS, content_of, refill
from roamcheck.nodes.support.inspection import (
    MISSING,
    contents_of,
    is_a,
    own_dict,
    store_attribute,
    stored_attribute,
)
from roamcheck.nodes.values.identity import SCALARS, attributes

SHARED = (type, ModuleType, Enum, Logger)  # never part of a node's state


class Savepoint:
    """The contents of every mutable object that is reachable from `root`.

    `undo` has the functions that put those contents back in place.
    """

    def __init__(self, root: object) -> None:
        self.undo: list[Callable[[], object]] = []
        self.reached = queue = [root]
        seen: set[int] = set()
        for value in queue:  # the queue grows during the loop
            if not (self.skips(value) or id(value) in seen):
                seen.add(id(value))
                queue.extend(self.save(value))

    def skips(self, value: object) -> bool:
        return type(value) in SCALARS or is_a(value, SHARED)

    def roll_back(self) -> None:
        for undo in self.undo:
            undo()

    def save(self, value: Any) -> Iterator[Any]:
        """Record how to restore one object, and yield the objects that it holds."""
        # A function holds state in its closure's cells, and a bound method in its object.
        if is_a(value, FunctionType):
            yield from value.__closure__ or ()
        elif is_a(value, MethodType):
            yield value.__self__
        elif is_a(value, CellType):
            with suppress(ValueError):  # an unbound variable
                self.undo.append(partial(setattr, value, "cell_contents", value.cell_contents))
                yield value.cell_contents
        else:
            yield from self.save_content(value)
            if type(value).__dictoffset__:  # it has a __dict__, saved like any other dict
                yield own_dict(value)
            stored = attributes(value)
            if stored_attribute(type(value), "__slots__") is not None:
                self.undo.append(partial(restore_slots, value, stored))
            yield from stored.values()

    def save_content(self, value: Any) -> Iterator[Any]:
        """Record how to restore a built-in container or a `Random`, and yield its items."""
        if is_a(value, CONTAINERS):
            items = content_of(value)
            self.undo.append(partial(refill, value, items))
            # The content of a bytearray is bytes, which hold no objects.
            yield from () if isinstance(items, bytes) else items
        elif is_a(value, tuple | frozenset | frozendict):  # immutable, but its items may change
            yield from contents_of(value)
        elif is_a(value, array):
            self.undo.append(partial(value.__setitem__, slice(None), value[:]))
        elif type(value) is Random:
            self.undo.append(partial(value.setstate, value.getstate()))


def restore_slots(value: object, stored: dict[str, Any]) -> None:
    """Give an object exactly the `stored` attributes, bypassing its `__setattr__`."""
    current = attributes(value)
    for name in current.keys() - stored.keys():
        store_attribute(value, name, MISSING)
    for name, part in stored.items():
        if name not in current or current[name] is not part:
            store_attribute(value, name, part)
