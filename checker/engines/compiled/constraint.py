"""Apply the state constraint: a step that leaves it is counted, but its target is dropped."""

from __future__ import annotations

import numpy as np

from roamcheck.model.compiler.cut_offs import CutOffs

from .expand import BatchExpander
from .reconstruct import materialise_candidates
from .storage.arrays import Integers, StateVectors
from .storage.store import Chunk
from .tables.constraint_table import OUTSIDE, UNDECIDED, VARIES


def prune_candidates(search: BatchExpander, batch: Chunk) -> None:
    """Turn steps that leave the state constraint into self-loops, so that they add no state.

    `batch` must just have been expanded. The outcome is memoized by *reaction*, the id of a step's
    effect, so that most successors need not be built.
    """
    candidates = search.candidates
    table = search.tables.constraints
    origin, indices = candidates.by_row(len(batch))

    def successors(selected: Integers) -> StateVectors:
        parents = origin[selected].astype(np.uint32)
        entries = indices[selected].astype(np.uint32)
        return materialise_candidates(search, batch, parents, entries).rows

    reactions = candidates.reaction.take(indices)
    outcomes = table.outcomes.array.take(reactions)
    # One successor decides an UNDECIDED reaction for good; one that VARIES needs every successor.
    if len(undecided := np.flatnonzero(outcomes == UNDECIDED)):
        distinct, first = np.unique(reactions[undecided], return_index=True)
        table.decide(distinct, successors(undecided[first]))
        outcomes[undecided] = table.outcomes.array.take(reactions[undecided])
    varying = np.flatnonzero(outcomes == VARIES)
    for lo in range(0, len(varying), search.memory.batch):
        selected = varying[lo : lo + search.memory.batch]
        outcomes[selected[table.outside(successors(selected))]] = OUTSIDE
    cut_offs = search.context.cut_offs
    if cut_offs is not None and cut_offs.awaited:
        inside = outcomes != OUTSIDE
        report_admitted(search, cut_offs, batch, origin[inside], indices[inside])
    outside = np.flatnonzero(outcomes == OUTSIDE)
    # The liveness check must be able to tell these steps from real self-loops.
    if len(outside) and search.quiescence is not None:
        search.quiescence.bounded = True
        candidates.outside.append((origin[outside], indices[outside]))
    # With its parent's fingerprint, a successor counts as already visited.
    candidates.fingerprints[indices[outside]] = batch.fingerprints[origin[outside]]


def report_admitted(
    search: BatchExpander, cut_offs: CutOffs, batch: Chunk, origin: Integers, indices: Integers
) -> None:
    """Tell `cut_offs` of the steps that it awaits, once for each of their reactions.

    `indices` are the candidates that stay in bounds, and `origin` their rows in `batch`.
    """
    model = search.model
    steps = search.candidates.step.take(indices)
    is_awaited = np.zeros(len(model.steps), bool)
    is_awaited[cut_offs.awaited_steps(model)] = True
    selected = np.flatnonzero(is_awaited[steps])
    reactions = search.candidates.reaction.take(indices[selected])
    distinct, first = np.unique(reactions, return_index=True)
    reported = search.tables.constraints.reported
    for reaction, k in zip(distinct.tolist(), selected[first].tolist(), strict=True):
        if reaction not in reported:
            reported.add(reaction)
            state = search.tables.state(batch.rows[origin[k]].tolist())
            cut_offs.admit(model, int(steps[k]), state)
