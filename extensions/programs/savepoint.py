"""Record a program's data in the middle of a step, to compare or restore it later.

The checker needs this to simulate a crash within a step. The base class, `Savepoint`, walks all
objects from a root and lists them in `reached`. For each object, `save` returns its parts and
records how to restore it in place. `skips` excludes an object from the walk.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from types import CellType
from typing import Any, override

from roamcheck.model.runtime.containers import CONTAINERS
from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.values.identity import SCALARS, attributes

from .disk.tree import Inode
from .runtime.undoing import SparingSavepoint

IS_BUILT_IN = 1 << 8  # Py_TPFLAGS_IMMUTABLETYPE
TRANSPARENT = (*CONTAINERS, tuple, frozenset, CellType)


class DataSavepoint(SparingSavepoint):
    """A savepoint of the user's objects and files, but not the loop: tasks cannot be rewound."""

    @override
    def skips(self, value: object) -> bool:
        """Return whether to skip `value`. Of the simulator's objects, only files and RNGs are
        saved.
        """
        kind = type(value)
        is_runtime = str(kind.__module__).startswith(roles.PROGRAMS)
        return (is_runtime and not issubclass(kind, Inode | Random)) or super().skips(value)


class DurableValue(DataSavepoint):
    """A snapshot of one attribute that survives a crash, for testing later whether it has changed.

    The usual snapshot, `freeze`, would report false changes. If the value holds a stream, `freeze`
    includes the whole event loop.
    """

    def __init__(self, value: object, references: References) -> None:
        self.hidden: list[object] = []  # the C objects, such as an `itertools.count`
        self.sizes: list[int] = []  # each object's number of parts, which shows if an item moves
        super().__init__(value)
        # The walk cannot see into C objects, so they are compared by frozen copies. With `lenient`,
        # an unreadable object is marked instead of raising an error.
        frozen = [freeze(each, references, lenient=True) for each in self.hidden]
        self.hidden_forms = [each.form for each in frozen]
        self.is_readable = not any(each.unreadable for each in frozen)

    @override
    def skips(self, value: object) -> bool:
        """Return whether to skip `value`. Nodes are skipped: not all their data is durable."""
        return super().skips(value) or is_a(value, Node)

    @override
    def save(self, value: Any) -> Iterator[Any]:
        """Return an object's parts, and record their number. Add an opaque C object to `hidden`."""
        # The last base is `object`, which holds nothing.
        is_built_in = any(base.__flags__ & IS_BUILT_IN for base in type(value).__mro__[:-1])
        if is_built_in and not is_a(value, TRANSPARENT) and not callable(value):
            self.hidden.append(value)
        parts = [*super().save(value)]
        self.sizes.append(len(parts))
        return iter(parts)

    def equals(self, other: DurableValue) -> bool:
        """Return whether two snapshots have the same structure and the same values."""
        if (self.sizes, self.hidden_forms) != (other.sizes, other.hidden_forms):
            return False
        return all(map(self.are_alike, self.reached, other.reached))

    def are_alike(self, old: object, new: object) -> bool:
        """Compare two objects without their parts, which `reached` lists separately."""
        if old is new or type(old) is not type(new):
            return old is new
        # A skipped object's parts are not listed, so two distinct skipped objects count as
        # different.
        return old == new if type(old) in SCALARS else not self.skips(old)


def durable_values(program: Node, references: References) -> dict[str, DurableValue]:
    stored = attributes(program)
    return {name: DurableValue(stored.get(name), references) for name in type(program).durable}
