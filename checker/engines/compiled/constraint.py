"""Enforce the model's state constraint, a predicate that bounds which states the search explores.

A step to a state that violates the constraint is counted, but that state is dropped.
"""

from __future__ import annotations

import numpy as np

from roamcheck.model.compiler.cut_offs import CutOffs

from .expand import BatchExpander
from .reconstruct import materialise_candidates
from .storage.arrays import Integers, StateVectors
from .storage.store import Chunk
from .tables.constraint_table import OUTSIDE, UNDECIDED, VARIES


def prune_candidates(search: BatchExpander, batch: Chunk) -> None:
    """Drop the successors that violate the state constraint, by turning their steps into
    self-loops.

    `batch` must just have been expanded. Where possible, the constraint's result is cached by the
    id of the step's memoized effect. So most successors need not be built.
    """
    candidates = search.candidates
    table = search.tables.constraints
    origin, indices = candidates.by_row(len(batch))

    def successors(selected: Integers) -> StateVectors:
        parents = origin[selected].astype(np.uint32)
        entries = indices[selected].astype(np.uint32)
        return materialise_candidates(search, batch, parents, entries).rows

    patches = candidates.patch.take(indices)
    outcomes = table.outcomes.array.take(patches)
    # A step effect marked UNDECIDED passes or fails the constraint in all states alike, so test one
    # successor. An effect marked VARIES needs a test of every successor.
    if len(undecided := np.flatnonzero(outcomes == UNDECIDED)):
        distinct, first = np.unique(patches[undecided], return_index=True)
        table.decide(distinct, successors(undecided[first]))
        outcomes[undecided] = table.outcomes.array.take(patches[undecided])
    varying = np.flatnonzero(outcomes == VARIES)
    for lo in range(0, len(varying), search.memory.batch):
        selected = varying[lo : lo + search.memory.batch]
        outcomes[selected[table.outside(successors(selected))]] = OUTSIDE
    cut_offs = search.context.cut_offs
    if cut_offs is not None and cut_offs.watched:
        inside = outcomes != OUTSIDE
        report_admitted(search, cut_offs, batch, origin[inside], indices[inside])
    outside = np.flatnonzero(outcomes == OUTSIDE)
    # The liveness check must be able to tell these steps from real self-loops.
    if len(outside) and search.quiescence is not None:
        search.quiescence.bounded = True
        candidates.outside.append((origin[outside], indices[outside]))
    # Give each dropped successor its parent's fingerprint, so that it counts as visited.
    candidates.fingerprints[indices[outside]] = batch.fingerprints[origin[outside]]


def report_admitted(
    search: BatchExpander, cut_offs: CutOffs, batch: Chunk, origin: Integers, indices: Integers
) -> None:
    """Tell `cut_offs` which of its `watched_steps` have led to a state within the constraint.

    `cut_offs` uses this to warn about handlers whose results are always dropped. Each step effect
    is reported once. `indices` are the successors within the constraint, and `origin` their
    parents' rows in `batch`.
    """
    model = search.model
    steps = search.candidates.step.take(indices)
    is_watched = np.zeros(len(model.steps), bool)
    is_watched[cut_offs.watched_steps(model)] = True
    selected = np.flatnonzero(is_watched[steps])
    patches = search.candidates.patch.take(indices[selected])
    distinct, first = np.unique(patches, return_index=True)
    reported = search.tables.constraints.reported
    for patch, k in zip(distinct.tolist(), selected[first].tolist(), strict=True):
        if patch not in reported:
            reported.add(patch)
            state = search.tables.state(batch.rows[origin[k]].tolist())
            cut_offs.admit(model, int(steps[k]), state)
