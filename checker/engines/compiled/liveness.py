"""Liveness for the compiled engine, on a model whose quiescence follows from its enabled steps."""

from __future__ import annotations

import numpy as np

from roamcheck.checker.liveness.arrays import ArrayGraph
from roamcheck.checker.liveness.properties import LIVENESS, LivenessResult, check_liveness
from roamcheck.model.interface import Model

from .expand import BatchExpander
from .kernels.arrays import Integers
from .reconstruct import look_up_targets, rebuild


def has_liveness(model: Model) -> bool:
    return any(prop.kind in LIVENESS for prop in model.properties)


def check_expanded(
    search: BatchExpander, model: Model, count: int, is_constrained: bool
) -> LivenessResult:
    """Check liveness on the first `count` states, whose edges are found by expanding them again."""
    if not has_liveness(model) or not count:
        return LivenessResult()
    states, parts = rebuild(search, np.arange(count)), []
    for first in range(0, count, search.memory.batch):
        batch = states.part(first, first + search.memory.batch)
        search.expand(batch, np.ones(len(batch), np.uint8))
        row, indices = search.candidates.by_row(len(batch))
        target = look_up_targets(search, len(batch))[indices].astype(np.int64)
        target = np.where(target < count, target, -1).astype(np.int32)
        parts.append(batch_edges(search, first, row, target, search.candidates.step[indices]))
    edges = [np.concatenate(column) for column in zip(*parts, strict=True)]
    del parts
    graph = ArrayGraph(model, search.tables.values, states.rows, edges, search.depth, search.path)
    return check_liveness(graph, is_constrained)


def batch_edges(
    search: BatchExpander, first: int, row: Integers, target: Integers, step: Integers
) -> tuple[Integers, Integers, Integers]:
    """Turn the transitions of the last batch, which starts at state `first`, into graph edges.

    Returns sources, targets and steps, sorted by source. A step that lacks its required effect has
    no edge, and one that a guard prunes has the target -1.
    """
    needs_effect = np.array([s.needs_effect for s in search.model.steps], bool)
    kept = (row + first != target) | ~needs_effect[step]
    row, target, step = row[kept], target[kept], step[kept]
    for index, pruned_rows in search.pruned.items():
        positions = np.searchsorted(row, pruned_rows)
        row = np.insert(row, positions, pruned_rows)
        target, step = np.insert(target, positions, -1), np.insert(step, positions, index)
    return (row + first).astype(np.int32), target, step
