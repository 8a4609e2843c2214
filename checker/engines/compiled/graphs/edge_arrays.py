"""Store the edges of a state graph in flat NumPy arrays (compressed sparse rows), and find cycles.

Fairness plays no part here. `array_graph.py` adds it, to check liveness properties.
"""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import I32, U16, Integers, Mask

from . import scc


class EdgeArrays:
    """The edges of a graph of `count` states, as the arrays `target` and `step`.

    The edges of state i have the indices from out[i] up to, but not including, out[i + 1]. The
    given `target` is changed in place: every target outside the graph becomes `count`.
    """

    def __init__(self, degree: U16, target: I32, step: Integers) -> None:
        self.count = len(degree)
        self.degree = degree  # by state: the number of its edges
        self.out = scc.edge_offsets(degree)
        self.target, self.step = target, step
        # Clamp targets to `count`. Viewed as unsigned, negative targets are clamped too.
        np.minimum(target.view(np.uint32), self.count, out=target.view(np.uint32))

    @classmethod
    def from_list(cls, count: int, columns: Iterable[Integers]) -> EdgeArrays:
        """Build a graph of `count` states from sorted sources, targets and steps."""
        source, target, step = columns
        degree = np.bincount(source, minlength=count).astype(np.uint16)
        return cls(degree, target.astype(np.int32, copy=False), step)

    def source(self, edge: int) -> int:
        """Return the state that an edge leaves."""
        return int(np.searchsorted(self.out, edge, "right")) - 1

    def leaving(self, states: Integers) -> tuple[Integers, Integers]:
        """Return the source and the index of each edge of `states`."""
        degree = self.degree[states]
        # Concatenate the ranges out[s]..out[s + 1]: shift 0, 1, 2, … by an offset for each state.
        edges = np.repeat(self.out[states] - scc.edge_offsets(degree)[:-1], degree)
        edges += np.arange(len(edges))
        return np.repeat(states.astype(np.int32), degree), edges

    def without_steps(self, steps: Mask) -> Mask:
        """Return a mask of the states in which none of the marked `steps` is enabled."""
        result: Mask = self.degree == 0
        states = np.flatnonzero(~result)
        # The first edge rules out most states, so only the rest have all their edges examined.
        states = states[~steps[self.step[self.out[states]]]]
        result[states] = True
        source, edges = self.leaving(states)
        result[source[steps[self.step[edges]]]] = False
        return result

    def cyclic_sccs(self) -> Integers:
        """Return the id of each state's strongly connected component, or -1 if it is on no cycle.

        A last entry, always -1, stands for the targets outside the graph.
        """
        # Cheaply discard states that cannot be on a cycle. The last entry of `alive` stands for all
        # states outside the graph.
        block = scc.AdjacencyBlock(0, self.degree, self.target.view(np.uint32))
        none = np.empty(0, np.int64)
        alive = np.append(np.ones(self.count, np.uint8), np.uint8(0))
        states = scc.trim(scc.BlockGraph(lambda _: [block], none, none), alive)
        result = np.full(self.count + 1, -1, np.int32)
        if len(states):
            labels = scc.components_among(self.out, self.target, states)
            # An SCC has a cycle if it has several states, or a self-loop.
            is_cyclic = np.bincount(labels)[labels] > 1
            source = np.repeat(np.arange(self.count, dtype=np.int32), self.degree)
            is_cyclic[np.searchsorted(states, source[source == self.target])] = True  # self-loops
            result[states[is_cyclic]] = labels[is_cyclic]
        return result


def run_bounds(values: Integers) -> Integers:
    """Return the start of each run of equal values, followed by the array's length."""
    is_bound = np.ones(len(values) + 1, bool)
    is_bound[1:-1] = values[1:] != values[:-1]
    return np.flatnonzero(is_bound)
