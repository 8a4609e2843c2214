"""Represent a network graph as a sorted dict of neighbours, and convert to and from networkx."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import networkx as nx

Graph = dict[str, list[str]]  # the sorted neighbours of each node; a link is listed at both ends
Link = tuple[str, str]
MAX_GIVEN_NODES = 5_000  # community meshes have a few thousand


def node_names(size: int) -> list[str]:
    """Return n00, n01 and so on, which sort by their numbers.

    A name such as `a` is avoided, since a property's parameter `a` would then mean only that node.
    """
    digits = max(2, len(str(size - 1)))
    return [f"n{k:0{digits}}" for k in range(size)]


def literal(graph: nx.Graph[str]) -> Graph:
    return {name: sorted(graph[name]) for name in sorted(graph)}


def named[T](graph: nx.Graph[T], names: Mapping[T, str]) -> Graph:
    """Convert a networkx graph to a sorted `Graph`, renaming its nodes by `names`."""
    return dict(sorted((names[u], sorted(names[v] for v in graph[u])) for u in graph))


def editable(graph: Graph) -> nx.Graph[str]:
    neighbours: dict[str, Iterable[str]] = {**graph}
    return nx.Graph(neighbours)


def links_of(graph: Graph) -> list[Link]:
    return [(u, v) for u in graph for v in graph[u] if u < v]


def dead_ends(graph: Graph, names: Iterable[str]) -> list[str]:
    """Return the `names` that can be deleted together without disconnecting the remaining nodes."""
    unneeded = set(names)
    whole = editable(graph)
    towards_root: dict[str, str] = {}
    for name in sorted(graph.keys() - unneeded):
        if name not in towards_root:  # the first of its component
            edges = nx.bfs_edges(whole, name, sort_neighbors=sorted)
            towards_root.update((child, parent) for parent, child in edges)
            continue
        while (name := towards_root[name]) in unneeded:
            unneeded.remove(name)
    return sorted(unneeded)
