"""Refuse a graph that has too many nodes, before time and memory are spent on building it."""

from collections.abc import Iterable

from roamcheck.checker.graphs.adjacency import MAX_GIVEN_NODES


class TooManyNodesError(ValueError):
    """The graph is too large, whatever else may be wrong with its file."""


def limit_nodes(nodes: Iterable[object]) -> None:
    """Raise TooManyNodesError as soon as too many different nodes have come from `nodes`."""
    seen = set()
    for node in nodes:
        seen.add(node)
        if len(seen) > MAX_GIVEN_NODES:
            raise TooManyNodesError(
                f"has at least {len(seen):,} nodes, but a hunt takes at most {MAX_GIVEN_NODES:,}"
            )
