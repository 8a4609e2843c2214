"""Warn about a property that reads a node's initial value by mistake, instead of its current one.

The node objects that were passed to `Network` never change. A property that reads one directly,
rather than through a parameter, thus sees the initial value. There is no warning if the field never
changes, or if the property also sees that node's current state and may be comparing the two.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.predicates.properties import (
    PropertyFunction,
    declared_properties,
    function_label,
    nodes_of_class,
    required_parameters,
)
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.analysis.field_reads import node_reads
from roamcheck.nodes.analysis.origins import is_user_code
from roamcheck.nodes.class_node import is_record
from roamcheck.nodes.guards.trial import Record
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .idle_properties import constant_result

MAX_REPEATED = 200  # the most recorded calls of one property that are run again


def initial_reads(compiler: NetworkCompiler) -> Iterator[CodedWarning]:
    """Yield a warning for each property that reads a stale initial value of a node."""
    initial = [entry for nodes in compiler.initial_nodes for entry in nodes.items()]
    records = compiler.guards.properties.trial.records
    for _, (kind, funcs) in declared_properties(compiler.net):
        for func in () if kind is PropertyKind.EVERY_STEP else funcs:
            if constant_result(compiler, func) is not None:  # `idle_properties` warns of that
                continue
            visible = visible_nodes(compiler, func)
            shown = {id(node) for name, node in initial if name in visible}
            hidden = {name: n for name, n in initial if is_record(n) and id(n) not in shown}
            label = function_label(func)
            calls = [record for record in records if record.where == label]
            reads = attribute_reads(calls[:: 1 + len(calls) // MAX_REPEATED], [*hidden.values()])
            for name, node in hidden.items():
                fields = (field for address, field in reads if address == id(node))
                if field := next((f for f in fields if changes(compiler, name, node, f)), None):
                    yield CodedWarning(
                        Code.BLIND_PROPERTY,
                        f"{label} reads {name}.{field} as it was passed to Network, and never sees"
                        f" it change; take `{name}` as a parameter, or read net.nodes",
                        label,
                    )
                    break


def visible_nodes(compiler: NetworkCompiler, func: PropertyFunction) -> set[str]:
    """Return the nodes whose current state a function may read."""
    parameters = required_parameters(func)
    if "net" in parameters:
        reads = node_reads(func, parameters)
        if reads is None or "nodes" in reads.net_attributes:
            return {*compiler.nodes}
    kinds = [kind for name, kind in parameters.items() if kind and name not in compiler.nodes]
    return {*parameters, *(name for kind in kinds for name in nodes_of_class(compiler, kind))}


def attribute_reads(calls: Sequence[Record], nodes: Sequence[Any]) -> dict[tuple[int, str], None]:
    """Run `calls` again, and return (object's `id`, attribute name) for each attribute read.

    Only instances of the user's classes among `nodes` are watched.
    """
    reads: dict[tuple[int, str], None] = {}

    def note(node: object, name: str) -> Any:
        reads[id(node), name] = None
        return object.__getattribute__(node, name)

    kinds: list[Any] = [*filter(is_user_code, {*map(type, nodes)})]
    kinds = [kind for kind in kinds if not hasattr(kind.__getattribute__, "__code__")]
    try:
        for kind in kinds:
            kind.__getattribute__ = note
        for call in calls if kinds else ():
            call.is_repeatable()
    finally:
        for kind in kinds:
            del kind.__getattribute__
    return reads


def changes(compiler: NetworkCompiler, name: str, first: Any, field: str) -> bool:
    """Return whether a handler has changed this field of the node from its value in `first`."""
    if field not in (*getattr(first, "__dataclass_fields__", ()), *getattr(first, "_fields", ())):
        return False
    value = identity(getattr(first, field))
    return any(
        identity(getattr(state.node, field, None)) != value
        for key, outcomes in compiler.reactions.items()
        if key[0] == name
        for state, _ in outcomes
    )
