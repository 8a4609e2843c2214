"""Liveness for the compiled engine, on a model whose quiescence follows from its enabled steps."""

from __future__ import annotations

import numpy as np

from roamcheck.checker.core.liveness.properties import LIVENESS, LivenessResult, check_liveness
from roamcheck.model.interface import Model

from .expand import BatchExpander
from .graphs.array_graph import ArrayGraph
from .graphs.recording import RecordedGraph
from .reconstruct import look_up_targets, rebuild
from .storage.arrays import StateVectors


def has_liveness(model: Model) -> bool:
    return any(prop.kind in LIVENESS for prop in model.properties)


def check_expanded(
    search: BatchExpander, model: Model, count: int, is_constrained: bool
) -> LivenessResult:
    """Check liveness on the first `count` states.

    Those must all be expanded. `is_constrained` says that the state constraint pruned the graph.
    The graph recorded during the search is used if it is complete, and is rebuilt otherwise.
    """
    recording = None if search.quiescence is None else search.quiescence.recording
    # There is a recording only if the model has a liveness property.
    if recording is None or not count:
        return LivenessResult()
    rows = recording.rows() if recording.count == count else expand_again(search, recording, count)
    edges = recording.edges()
    graph = ArrayGraph(model, search.tables.values, rows, edges, search.depth, search.path)
    return check_liveness(graph, search.context.findings, is_constrained)


def expand_again(search: BatchExpander, recording: RecordedGraph, count: int) -> StateVectors:
    """Rebuild the first `count` states, add their edges to `recording` and return their vectors."""
    recording.clear()
    states = rebuild(search, np.arange(count))
    for first in range(0, count, search.memory.batch):
        batch = states.part(first, first + search.memory.batch)
        search.expand(batch, np.ones(len(batch), np.uint8))
        _, indices = search.candidates.by_row(len(batch))
        # As a signed number, UNKNOWN is -1: outside the graph.
        target = look_up_targets(search, len(batch))[indices].view(np.int32)
        recording.add_edges(len(batch), search.candidates, target, search.candidates.step[indices])
    return states.rows
