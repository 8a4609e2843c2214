"""Help to build a liveness counterexample from a state graph that is stored in NumPy arrays.

The counterexample is a lasso, whose fair cycle lies within one strongly connected component (SCC).
`checker/engines/liveness/lasso.py` builds it from Python objects, which this module makes from the
arrays on demand.
"""

from __future__ import annotations

from functools import cache
from itertools import pairwise

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import Integers, Mask
from roamcheck.checker.engines.liveness.fairness import Fairness
from roamcheck.checker.engines.liveness.region import VISIT, Edge, FairRegion, Goal

from .edge_arrays import EdgeArrays, run_bounds


class ArrayRegion:
    """The edges inside fair SCCs of an array graph, converted to Python objects on demand.

    `inner_edges` lists the indices of those edges. `classes` gives each edge's fairness class: the
    group of steps that share one fairness obligation.
    """

    def __init__(
        self, graph: EdgeArrays, fairness: Fairness, classes: Integers, inner_edges: Integers
    ) -> None:
        self.graph = graph
        self.fairness = fairness
        self.classes = classes
        self.is_fair = np.array(fairness.is_fair, bool)
        self.inside = np.zeros(len(graph.step), bool)  # by edge: whether it is in `inner_edges`
        self.inside[inner_edges] = True
        # Memory views give faster access to single items than arrays do.
        self._out, self._step, self._target = graph.out.data, graph.step.data, graph.target.data
        self._class = classes.data
        self._inside = self.inside.data

    def with_sccs(self, states: Integers, scc_ids: Integers) -> FairRegion:
        """Group `states` into SCCs by their `scc_ids`, and return them as a `FairRegion`."""
        order = np.argsort(scc_ids, kind="stable")
        members = tuple(states[order].tolist())
        bounds = run_bounds(scc_ids[order]).tolist()
        sccs = [members[first:end] for first, end in pairwise(bounds)]
        return FairRegion(sccs, cache(self.edges), self.pending, self.path_to)

    def edge(self, index: int) -> Edge:
        return self.fairness.edge(self._step[index], self._target[index], self._class[index])

    def edges(self, state: int) -> list[Edge]:
        """Return the edges of a state that stay in its SCC."""
        indices = range(self._out[state], self._out[state + 1])
        return [self.edge(i) for i in indices if self._inside[i]]

    def pending(self, state: int) -> frozenset[int]:
        """Return the fairness classes that are enabled in a state."""
        indices = range(self._out[state], self._out[state + 1])
        is_fair = self.fairness.is_fair
        return frozenset([self._class[i] for i in indices if is_fair[self._step[i]]])

    def path_to(self, start: int, goal: Goal, wanted: Mask) -> tuple[Edge, ...]:
        """Return a shortest path from `start`, inside its SCC, whose last edge meets `goal`.

        The result is the same as that of `lasso.path_to`, but a whole BFS level is searched at a
        time. The cycle must visit one of the states marked in `wanted`.
        """
        graph = self.graph
        # `unseen` is the `rank` of a state not yet reached. It exceeds the position of any edge.
        unseen = len(self.inside)
        level = np.array([start])
        # By state: the position, within its BFS level, of the first edge that reaches the state.
        # Using that edge gives the same path as `lasso.path_to`.
        rank = np.full(graph.count, unseen)
        rank[start] = 0
        arrival = np.empty(graph.count, np.int64)  # by state: the edge that first reached it
        while True:
            assert len(level), "a fair SCC meets every obligation"
            _, edges = graph.leaving(level)
            edges = edges[self.inside[edges]]
            if (meets := self.meets(edges, goal, wanted)).any():
                break
            reached = graph.target[edges]
            edges = edges[rank[reached] == unseen]
            targets = graph.target[edges]
            positions = np.arange(len(edges))
            np.minimum.at(rank, targets, positions)
            is_first = rank[targets] == positions
            level = targets[is_first]
            arrival[level] = edges[is_first]
        # Walk back from the first edge that meets the goal; `argmax` finds the first True.
        path = [int(edges[meets.argmax()])]
        while (state := graph.source(path[-1])) != start:
            path.append(int(arrival[state]))
        return tuple(map(self.edge, reversed(path)))

    def meets(self, edges: Integers, goal: Goal, wanted: Mask) -> Mask:
        """Return a mask of the `edges` that meet one of the fairness obligations left in `goal`.

        A fairness class in `goal.pending` is met by taking it, or by reaching a state where it is
        disabled. A class in `goal.lost` must be taken. The special class VISIT is met by reaching a
        `wanted` state. If no obligation is left, the edge must lead to `goal.end`.
        """
        graph = self.graph
        targets = self.graph.target[edges]
        if not goal.pending and not goal.lost:
            return np.asarray(targets == goal.end)
        result = np.isin(self.classes[edges], [*goal.pending, *goal.lost])
        result &= self.is_fair[graph.step[edges]]
        if VISIT in goal.pending:
            result |= wanted[targets]
        if classes := goal.pending - {VISIT}:
            states, positions = np.unique(targets, return_inverse=True)
            source, following = graph.leaving(states)
            fair = self.is_fair[graph.step[following]]
            source, enabled = source[fair], self.classes[following[fair]]
            for class_id in classes:  # a class is also met by a target that disables it
                result |= ~np.isin(states, source[enabled == class_id])[positions]
        return result
