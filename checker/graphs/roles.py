"""Find the nodes of a user's graph that the model's code names, as in `ROOT = "oslo"`.

Shrinking a failure deletes nodes, but must keep these: even a correct protocol fails without its
root, and that failure can look just like the real bug. So this module looks for node names among
the model's constants. A wrong answer changes only how far a failure is shrunk, never a verdict.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from types import CodeType, FunctionType
from typing import Any

from roamcheck.model.compiler.predicates.properties import required_parameters
from roamcheck.model.compiler.user_code import property_functions
from roamcheck.model.network import Network, kind_of
from roamcheck.nodes.support.inspection import closure_of

from .adjacency import Graph


def named_nodes(
    function: object, params: Iterable[object], network: Network, graph: Graph
) -> frozenset[str]:
    properties: list[Any] = [*filter(callable, property_functions(network))]
    code = [function, *properties, *map(kind_of, network.initial_nodes()[0].values())]
    modules = {getattr(each, "__module__", None) for each in code}
    names = {name for each in properties for name in required_parameters(each)} - {"net"}
    values = [*code, *params]
    seen = set()
    for value in values:  # the list grows during the loop
        if isinstance(value, str):
            names.add(value)
        elif id(value) not in seen:
            seen.add(id(value))
            if isinstance(value, list | tuple | set | frozenset):
                if 2 * len(value) <= len(graph):  # a list of most nodes singles none out
                    values += (each for each in value if isinstance(each, str))
            elif isinstance(value, partial):
                values += [value.func, *value.args, *value.keywords.values()]
            elif isinstance(value, type | FunctionType) and value.__module__ in modules:
                values += mentioned_by(value)
    return frozenset(names & graph.keys())


def mentioned_by(value: type | FunctionType) -> Iterator[object]:
    if isinstance(value, type):
        yield from (*vars(value).values(), *value.__bases__)
        return
    yield from value.__defaults__ or ()
    yield from (value.__kwdefaults__ or {}).values()
    yield from closure_of(value).values()
    yield from constants(value.__code__, value.__globals__)


def constants(code: CodeType, namespace: Mapping[str, object]) -> Iterator[object]:
    yield from map(namespace.get, code.co_names)
    for value in code.co_consts:
        yield from constants(value, namespace) if isinstance(value, CodeType) else [value]


def captured_parameters(network: Network, graph: Graph) -> list[str]:
    """Return the property parameters that accidentally have the name of a node.

    `a: Peer` normally ranges over all peers, but means only the node "a" if the graph has that
    node.
    """
    kinds = [*map(kind_of, network.initial_nodes()[0].values())]
    properties: list[Any] = [*filter(callable, property_functions(network))]
    captured = {
        name
        for function in properties
        for name, kind in required_parameters(function).items()
        if name in graph and name != "net" and kind is not None
        if sum(kind in each.__mro__ for each in kinds) != 1
    }
    return sorted(captured)
