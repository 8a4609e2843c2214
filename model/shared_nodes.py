"""Let the initial states of a network share their equal nodes.

Thousands of initial states are usually combinations of a few dozen nodes. Once those are shared,
each lint and each constructor runs once for a node, and not once for each of its copies.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace
from typing import Any

from roamcheck.model.network import Network
from roamcheck.nodes.class_node import Blueprint, is_record
from roamcheck.nodes.values.identity import PLAIN, attributes

MAX_DEPTH = 3  # of nested tuples and frozensets; deeper ones must be the same object


def with_shared_nodes(network: Network) -> Network:
    """Return the network with one object for all indistinguishable initial nodes of one name."""
    states = network.initial_nodes()
    if len(states) != len([*network.nodes]):  # validation refuses the other entries
        return network
    keys = {id(node): _node_key(node) for node in network.distinct_nodes()}
    shared: dict[Hashable, Any] = {}
    for nodes in states:
        for name, node in nodes.items():
            # Lints know some objects by address: `creation_sites` the blueprints of the first
            # state, and `initial_reads` the frozen nodes of the last.
            if type(node) is not Blueprint or (name, keys[id(node)]) not in shared:
                shared[name, keys[id(node)]] = node
    initial = [{name: shared[name, keys[id(n)]] for name, n in nodes.items()} for nodes in states]
    return replace(network, nodes=initial)


def _node_key(node: Any) -> Hashable:
    """Return a key that two nodes share only if their classes and all their parts are the same.

    `==` would not do: it confuses 1 with True, may skip fields, and runs the user's code.
    """
    kind: Any = type(node)
    if kind is Blueprint and not node.defaults:
        kind = node.kind
        items = node.args
        named = node.kwargs
    elif not is_record(node) or kind.__eq__ is object.__eq__:  # the model may ask `node is IDLE`
        return id(node)
    elif isinstance(node, tuple):
        items, named = (*tuple.__iter__(node),), attributes(node)
    elif kind.__new__ is object.__new__:  # a base such as `int` has more than its attributes
        items, named = (), attributes(node)
    else:
        return id(node)
    return id(kind), *named, *(_part_key(part, MAX_DEPTH) for part in (*items, *named.values()))


def _part_key(value: Any, depth: int) -> Hashable:
    """Return a key for a field or an argument. A value that may be mutable equals only itself."""
    kind: Any = type(value)
    if kind in PLAIN:
        return kind, value
    if depth and (kind is tuple or kind is frozenset):
        return kind, *(_part_key(item, depth - 1) for item in value)
    if depth and kind is frozendict:
        return kind, *(_part_key(item, depth) for item in value.items())
    return id(value)
