"""Apply the state constraint: a step that leaves it is counted, but its target is dropped."""

from __future__ import annotations

import numpy as np

from .expand import BatchExpander
from .kernels.arrays import Integers, StateVectors
from .predicates import failing_rows
from .reconstruct import materialise_candidates
from .store import Chunk


def prune_candidates(search: BatchExpander, batch: Chunk) -> None:
    """Turn steps that leave the state constraint into self-loops, so that they add no state."""
    candidates, tables = search.candidates, search.tables
    origin, indices = (column.astype(np.uint32) for column in candidates.by_row(len(batch)))
    may_leave = tables.affects_constraint.array[candidates.reaction[indices]] > 0
    origin, indices = origin[may_leave], indices[may_leave]
    for lo in range(0, len(indices), search.memory.batch):
        rows, selected = (
            origin[lo : lo + search.memory.batch],
            indices[lo : lo + search.memory.batch],
        )
        outside = violating_rows(search, materialise_candidates(search, batch, rows, selected).rows)
        if len(outside) and search.quiescence is not None:
            search.quiescence.bounded = True
            candidates.outside.append((rows[outside], selected[outside]))
        candidates.fingerprints[selected[outside]] = batch.fingerprints[rows[outside]]


def violating_rows(search: BatchExpander, rows: StateVectors) -> Integers:
    """Return the indices of the state vectors that violate a state constraint."""
    inside = np.ones(len(rows), bool)
    for index, constraint in enumerate(search.model.constraints):
        if (memoized := search.single_slot_constraints.get(index)) is not None:
            inside &= memoized(rows, inside) == 0
        else:
            remaining = np.flatnonzero(inside)
            failing = failing_rows(search.tables.values, rows[remaining], constraint)
            inside[remaining[failing]] = False
    return np.flatnonzero(~inside)
