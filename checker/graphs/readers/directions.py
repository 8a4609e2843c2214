"""Decide whether links are directed, for a format that does not say so."""

from __future__ import annotations

import networkx as nx


def as_listed[T](graph: nx.DiGraph[T]) -> nx.Graph[T]:
    """Return the graph as directed if it lists some link in both directions, or else undirected.

    A list that spells out `a,b` and `b,a` has an entry for each direction, so a link with only one
    entry is one-way. A list that gives each link once says nothing about directions.
    """
    lists_directions = any(u != v and graph.has_edge(v, u) for u, v in graph.edges())
    return graph if lists_directions else graph.to_undirected(as_view=True)
