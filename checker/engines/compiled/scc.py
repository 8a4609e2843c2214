"""What lies on a cycle: what cannot is struck off, and then the components of the rest are found.

A graph is given in blocks, so that its edges need not be in memory all at once: those of the
states first…first + n - 1 one after the other. States bear numbers in the order in which they were
found, so most edges lead to higher numbers.
"""

# mypy: disable-error-code="assignment"

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import numpy as np

from .kernels.graph import (
    find_components,
    list_sources,
    trim_sinks,
    trim_sources,
    write_block_edges,
    write_induced_edges,
    write_successors,
)

FEW = 1 << 10  # states that are trimmed to the end


class Block(NamedTuple):
    """Some states and where they lead."""

    first: int
    degree: Any  # [n] U16: how many edges each has
    edges: Any  # U32


class Graph(NamedTuple):
    """Blocks in the order of the states or, if asked for, in the opposite order;
    and edges besides, from states that are few.
    """

    blocks: Callable[[bool], Iterable[Block]]
    source: Any  # I64
    target: Any  # I64


class Cyclic(NamedTuple):
    """States on cycles, in order, and the number of the component of each."""

    states: Any
    component: Any


def trimmed(graph: Graph, alive: Any) -> Any:
    """Of the states that are alive, in order: all that lie on a cycle of such states, and some
    others while these are quickly struck off.

    `alive` is used up.
    """
    loops, besides = np.zeros(len(alive), np.uint8), np.zeros(len(alive), np.uint8)
    besides[graph.source] = 1
    looping = graph.source[graph.source == graph.target]
    loops[looping] = alive[looping]
    left = int(np.count_nonzero(alive.view(bool)))
    while left:
        before = left
        seen = np.zeros(len(alive), np.uint8)
        seen[graph.target[alive[graph.source] > 0]] = 1
        for block in graph.blocks(True):
            trim_sinks(block.first, block.degree, block.edges, alive, besides, loops, seen)
        for block in graph.blocks(False):
            trim_sources(block.first, block.degree, block.edges, alive, besides, seen)
        left = int(np.count_nonzero(alive.view(bool)))
        if left == before or (5 * left > 4 * before and left > FEW):
            break
    return np.flatnonzero((alive | loops).view(bool))


def on_cycles(graph: Graph, alive: Any) -> Cyclic:
    """Of the states that are alive, those that lie on a cycle of such states, in order.

    `alive` is used up.
    """
    states = trimmed(graph, alive)
    return _cyclic(states, *among(graph, states, len(alive)))


def cyclic(source: Any, target: Any, alive: Any) -> Cyclic:
    """As `on_cycles`, of edges that are given as pairs of states."""
    if (source[1:] < source[:-1]).any():
        order = np.argsort(source, kind="stable")
        source, target = source[order], target[order]
    place, states = np.zeros(len(alive), np.int32), np.empty(len(source), np.int64)
    states = states[: list_sources(source, alive, place, states)]
    source, target, _ = inside(source, target, place)  # what leads nowhere lies on no cycle
    return _cyclic(states, source, target)


def inside(source: Any, target: Any, place: Any) -> tuple[Any, Any, Any]:
    """The edges between states that have places (1 and up): as pairs of these,
    counted from 0 on, and which of the edges they are.
    """
    room = (
        np.empty(len(source), np.int32),
        np.empty(len(source), np.int32),
        np.empty(len(source), np.uint32),
    )
    found = write_induced_edges(source, target, place, *room)
    return room[0][:found], room[1][:found], room[2][:found]


def _cyclic(states: Any, source: Any, target: Any) -> Cyclic:
    labels = components(source, target, len(states))
    cyclic = np.bincount(labels, minlength=1)[labels] > 1
    cyclic[source[source == target]] = True
    return Cyclic(states[cyclic], labels[cyclic])


def targets(graph: Graph, states: Any) -> Any:
    """Where these states lead to, which are in order, one after the other.

    There must be no edges besides.
    """
    found = [np.empty(0, np.uint32)]
    for block in graph.blocks(False):
        lo, hi = np.searchsorted(states, [block.first, block.first + len(block.degree)]).tolist()
        here = states[lo:hi] - block.first
        found.append(np.empty(int(block.degree[here].sum()), np.uint32))
        write_successors(here, starts(block.degree), block.edges, found[-1])
    return np.concatenate(found)


def among(graph: Graph, states: Any, alive: int) -> tuple[Any, Any]:
    """The edges between these states of the first `alive`, as pairs of places
    in `states`, in the order of the sources.
    """
    place = np.full(alive, -1, np.int32)
    place[states] = np.arange(len(states))
    sources, targets = [np.empty(0, np.int32)], [np.empty(0, np.int32)]
    for block in graph.blocks(False):
        lo, hi = np.searchsorted(states, [block.first, block.first + len(block.degree)]).tolist()
        here = states[lo:hi] - block.first
        source = np.empty(int(block.degree[here].sum()), np.int32)
        target = np.empty_like(source)
        found = write_block_edges(
            here, lo, starts(block.degree), block.edges, place, source, target
        )
        sources.append(source[:found])
        targets.append(target[:found])
    source, target = np.concatenate(sources), np.concatenate(targets)
    if not len(graph.source):
        return source, target
    besides = (place[graph.source] >= 0) & (place[graph.target] >= 0)
    source, target = (
        np.concatenate([source, place[graph.source[besides]]]),
        np.concatenate([target, place[graph.target[besides]]]),
    )
    order = np.argsort(source, kind="stable")
    return source[order], target[order]


def starts(degree: Any) -> Any:
    """Where the edges of each state begin, and where the last ones end."""
    return np.concatenate([np.zeros(1, np.int64), np.cumsum(degree, dtype=np.int64)])


def components(source: Any, target: Any, states: int) -> Any:
    """By state, the number of its strongly connected component.

    The edges are in the order of their sources.
    """
    out, label = np.zeros(states + 1, np.int64), np.full(states, -1)
    np.cumsum(np.bincount(source, minlength=states), out=out[1:])
    find_components(out, out.copy(), target, label, np.zeros((4, states), np.int32))
    return label
