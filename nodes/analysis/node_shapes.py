"""Define the shapes of values.

`node_flow.py` interprets a function on shapes, to find which attributes it reads from nodes. The
shape None stands for any value that cannot lead to a node.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, auto
from functools import reduce
from itertools import combinations, pairwise, permutations, product
from types import CodeType
from typing import Any

from roamcheck.nodes.support.records import record


class Escapes(Exception):
    """A node is used as a whole, or in a way that the analysis cannot follow."""


class Tracked(Enum):
    NODE = auto()
    NET = auto()
    NODES_BY_NAME = auto()  # `net.nodes`


class Marker(Enum):
    """Stack entries that contain no node, but that a later instruction must recognize."""

    NULL = auto()  # pads a call
    SAVED = auto()  # a variable's value during an inlined comprehension
    NEW_LIST = auto()
    SLICE = auto()


@record(frozen=True)
class Items:
    """A built-in sequence, view or iterator whose items have one shape."""

    item: Shape


@record(frozen=True)
class Parts:
    """A tuple of known length."""

    parts: tuple[Shape, ...]


@record(frozen=True)
class Method:
    """A bound method of `net.nodes`."""

    name: str


@record(frozen=True)
class Nested:
    """A generator expression or function that the current code defines."""

    code: CodeType

    @property
    def is_comprehension(self) -> bool:
        return self.code.co_varnames[:1] == (".0",)  # the compiler's name for its iterator


@record(frozen=True, eq=False)
class Known:
    """The value of a constant, a global or a captured variable."""

    value: Any

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Known) and self.value is other.value


type Shape = Tracked | Marker | Items | Parts | Method | Nested | Known | None
METHOD_RESULTS: dict[tuple[str, int], Shape] = {  # by name and number of arguments
    ("keys", 0): None,
    ("values", 0): Items(Tracked.NODE),
    ("items", 0): Items(Parts((None, Tracked.NODE))),
    ("get", 1): Tracked.NODE,
}


def may_hold_nodes(shape: Shape) -> bool:
    """Return whether the value may lead to a node. The code of a comprehension counts too."""
    if isinstance(shape, Nested):
        return shape.is_comprehension
    return isinstance(shape, Tracked | Items | Parts | Method)


def require_no_nodes(*shapes: Shape) -> None:
    """Raise Escapes, which ends the analysis, if any of these values may lead to a node."""
    if any(map(may_hold_nodes, shapes)):
        raise Escapes


def widen(shape: Shape) -> Shape:
    """Return `shape` if it may lead to a node. Otherwise forget it, and return None."""
    return shape if may_hold_nodes(shape) else None


def join(first: Shape, second: Shape) -> Shape:
    """Return a shape (abstract value) that covers both, where two paths of control meet.

    An empty new list fits any sequence of nodes. Otherwise, different shapes join to None, a value
    without nodes, and Escapes is raised if either holds a node.
    """
    if first == second or (isinstance(first, Items) and second is Marker.NEW_LIST):
        return first
    if first is Marker.NEW_LIST and isinstance(second, Items):
        return second
    require_no_nodes(first, second)
    return None


def items_of(item: Shape) -> Shape:
    """Return the shape of a sequence whose items have the shape `item`; None if it has no nodes."""
    return Items(item) if may_hold_nodes(item) else None


def tuple_of(parts: Iterable[Shape]) -> Shape:
    """Return the shape of a tuple with these parts, or None if none holds a node."""
    widened = tuple(map(widen, parts))
    return Parts(widened) if any(widened) else None


def element(shape: Shape) -> Shape:
    """Return the shape of the items that iteration yields. Raises Escapes for a node itself."""
    if isinstance(shape, Items):
        return shape.item
    if isinstance(shape, Parts):
        return reduce(join, shape.parts)
    # Iterating over `net.nodes` yields only names.
    if shape is not Tracked.NODES_BY_NAME:
        require_no_nodes(shape)
    return None


def library_result(function: Any, arguments: list[Shape], keywords: Iterable[str]) -> Shape:
    """Return the shape of the result of a built-in or `itertools` function, such as `zip`.

    A shape says where in a value the nodes are; None is a value without any. `arguments` are
    shapes, and `keywords` are the names of the keyword arguments. Raises Escapes unless the
    function only rearranges or counts nodes, without looking into them.
    """
    # These keywords of zip, enumerate and combinations do not affect where the nodes are.
    if not arguments or set(keywords) - {"strict", "start", "r"}:
        raise Escapes
    if function in (zip, product):
        return items_of(tuple_of(map(element, arguments)))
    first, *rest = arguments
    require_no_nodes(*rest)
    item = element(first)
    if function in (list, tuple, iter, reversed):
        return items_of(item)
    if function in (combinations, permutations, pairwise):
        return items_of(items_of(item))
    if function is enumerate:
        return items_of(tuple_of((None, item)))
    if function is next and rest in ([], [Known(None)]):
        return item
    if function is len or (item is None and function in (set, frozenset, sorted)):
        return None
    if item is None and not rest and function in (min, max):  # such as `min(net.nodes)`, on names
        return None
    raise Escapes
