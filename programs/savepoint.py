"""Remember a program's data in the middle of a step, to compare it or to put it back later.

The base class, `Savepoint`, walks from a root and lists all that it meets in `reached`. Unless it
`skips` an object, it calls `save`, which returns the object's parts and adds to `undo` what
restores them in place. `save_content` does that for the items of a container.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from types import CellType
from typing import Any

from roamcheck.model.runtime.containers import CONTAINERS
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.support.overriding import override
from roamcheck.nodes.values.identity import SCALARS, attributes

from .disk.tree import Inode
from .runtime.undoing import SparingSavepoint

IS_BUILT_IN = 1 << 8  # Py_TPFLAGS_IMMUTABLETYPE
TRANSPARENT = (*CONTAINERS, tuple, frozenset, CellType)


class DataSavepoint(SparingSavepoint):
    """Covers the user's objects and files. It stops at the loop, whose tasks cannot be rewound."""

    @override
    def skips(self, value: object) -> bool:
        """Also skip the runtime's objects, except files and random generators, which are data."""
        kind = type(value)
        is_runtime = str(kind.__module__).startswith("roamcheck.programs.")
        return (is_runtime and not issubclass(kind, Inode | Random)) or super().skips(value)


class DurableValue(DataSavepoint):
    """The value of one durable attribute at one moment.

    To freeze it would not do: it may refer to a stream, and so to all that the loop has changed.
    """

    def __init__(self, value: object, references: References) -> None:
        self.hidden: list[object] = []  # the C objects, such as an `itertools.count`
        self.sizes: list[int] = []  # these show that an item has moved to the next container
        super().__init__(value)
        # The walk cannot see into C objects, so those are compared by frozen copies. `lenient`
        # marks one that cannot be read at all, instead of raising.
        frozen = [freeze(each, references, lenient=True) for each in self.hidden]
        self.hidden_forms = [each.form for each in frozen]
        self.is_readable = not any(each.unreadable for each in frozen)

    @override
    def skips(self, value: object) -> bool:
        """A reference back to the program does not make its other attributes durable."""
        return super().skips(value) or is_a(value, Node)

    @override
    def save(self, value: Any) -> Iterator[Any]:
        """Return an object's parts, and note their number and whether C code hides others."""
        # The last base is `object`, which holds nothing.
        is_built_in = any(base.__flags__ & IS_BUILT_IN for base in type(value).__mro__[:-1])
        if is_built_in and not is_a(value, TRANSPARENT) and not callable(value):
            self.hidden.append(value)
        parts = [*super().save(value)]
        self.sizes.append(len(parts))
        return iter(parts)

    def equals(self, other: DurableValue) -> bool:
        """Return whether both walks have met the same structure, with like objects in turn."""
        if (self.sizes, self.hidden_forms) != (other.sizes, other.hidden_forms):
            return False
        return all(map(self.are_alike, self.reached, other.reached))

    def are_alike(self, old: object, new: object) -> bool:
        """Compare two objects without their parts, which `reached` lists separately."""
        if old is new or type(old) is not type(new):
            return old is new
        # The parts of a skipped object are not listed, so two of those must count as different.
        return old == new if type(old) in SCALARS else not self.skips(old)


def durable_values(program: Node, references: References) -> dict[str, DurableValue]:
    stored = attributes(program)
    return {name: DurableValue(stored.get(name), references) for name in type(program).durable}
