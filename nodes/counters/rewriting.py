"""Find and replace the symbolic counters (`Number`) inside the user's objects.

None of the user's constructors runs.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator
from copy import copy
from enum import Enum
from logging import Logger
from operator import is_
from types import CodeType, FrameType, FunctionType, ModuleType, NoneType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, module_origin
from roamcheck.nodes.counting import COUNTING
from roamcheck.nodes.objects.class_layout import class_layout
from roamcheck.nodes.snapshot import Digested
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.support.inspection import DICTS
from roamcheck.nodes.values.identity import attributes

from .number import Number

LEAVES = frozenset({NoneType, bool, int, float, str, bytes, Number})
NAMES = frozenset({str})
NOT_DATA = (type, Enum, ModuleType, CodeType, FrameType, Logger, Digested)


def parts_of(value: object) -> Iterator[Any]:
    """Yield a value and all the data that it leads to, even within objects that C code keeps."""
    queue: list[Any] = [value]
    seen = set()
    for part in queue:  # the queue grows
        kind = type(part)
        if kind in LEAVES:
            yield part
        elif id(part) not in seen:
            seen.add(id(part))
            yield part
            if kind is FunctionType:
                queue += part.__closure__, part.__defaults__, part.__kwdefaults__
            elif is_data(kind):
                queue += gc.get_referents(part)


@class_cache
def is_data(kind: Any) -> bool:
    """Return whether `parts_of` should look inside instances of `kind`.

    It skips the checker's own objects, such as those behind `net`, which lead to all states.
    """
    is_value = kind.__eq__ is not object.__eq__ or hasattr(kind, "__next__")
    is_machinery = not is_value and module_origin(kind.__module__) is Origin.CHECKER
    return not is_machinery and not issubclass(kind, NOT_DATA)


def holds_number(value: object) -> bool:
    return Number in map(type, parts_of(value))


class Rewriter:
    """Replaces each value of type `leaf` inside an object by `change(value)`. Use it only once.

    Unchanged parts are kept, and shared parts stay shared. With `in_place`, mutable objects are
    changed instead of copied. Attributes named in `ignore` are skipped, as are objects whose `id`
    is in `constants`.
    """

    def __init__(
        self,
        change: Callable[[Any], Any],
        leaf: type = Number,
        *,
        in_place: bool = False,
        ignore: Container[str] = (),
        constants: Container[int] = (),
    ) -> None:
        self.change = change
        self.leaf = leaf
        self.in_place = in_place
        self.ignore = ignore
        self.constants = constants
        self.done: dict[int, tuple[Any, Any]] = {}  # by address: the object, and its replacement
        self.entered: set[int] = set()

    def rewrite(self, value: Any) -> Any:
        kind = type(value)
        if kind in LEAVES:
            return self.change(value) if kind is self.leaf else value
        if kind is tuple:
            items = self.rewrite_all(value)
            return value if items is None else tuple(items)
        if kind is frozenset and NAMES.issuperset(map(type, value)):
            return value
        if issubclass(kind, NOT_DATA):
            return self.rewrite_frozen(value) if issubclass(kind, Digested) else value
        address = id(value)
        if address in self.constants:
            return value
        if address not in self.done:
            if address in self.entered:  # a cycle, which cannot be copied
                return value if self.in_place else self.left_out(value)
            self.entered.add(address)
            self.done[address] = value, self.rewrite_object(value)
            self.entered.remove(address)
        return self.done[address][1]

    def rewrite_frozen(self, value: Any) -> Any:
        """Return a frozen node or message unchanged. Subclasses in `model/` rewrite its inside."""
        return value

    def rewrite_all(self, values: Iterable[Any], is_ordered: bool = True) -> list[Any] | None:
        """Return the new values, or None if all are the same."""
        new = [*map(self.rewrite, values)]
        return None if all(map(is_, new, values)) else new

    def rewrite_object(self, value: Any) -> Any:
        kind: Any = type(value)
        layout = class_layout(kind)
        base = layout.base
        is_mapping = issubclass(base, DICTS)
        items = None
        if is_mapping:
            items = self.rewrite_all([*base.items(value)], is_ordered=False)
        elif base in (tuple, list, deque, set, frozenset):
            items = self.rewrite_all([*base.__iter__(value)], base not in (set, frozenset))
        elif base is not object:
            return value if self.in_place else self.left_out(value)
        stored = attributes(value) if layout.has_dict or layout.slots else {}
        names = sorted(name for name in stored if name not in self.ignore)
        parts = self.rewrite_all([stored[name] for name in names])
        if items is None and parts is None:
            return value
        if base in (tuple, frozenset):
            value = base.__new__(kind, base.__iter__(value) if items is None else items)
        elif base is frozendict:
            value = base.__new__(kind, base.items(value) if items is None else items)
        elif base is object:
            if not self.in_place or layout.is_frozen:
                value = object.__new__(kind)
        else:
            value = value if self.in_place else copy(value)
            if items is not None:
                base.clear(value)
                (base.update if is_mapping or base is set else base.extend)(value, items)
        if parts is not None:
            stored.update(zip(names, parts, strict=True))
        for name, part in stored.items():
            object.__setattr__(value, name, part)
        return value

    def left_out(self, value: Any) -> Any:
        if (ledger := COUNTING.value) is not None and holds_number(value):
            ledger.refuse(f"keeps a counter in a {type(value).__name__}, which cannot be copied")
        return value
