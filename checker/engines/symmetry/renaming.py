"""Swap two node names throughout an immutable value, for symmetry reduction.

Values that cannot be safely copied are *opaque*, and are left as they are.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from enum import Enum
from operator import is_
from typing import Any

from roamcheck.nodes.interface import MarkedState, NodeState, unmarked
from roamcheck.nodes.sends import ResetTimer
from roamcheck.nodes.snapshot import Digested
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.values.identity import SCALARS, attributes, is_standard, memoize

from .applicability import SymmetryUnavailable

WORD = re.compile(r"[^\W_]+")
ObjectRenamer = Callable[["Swap", Any], Any]  # for the snapshots and packets of class nodes


class Swap:
    """A callable that exchanges two of the names in `nodes` within a value."""

    def __init__(
        self, first: str, second: str, nodes: Collection[str], objects: ObjectRenamer | None
    ) -> None:
        """Create the swap. `objects` renames frozen copies of mutable objects, if there are any."""
        self.names = {first: second, second: first}
        self.objects = objects
        self.rename_compound = memoize(self.rebuild)
        # Whether node names can be recognized as whole words inside a timer's name.
        self.renames_words = all(name.isalnum() for name in nodes)  # other names could overlap

    def __str__(self) -> str:
        return " and ".join(self.names)

    def __call__(self, value: Any) -> Any:
        """Return the value with the two names exchanged wherever they occur as strings."""
        kind = type(value)
        if kind is str:
            return self.names.get(value, value)
        return value if kind in SCALARS else self.rename_compound(value)

    def timer(self, name: str) -> str:
        """Rename a timer, whose name may include that of a node, as in "retry s1"."""
        if self.renames_words:
            return WORD.sub(lambda match: self(match[0]), name)
        return self.names.get(name, name)

    def timers(self, entries: Collection[tuple[Any, ...]]) -> tuple[Any, ...]:
        """Rename and sort tuples that start with a timer's name."""
        return tuple(sorted((self.timer(name), *rest) for name, *rest in entries))

    def rebuild(self, value: Any) -> Any:
        """Return the image of a value that is not a scalar. Raises SymmetryUnavailable."""
        kind: Any = type(value)
        if kind is tuple or kind is frozenset:
            return kind(map(self, value))
        if kind is frozendict:
            return frozendict(map(self, value.items()))
        if kind is MarkedState:
            state = self(unmarked(value))
            return MarkedState(state.node, state.links, state.up, state.clocks, self(value.before))
        if isinstance(value, NodeState):
            renamed = NodeState(self(value.node), self(value.links), value.up)
            return renamed.with_clocks(self.timers(value.clocks))
        if kind is ResetTimer:
            return ResetTimer(self.timer(value.name))
        # The frozen state or message of a class node.
        if isinstance(value, Digested):
            assert self.objects is not None
            return self.objects(self, value)
        if isinstance(value, str) and value in self.names:  # unrenamed, it names the wrong node
            raise SymmetryUnavailable(f"the name {value!r} is a {kind.__name__}, not a plain str")
        # A user's immutable record is copied. Any other value is opaque, and stays as it is.
        base = record_base(kind)
        return value if base is None else self.rebuild_record(value, base)

    def rebuild_record(self, value: Any, base: Any) -> Any:
        """Return a renamed copy of an instance of a user's class, without running its constructor.

        `base` is tuple, frozenset or object. The attributes are renamed, and so are the items of a
        tuple or frozenset. A plain object in which nothing changes is returned as it is.
        """
        stored = attributes(value)
        parts = [*map(self, stored.values())]
        if base is not object:
            copy = base.__new__(type(value), map(self, base.__iter__(value)))
        elif all(map(is_, parts, stored.values())):
            return value
        else:
            copy = object.__new__(type(value))
        for name, part in zip(stored, parts, strict=True):
            object.__setattr__(copy, name, part)
        return copy


@class_cache
def record_base(kind: Any) -> type | None:
    """Return the built-in base of a class of immutable records, or None for any other class."""
    # A record is hashable and compared by value. An enum's members must not be copied.
    if kind.__eq__ is object.__eq__ or kind.__hash__ is None or issubclass(kind, Enum):
        return None
    if is_standard(kind):  # the standard library's classes are treated as opaque
        return None
    for base in (tuple, frozenset, object):
        try:
            base.__new__(kind)  # Python refuses this unless `base` supplies the class's layout
        except TypeError:
            continue
        return base
    return None
