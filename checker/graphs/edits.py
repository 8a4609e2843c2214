"""Propose smaller versions of a network graph, for shrinking a failing run.

Each edit, such as `deletions`, yields candidate graphs. The caller may adopt a candidate at any
time, so the edit asks `current()` for the latest graph before making the next. If the user gave a
graph (`topology`), the nodes keep their names, and no link is invented.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

import networkx as nx

from roamcheck.checker.support.halving import blocks

from .adjacency import Graph, Link, dead_ends, editable, links_of, literal, named, node_names
from .topology import Topology


class Edited(NamedTuple):
    graph: Graph
    names: Mapping[str, str]  # the new name of each node that is not deleted


def deletions(
    current: Callable[[], Graph],
    importance: Callable[[], Mapping[str, int]] = dict,
    topology: Topology | None = None,
) -> Iterator[Edited]:
    """Delete nodes, the least important first."""

    def ranked() -> list[str]:
        ranks = importance()
        return sorted(current(), key=lambda name: -ranks.get(name, -1))

    for block in blocks(ranked):
        graph = current()
        if topology is not None:
            for subgraph in topology.without(graph, block, ranked()):
                if current() is graph:
                    yield unrenamed(subgraph)
        elif len(block) < len(graph):
            bypassed = without_nodes(graph, block)
            yield bypassed
            pruned = without_nodes(graph, dead_ends(graph, block))
            if current() is graph and len(bypassed.graph) < len(pruned.graph) < len(graph):
                yield pruned


def without_nodes(graph: Graph, gone: Sequence[str]) -> Edited:
    """Delete nodes. If the graph falls apart, link their former neighbours."""
    rest = editable(graph)
    rest.remove_nodes_from(gone)
    stranded = sorted({other for name in gone for other in graph[name]}.difference(gone))
    parts = nx.connected_components(rest)
    ends = sorted(min(part.intersection(stranded) or part) for part in parts)
    rest.add_edges_from(pairwise(ends))
    return renumbered(rest)


def contractions(
    current: Callable[[], Graph], later: Callable[[], list[Link]] = list
) -> Iterator[Edited]:
    """Yield graphs in which two linked nodes are merged, and all nodes are renumbered.

    Each pair is tried twice: the merged node takes either node's place in the order of names.
    `later` lists links that come up during the run. Their ends are merged too.
    """

    def pairs() -> list[Link]:
        links = [*links_of(current()), *later()]
        return sorted({pair for u, v in links for pair in ((u, v), (v, u)) if u != v})

    for kept, gone in each(pairs):
        merged = nx.contracted_nodes(editable(current()), kept, gone, self_loops=False)
        graph, names = renumbered(merged)
        yield Edited(graph, {**names, gone: names[kept]})


def merged_into(graph: Graph, kept: Sequence[str]) -> Edited:
    """Merge every node into the nearest `kept` node. Unlike deletion, this keeps indirect paths."""
    nearest = {name: name for name in kept}
    queue = [*kept]
    for name in queue:  # the list grows during the loop
        for other in graph[name]:
            if other not in nearest:
                nearest[other] = nearest[name]
                queue.append(other)
    merged = nx.relabel_nodes(editable(graph), nearest)
    merged.remove_edges_from((name, name) for name in kept)
    small, names = renumbered(merged)
    return Edited(small, {name: names[to] for name, to in nearest.items()})


def fewer_links(current: Callable[[], Graph]) -> Iterator[Edited]:
    for block in blocks(lambda: links_of(current())):
        graph = editable(current())
        for link in block:
            graph.remove_edge(*link)
            if not nx.has_path(graph, *link):
                graph.add_edge(*link)
        if graph.number_of_edges() < len(links_of(current())):
            yield unrenamed(literal(graph))


def unrenamed(graph: Graph) -> Edited:
    return Edited(graph, {name: name for name in graph})


def renumbered(graph: nx.Graph[str]) -> Edited:
    names = dict(zip(sorted(graph), node_names(len(graph)), strict=True))
    return Edited(named(graph, names), names)


def each[T](current: Callable[[], Sequence[T]]) -> Iterator[T]:
    """Yield the items of `current()` from last to first. The list may shrink between items."""
    for k in reversed(range(len(current()))):
        yield from current()[k : k + 1]


def graph_size(graph: Graph) -> tuple[int, int]:
    return len(graph), len(links_of(graph))


def is_drawable(graph: Graph, fewest_nodes: int, topology: Topology | None = None) -> bool:
    """Return whether a hunt may use `graph`.

    It needs enough nodes, and must be connected, or be a subgraph that `topology` allows.
    """
    if len(graph) < fewest_nodes:
        return False
    return nx.is_connected(editable(graph)) if topology is None else topology.allows_subgraph(graph)


def smaller_graphs(current: Callable[[], Graph], topology: Topology | None) -> Iterator[Edited]:
    """Yield the candidates of all edits that apply."""
    yield from deletions(current, topology=topology)
    if topology is None:
        yield from contractions(current)
    yield from fewer_links(current)
