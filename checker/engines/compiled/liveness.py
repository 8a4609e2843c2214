"""Liveness for the compiled engine, on a model whose quiescence follows from its enabled steps."""

from __future__ import annotations

import numpy as np

from roamcheck.checker.liveness.arrays import ArrayGraph
from roamcheck.checker.liveness.properties import LIVENESS, LivenessResult, check_liveness
from roamcheck.model.interface import Model

from .expand import BatchExpander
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
    needs_effect = np.array([step.needs_effect for step in model.steps], bool)
    for first in range(0, count, search.memory.batch):
        batch = states.part(first, first + search.memory.batch)
        search.expand(batch, np.ones(len(batch), np.uint8))
        row, indices = search.candidates.by_row(len(batch))
        source, step = (row + first).astype(np.int32), search.candidates.step[indices]
        target = look_up_targets(search, len(batch))[indices].astype(np.int64)
        target = np.where(target < count, target, -1).astype(np.int32)
        kept = (source != target) | ~needs_effect[step]
        parts.append((source[kept], target[kept], step[kept]))
    edges = [np.concatenate(column) for column in zip(*parts, strict=True)]
    del parts
    graph = ArrayGraph(model, search.tables.values, states.rows, edges, search.depth, search.path)
    return check_liveness(graph, is_constrained)
