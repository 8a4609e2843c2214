"""Find the part of the state that a user's property reads, to cache its result by that part.

A property usually reads few fields of a node, so many states can share one evaluation. A
*projection* maps the value of a slot to a cache key with only those fields. If static analysis
cannot tell what the property reads, the whole value is the key. `Predicate.observed` holds the
projections.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable
from copy import copy
from dataclasses import field
from typing import Any

from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Projection, Slot
from roamcheck.nodes.analysis.field_reads import NodeReads, field_getter, fields_behind, node_reads
from roamcheck.nodes.class_node import is_record
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import ObjectLayer, is_snapshot, node_class
from roamcheck.nodes.support.records import record
from roamcheck.nodes.values.identity import encode_tuple, identity

lazy from .lazy_net import net_projections
lazy from .node_copies import NodeIdentity


@record(frozen=True)
class NodeProjection:
    """A function from a node's state to a cache key. Equal instances compute equal keys."""

    objects: ObjectLayer
    reads: NodeReads
    by_class: dict[type, Projection] = field(default_factory=dict, compare=False)

    def __call__(self, state: NodeState) -> Hashable:
        """Return a key for as much of the node as the property reads.

        It holds the node's class and the fields that are read. The node's links and whether it is
        up are included only if the property uses `net.links` or `net.down`.
        """
        node = state.node
        kind: Any = type(node) if type(node) in self.by_class else node_class(node)
        if kind not in self.by_class:
            self.by_class[kind] = self.key_function(node)
        key = self.by_class[kind](node)
        of_net = self.reads.net_attributes
        return kind, key, "links" in of_net and state.links, "down" in of_net and state.up

    def key_function(self, sample: Any) -> Projection:
        """Return the projection for all nodes of the sample's class."""
        # The stored fields behind the attributes that the property reads; None if unknown.
        fields = fields_behind(self.reads, node_class(sample))
        # A mutable node is stored as a snapshot, whose fields only the object layer can read.
        if is_snapshot(sample):
            return lambda node: self.objects.projected_key(node, fields)
        # Use the whole node as the key if the fields read are unknown. Do the same if the property
        # compares nodes, and this node cannot be copied.
        can_copy = is_record(sample) and copy(sample) is not sample
        if fields is None or (self.reads.compares_nodes and not can_copy):
            return identity
        get_fields = field_getter(fields, type(sample))
        return lambda node: encode_tuple(get_fields(node))


class PropertyReads:
    """What one property function reads, for any choice of nodes."""

    def __init__(
        self,
        compiler: NetworkCompiler,
        func: Callable[..., Any],
        parameters: Collection[str],
        label: str,
    ) -> None:
        """Analyze which node attributes `func` reads through each of its `parameters`.

        `by_parameter` omits a parameter if its analysis fails. `label` names `func` in errors.
        """
        self.compiler = compiler
        self.func = func
        self.parameters = parameters
        # The other arguments are also reachable through `net`, so analyze them together with it.
        groups = {"net": parameters} if "net" in parameters else {p: [p] for p in parameters}
        self.by_parameter = {
            name: NodeProjection(compiler.objects, reads)
            for name, group in groups.items()
            if (reads := node_reads(func, group)) is not None
        }
        self.is_analyzed = len(self.by_parameter) == len(groups)
        self.identity = self.find_identity(label)

    def find_identity(self, label: str) -> NodeIdentity | None:
        """Return a `NodeIdentity`, which redefines `is`, if `func` may apply `is` to a node."""
        initial = [node for nodes in self.compiler.initial_nodes for node in nodes.values()]
        frozen = [node for node in initial if is_record(node) and not is_snapshot(node)]
        if not frozen:  # mutable nodes never share an object, so `is` already works
            return None
        kinds: set[Any] = set(map(type, frozen))
        all_reads = [projection.reads for projection in self.by_parameter.values()]
        is_recognized = self.is_analyzed and all(
            fields_behind(reads, kind) is not None for reads in all_reads for kind in kinds
        )
        if is_recognized:  # the analysis succeeded, so nodes are compared only with nodes
            compares_nodes = any(reads.compares_nodes for reads in all_reads)
            return NodeIdentity(label) if compares_nodes else None
        identity = NodeIdentity(
            label,
            roots=(self.func, *map(node_class, initial), *frozen),
            has_default_eq=any(kind.__eq__ is object.__eq__ for kind in kinds),
        )
        return identity if identity.is_needed else None

    def projections(self, slots: dict[str, Slot]) -> dict[Slot, Projection | None] | None:
        """Return, by slot, a function that extracts the part of its value that the property reads.

        `slots` gives the slot of each parameter except `net`. None for a slot means its whole
        value. None as the result means that the analysis knows nothing.
        """
        if "net" in self.by_parameter:
            of_net = self.by_parameter["net"]
            return net_projections(self.compiler, of_net, of_net.reads, slots.values())
        if not self.by_parameter:
            return None
        projections: dict[Slot, Projection | None] = {}
        # A node that is passed twice gets None, so its whole value is the key.
        for name, slot in slots.items():
            projections[slot] = None if slot in projections else self.by_parameter.get(name)
        return projections
