"""The state graph of the compiled and Spark engines, and its fair SCCs, in NumPy arrays."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache

import numpy as np

from roamcheck.checker.engines.compiled import scc
from roamcheck.checker.engines.compiled.kernels.arrays import Integers, Mask, StateVectors
from roamcheck.checker.engines.compiled.predicates import failing_rows, group_rows
from roamcheck.model.interface import Model, Predicate, Value, step_input

from .fairness import Fairness
from .lasso import Edge, FairRegion
from .properties import ExploredGraph, Path


class ArrayGraph(ExploredGraph):
    """States as `rows` of indices into `values`, and every enabled step as an edge.

    The edges are sorted by source. A target of -1 lies outside the graph.
    """

    def __init__(
        self,
        model: Model,
        values: list[Value],
        rows: StateVectors,
        edges: Sequence[Integers],
        depth: Callable[[int], int],
        path: Callable[[int], Path],
    ) -> None:
        self.model, self.fairness, self.values, self.rows = model, Fairness(model), values, rows
        self.source, self.target, self.step = edges
        self.depth, self.path = depth, path
        self.out = np.searchsorted(self.source, np.arange(len(rows) + 1, dtype=self.source.dtype))
        self.states = np.ones(len(rows), bool)
        self.terminal = ~self.mask(self.source[self.by_edge([s.kind.is_fair for s in model.steps])])
        self.classes = np.array(self.fairness.static, np.int32)[self.step]
        self.is_labelled = np.zeros(len(rows), bool)  # whether its dynamic classes are filled in

    def mask(self, states: Integers) -> Mask:
        mask = np.zeros(len(self.rows), bool)
        mask[states] = True
        return mask

    def by_edge(self, by_step: Sequence[bool]) -> Mask:
        """Expand one flag per model step into one flag per edge."""
        return np.array(by_step, bool)[self.step]

    def failing(self, predicate: Predicate) -> Mask:
        return self.mask(failing_rows(self.values, self.rows, predicate))

    def members(self, states: Mask) -> Sequence[int]:
        return np.flatnonzero(states).tolist()

    def contains(self, states: Mask, state: int) -> bool:
        return bool(states[state])

    def successors(self, state: int) -> list[tuple[int, int]]:
        span = slice(self.out[state], self.out[state + 1])
        edges = zip(self.step[span].tolist(), self.target[span].tolist(), strict=True)
        return [(step, target) for step, target in edges if target >= 0]

    def label_edges(self, states: Mask) -> None:
        """Compute the fairness class of these states' edges, where it depends on the state."""
        edges = np.flatnonzero((states & ~self.is_labelled)[self.source])
        self.is_labelled |= states
        steps = self.step[edges]
        for step, slots in self.fairness.dynamic.items():
            chosen = edges[steps == step]
            rows = self.rows[self.source[chosen]]
            first, group = group_rows(rows, [*slots])
            vectors = (tuple(self.values[n] for n in row) for row in rows[first].tolist())
            classes = [
                self.fairness.dynamic_class(step, step_input(self.model.steps[step], v))
                for v in vectors
            ]
            self.classes[chosen] = np.array(classes, np.int32)[group]

    def fair_region(self, among: Mask, wanted: Mask, internal: bool = False) -> FairRegion:
        """Return the maximal fair SCCs within `among` that contain a `wanted` state.

        With `internal`, they use no step of the environment.
        """
        source, target, count = self.source, self.target, len(self.rows)
        is_fair, is_loss = self.by_edge(self.fairness.is_fair), self.by_edge(self.fairness.is_loss)
        inside = (target >= 0) & among[source] & among[target]
        if internal:
            inside &= self.by_edge(self.fairness.is_internal)
        while True:
            scc_ids = scc.components(source[inside], target[inside], count)
            inside[inside] = scc_ids[source[inside]] == scc_ids[target[inside]]
            inside &= self.mask(scc_ids[wanted])[scc_ids][source]
            cyclic = self.mask(source[inside])
            self.label_edges(cyclic)
            width = int(self.classes.max(initial=0)) + 1  # pairs are coded as first * width + class
            chosen = inside & is_fair
            taken = scc_ids[source[chosen]] * width + self.classes[chosen]
            chosen = cyclic[source] & is_fair
            enabled, _ = value_counts(
                source[chosen].astype(np.int64) * width + self.classes[chosen]
            )
            pairs, times = value_counts(scc_ids[enabled // width] * width + enabled % width)
            always = pairs[times == np.bincount(scc_ids)[pairs // width]]
            inside &= ~self.mask(always[~np.isin(always, taken)] // width)[scc_ids][source]
            losses = np.flatnonzero(inside & is_loss)
            unmatched = losses[
                ~np.isin(scc_ids[source[losses]] * width + self.classes[losses], taken)
            ]
            if not len(unmatched):
                return self.region(scc_ids, inside)
            inside[unmatched] = False  # losses of messages that their SCC never delivers

    def region(self, scc_ids: Integers, inside: Mask) -> FairRegion:
        """Return the SCCs of the edges `inside`, converting states to Python on demand."""
        fairness, sccs = self.fairness, dict[int, list[int]]()
        states = np.flatnonzero(self.mask(self.source[inside]))
        for state, label in zip(states.tolist(), scc_ids[states].tolist(), strict=True):
            sccs.setdefault(label, []).append(state)

        def columns(state: int) -> Iterator[tuple[int, int, int, bool]]:
            span = slice(self.out[state], self.out[state + 1])
            arrays = (self.step, self.target, self.classes, inside)
            return zip(*(array[span].tolist() for array in arrays), strict=True)

        @cache
        def edges(state: int) -> list[Edge]:
            return [
                fairness.edge(step, to, class_id)
                for step, to, class_id, kept in columns(state)
                if kept
            ]

        def pending(state: int) -> frozenset[int]:
            return frozenset(
                class_id for step, _, class_id, _ in columns(state) if fairness.is_fair[step]
            )

        return FairRegion([*sccs.values()], edges, pending)


def value_counts(values: Integers) -> tuple[Integers, Integers]:
    """Return the distinct values and how often each occurs."""
    return np.unique(values, return_counts=True)
