"""Find which fields of a node a function can read, by analyzing the function's bytecode.

The function is usually a property. It receives nodes, or `net`, which holds all nodes.

The analysis (`node_flow.py`) is conservative. The result is None, meaning that any field may
matter, if a node is used as a whole: compared, say, or passed to a function that cannot be
analyzed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from inspect import getattr_static
from types import FunctionType
from typing import Any, NamedTuple

from .node_flow import NodeFlow, Variables
from .node_shapes import Escapes, Tracked

FIELD_DESCRIPTORS = ("member_descriptor", "_tuplegetter")  # of __slots__ and NamedTuple
ABSENT = object()


class NodeReads(NamedTuple):
    """The attributes that a function and its helpers read from nodes and from `net`."""

    attributes: frozenset[str]
    uncalled: frozenset[str]  # the `attributes` used as `node.x` rather than `node.x()`
    net_attributes: frozenset[str]
    compares_nodes: bool  # whether two nodes are compared with `is`


def node_reads(function: Any, parameters: Iterable[str]) -> NodeReads | None:
    """Return what `function` may read through these parameters, which are nodes or `net`.

    Returns None if the analysis cannot tell, so that anything may be read.
    """
    flow = NodeFlow()
    shapes: Variables = {p: Tracked.NET if p == "net" else Tracked.NODE for p in parameters}
    try:
        flow.follow(function.func if type(function) is partial else function, [], shapes)
    except Escapes:
        return None
    return NodeReads(
        attributes=frozenset(flow.attributes),
        uncalled=frozenset(flow.uncalled),
        net_attributes=frozenset(flow.net_attributes),
        compares_nodes=flow.compares_nodes,
    )


def fields_behind(reads: NodeReads, kind: Any) -> tuple[str, ...] | None:
    """Return the attributes in `reads`, plus those read indirectly by methods and properties.

    `kind` is the node's class. Returns None if the analysis cannot tell. That happens if the class
    has an attribute hook or an unknown descriptor, or if `self` or a bound method is used as a
    value.
    """
    if hasattr(kind, "__getattr__") or isinstance(kind.__getattribute__, FunctionType):
        return None
    flow = NodeFlow()
    fields: set[str] = set()
    flow.attributes.update(reads.attributes)
    flow.uncalled.update(reads.uncalled)
    # Following a method adds the attributes that it reads, so repeat until none is new.
    while pending := flow.attributes - fields:
        name = min(pending)
        fields.add(name)  # record methods too, since an instance attribute may shadow one
        member = getattr_static(kind, name, None)
        if is_computed(member):
            try:
                flow.follow(getattr(member, "fget", member), [Tracked.NODE], {})
            except Escapes:
                return None
        elif hasattr(member, "__get__") and type(member).__name__ not in FIELD_DESCRIPTORS:
            return None
    # Give up if a method is used as a value: its `repr`, `==` and `__self__` expose the whole node.
    if any(type(getattr_static(kind, name, None)) is FunctionType for name in flow.uncalled):
        return None
    return tuple(sorted(fields))


def fields_read(function: Any, parameter: str, kind: Any) -> tuple[str, ...] | None:
    """Return the attributes that `function` may read from an argument of class `kind`."""
    reads = node_reads(function, [parameter])
    return None if reads is None else fields_behind(reads, kind)


def field_getter(fields: tuple[str, ...], kind: type) -> Callable[[Any], tuple[Any, ...]]:
    """Return a function that collects what an instance stores under these names."""
    computed = [name for name in fields if is_computed(getattr_static(kind, name, None))]
    stored = [name for name in fields if name not in computed]
    # Methods and properties are not evaluated, but an instance's `__dict__` may hide a method.
    shadowing = computed if kind.__dictoffset__ else []

    def get_fields(node: Any) -> tuple[Any, ...]:
        parts = [getattr(node, name, ABSENT) for name in stored]
        for name in shadowing:
            parts.append(vars(node).get(name, ABSENT))
        return tuple(parts)

    return get_fields


def is_computed(member: Any) -> bool:
    """Return whether a class member is a method or property, whose code reads other fields."""
    return type(member) in (FunctionType, property)
