"""Bound the time and memory that are spent on a user's graph."""

from collections.abc import Sized

from roamcheck.checker.graphs.adjacency import MAX_GIVEN_NODES

MAX_CHARACTERS = 20_000_000  # 4 kB for each node; parsing may take 30 times as much memory


def limit_nodes(nodes: Sized) -> None:
    """Raise ValueError if there are too many nodes. A reader calls this while its graph grows."""
    if len(nodes) > MAX_GIVEN_NODES:
        limit = f"a hunt takes at most {MAX_GIVEN_NODES:,}"
        raise ValueError(f"has at least {len(nodes):,} nodes, but {limit}")
