"""Generate a random network graph: a tree, a line, a ring, a grid, hubs, or radios on a plane.

A seed must give the same graph in every process, and with every version of networkx. So all random
choices are made here, and networkx is used only where its result is unique.

Every graph is connected, since many protocols assume that at the start. Links may fail later.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import combinations
from math import isqrt
from random import Random

import networkx as nx

from .adjacency import Graph, literal, named, node_names

MAX_NODES = 1_000  # of a drawn graph; `unit_disk` compares all pairs
LARGEST_SHARE = 0.25  # the fraction of run time for the largest size, which some bugs need
FIXED_COST = 4  # a run's time is about proportional to its nodes plus this
RADIO_RANGE = 1000  # positions are integers, so that no distance depends on rounding


def draw_graph(sizes: range, rng: Random) -> Graph:
    """Return a connected graph with one of these numbers of nodes."""
    size = draw_size(sizes, rng)
    if size == 1:
        return literal(nx.empty_graph(node_names(1)))
    graph = rng.choice(SHAPES)(size, rng)
    shortcuts = rng.choice((0, 0, 1, 1, 2, 1 + size // 4))
    for _ in range(shortcuts):
        graph.add_edge(*rng.sample(range(size), 2))
    # Shuffle the names. Otherwise a role chosen by name, as in `min(graph)`, would always have the
    # same place in the shape.
    names = rng.sample(node_names(size), size)
    return named(graph, dict(enumerate(names)))


def draw_size(sizes: range, rng: Random) -> int:
    """Draw a node count, so that each doubling of the size gets about the same total run time.

    The largest size gets `LARGEST_SHARE` of the time in addition.
    """
    times = [1 / size for size in sizes]
    times[-1] += sum(times) * LARGEST_SHARE / (1 - LARGEST_SHARE)
    weights = [time / (size + FIXED_COST) for size, time in zip(sizes, times, strict=True)]
    return rng.choices(sizes, weights)[0]


# ---- shapes, whose nodes are 0, 1 and so on ------------------------------------------------------


def tree(size: int, rng: Random) -> nx.Graph[int]:
    return tree_with_inner(range(size), size, rng)


def hubs(size: int, rng: Random) -> nx.Graph[int]:
    return tree_with_inner(range(rng.randint(1, isqrt(size))), size, rng)


def tree_with_inner(inner: range, size: int, rng: Random) -> nx.Graph[int]:
    """Return a random tree in which only `inner` nodes can have several neighbours."""
    graph: nx.Graph[int] = nx.from_prufer_sequence(rng.choices(inner, k=size - 2))
    return graph


def line(size: int, rng: Random) -> nx.Graph[int]:
    graph: nx.Graph[int] = nx.path_graph(size)
    return graph


def ring(size: int, rng: Random) -> nx.Graph[int]:
    graph: nx.Graph[int] = nx.cycle_graph(size)
    return graph


def grid(size: int, rng: Random) -> nx.Graph[int]:
    """Return a grid of random width. Its last row may be incomplete."""
    width = rng.randint(2, max(2, isqrt(size)))
    numbers = {divmod(k, width): k for k in range(size)}
    cells = nx.grid_2d_graph(size // width + 1, width).subgraph(numbers)
    return nx.relabel_nodes(cells, numbers)


def unit_disk(size: int, rng: Random) -> nx.Graph[int]:
    """Scatter radios, each just in range of a recently placed one, and link all pairs in range."""
    places = [(0, 0)]
    while len(places) < size:
        x, y = rng.choice(places[-3:])
        dx, dy = (rng.randint(-RADIO_RANGE, RADIO_RANGE) for _ in "xy")
        if RADIO_RANGE**2 // 2 <= dx**2 + dy**2 <= RADIO_RANGE**2:
            places.append((x + dx, y + dy))
    return nx.Graph(
        (u, v)
        for (u, (ux, uy)), (v, (vx, vy)) in combinations(enumerate(places), 2)
        if (ux - vx) ** 2 + (uy - vy) ** 2 <= RADIO_RANGE**2
    )


# Trees are listed twice, since they vary the most.
SHAPES: tuple[Callable[[int, Random], nx.Graph[int]], ...] = (
    tree,
    tree,
    line,
    ring,
    hubs,
    grid,
    unit_disk,
)
