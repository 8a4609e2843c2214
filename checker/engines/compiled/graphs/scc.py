"""Find the states of a large graph that lie on cycles, and their strongly connected components.

First the graph is *trimmed*: states without a predecessor or a successor are removed repeatedly.
Then Tarjan's algorithm finds the components (SCCs) of what remains.

The graph is read in blocks of consecutive states, so its edges need not fit in memory. States are
numbered in breadth-first order, so most edges lead to higher ids and few trimming passes are
needed.
"""

# mypy: disable-error-code="assignment"

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import NamedTuple

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import I32, I64, U8, U16, U32, Integers
from roamcheck.native.extension import (
    find_components,
    list_sources,
    trim_sinks,
    trim_sources,
    write_block_edges,
    write_induced_edges,
)

FULL_TRIM_STATES = 1 << 10  # graphs up to this size are trimmed to a fixed point


class AdjacencyBlock(NamedTuple):
    """The adjacency lists of consecutive states, starting with state `first`."""

    first: int
    degree: U16  # [state] out-degree
    edges: U32


class BlockGraph(NamedTuple):
    """A graph whose edges are read block by block.

    `blocks(backwards)` yields the blocks, in reverse order if its argument is true. `source` and
    `target` list a few extra edges that are in no block.
    """

    blocks: Callable[[bool], Iterable[AdjacencyBlock]]
    source: Integers
    target: Integers


class CyclicStates(NamedTuple):
    """The sorted states that lie on cycles, and the SCC id of each."""

    states: Integers
    component: Integers


def trim(graph: BlockGraph, alive: U8) -> Integers:
    """Return a sorted superset of the states that lie on cycles within `alive`.

    `alive` has a flag for each state, and is overwritten. Each pass removes the states without a
    live successor, and then those without a live predecessor. On large graphs, trimming stops once
    a pass removes less than a fifth of the states. States with a self-loop are always returned.
    """
    has_self_loop = np.zeros(len(alive), np.uint8)
    # The native functions cannot see the edges that are in no block, so flag their states.
    has_extra_edges = np.zeros(len(alive), np.uint8)
    has_extra_edges[graph.source] = 1
    looping = graph.source[graph.source == graph.target]
    has_self_loop[looping] = alive[looping]
    remaining = int(np.count_nonzero(alive.view(bool)))
    while remaining:
        before = remaining
        has_predecessor = np.zeros(len(alive), np.uint8)
        has_predecessor[graph.target[alive[graph.source] > 0]] = 1
        for block in graph.blocks(True):
            trim_sinks(
                block.first,
                block.degree,
                block.edges,
                alive,
                has_extra_edges,
                has_self_loop,
                has_predecessor,
            )
        for block in graph.blocks(False):
            trim_sources(
                block.first, block.degree, block.edges, alive, has_extra_edges, has_predecessor
            )
        remaining = int(np.count_nonzero(alive.view(bool)))
        if remaining == before or (5 * remaining > 4 * before and remaining > FULL_TRIM_STATES):
            break
    return np.flatnonzero((alive | has_self_loop).view(bool))


def on_cycles(graph: BlockGraph, alive: U8) -> CyclicStates:
    """Return the states on cycles of the subgraph induced by `alive`, which is overwritten."""
    states = trim(graph, alive)
    return _cyclic(states, *induced_subgraph(graph, states, len(alive)))


def on_cycles_of_edges(source: Integers, target: Integers, alive: U8) -> CyclicStates:
    """Return the states on cycles within `alive`, for a graph given as an edge list."""
    if (source[1:] < source[:-1]).any():
        order = np.argsort(source, kind="stable")
        source, target = source[order], target[order]
    source = np.ascontiguousarray(source, np.uint32)
    # `states` will list the live states with an outgoing edge. `position` gives each state's
    # 1-based index there, or 0.
    position = np.zeros(len(alive), np.int32)
    states = np.empty(len(source), np.int64)
    count = list_sources(source, alive, position, states)
    source, target = induced_edges(source, target, position)  # a sink is on no cycle
    return _cyclic(states[:count], source, target)


def induced_edges(source: Integers, target: Integers, position: I32) -> tuple[I32, I32]:
    """Return the edges whose two ends have a nonzero `position`, renumbered as `position - 1`."""
    source = np.ascontiguousarray(source, np.uint32)
    target = np.ascontiguousarray(target, np.uint32)
    new_source = np.empty(len(source), np.int32)
    new_target = np.empty(len(source), np.int32)
    count = write_induced_edges(source, target, position, new_source, new_target)
    return new_source[:count], new_target[:count]


def _cyclic(states: Integers, source: Integers, target: Integers) -> CyclicStates:
    """Return those of `states` that lie on a cycle. Edge endpoints are indices into `states`."""
    labels = components(source, target, len(states))
    # A state is on a cycle if its SCC has several states, or if it has a self-loop.
    cyclic = np.bincount(labels, minlength=1)[labels] > 1
    cyclic[source[source == target]] = True
    return CyclicStates(states[cyclic], labels[cyclic])


def induced_subgraph(graph: BlockGraph, states: Integers, state_count: int) -> tuple[I32, I32]:
    """Return the edges between `states` as indices into that array, sorted by source."""
    position = np.full(state_count, -1, np.int32)
    position[states] = np.arange(len(states))
    sources = [np.empty(0, np.int32)]
    targets = [np.empty(0, np.int32)]
    for block in graph.blocks(False):
        lo, hi = np.searchsorted(states, [block.first, block.first + len(block.degree)]).tolist()
        local_ids = states[lo:hi].astype(np.int64) - block.first
        source = np.empty(int(block.degree[local_ids].sum()), np.int32)
        target = np.empty_like(source)
        count = write_block_edges(
            local_ids, lo, edge_offsets(block.degree), block.edges, position, source, target
        )
        sources.append(source[:count])
        targets.append(target[:count])
    source, target = np.concatenate(sources), np.concatenate(targets)
    # `graph.source` and `graph.target` are the extra edges, which no block contains.
    if not len(graph.source):
        return source, target
    extra = (position[graph.source] >= 0) & (position[graph.target] >= 0)
    source = np.concatenate([source, position[graph.source[extra]]])
    target = np.concatenate([target, position[graph.target[extra]]])
    order = np.argsort(source, kind="stable")
    return source[order], target[order]


def edge_offsets(degree: U16) -> I64:
    """Return the compressed-sparse-row offsets for the given out-degrees."""
    return np.concatenate([np.zeros(1, np.int64), np.cumsum(degree, dtype=np.int64)])


def components_among(offsets: I64, target: I32, states: Integers) -> I64:
    """Return the SCC id of each of `states`, in the subgraph that they induce.

    The graph is in compressed sparse rows. A target may be one past the last state.
    """
    label = np.zeros(len(offsets), np.int64)
    # The four working arrays of Tarjan's algorithm. Row 0 has the preorder, or 0 if unvisited.
    scratch = np.zeros((4, len(offsets)), np.int32)
    scratch[0] = 1  # the other states count as visited and finished
    scratch[0, states] = 0
    label[states] = -1
    find_components(offsets, offsets.copy(), target, label, scratch)
    return label[states]


def components(source: Integers, target: Integers, states: int) -> I64:
    """Return the SCC id of each state. The edges must be sorted by source."""
    target = np.ascontiguousarray(target, np.int32)
    label = np.full(states, -1, np.int64)
    offsets = np.zeros(states + 1, np.int64)
    np.cumsum(np.bincount(source, minlength=states), out=offsets[1:])
    find_components(offsets, offsets.copy(), target, label, np.zeros((4, states), np.int32))
    return label
