"""Termination of a model that declares its quiescent states: a fast path for the compiled engine.

Only the states on cycles of protocol steps are rebuilt and passed to the liveness checker.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import numpy as np

from roamcheck.checker.engines.compiled.expand import BatchExpander
from roamcheck.checker.engines.compiled.kernels.arrays import I64, U8, Integers, Mask, StateVectors
from roamcheck.checker.engines.compiled.reconstruct import rebuild, select_states, successors
from roamcheck.checker.engines.compiled.storage.store import Chunk
from roamcheck.checker.liveness.arrays import ArrayGraph
from roamcheck.checker.liveness.edge_arrays import EdgeArrays
from roamcheck.checker.liveness.properties import LivenessResult, Path, check_liveness
from roamcheck.model.interface import Model, PropertyKind, StepKind
from roamcheck.native.extension import (
    UNKNOWN_REACTION,
    mark_fair_sccs,
    renumber_sccs,
    write_protocol_edges,
)

from . import cycle_candidates, scc


class ProtocolEdges(NamedTuple):
    """The protocol steps among some states, sorted by source."""

    source: Integers
    target: Integers
    step: Integers
    enabled: Callable[[Integers], tuple[Integers, Integers]]  # lists (state, step) pairs


class Cycles(NamedTuple):
    """The counts of `Counts`, and the result of the liveness check."""

    unfair: int
    waiting: int
    liveness: LivenessResult


def no_cycles() -> Cycles:
    return Cycles(unfair=0, waiting=0, liveness=LivenessResult())


def check_termination(search: BatchExpander) -> Cycles:
    """Check termination: look for a fair cycle of protocol (not environment) steps."""
    # Narrow the search to the edges whose effects can be undone. Failing that, trim the graph to a
    # superset of the states on cycles.
    alive = np.ones(len(search.degree), np.uint8)
    candidates = cycle_candidates.candidate_edges(search) if search.reduction is None else None
    if candidates is None:
        cyclic = scc.trim(search.graph(), alive)
    else:
        cyclic = scc.on_cycles_of_edges(candidates.source, candidates.target, alive).states
    if not len(cyclic):
        return no_cycles()
    # The search keeps only fingerprints, so recompute the vectors of these states.
    rebuilt = rebuild(search, cyclic)
    # An edge's reaction tells its step, which saves expanding the states again.
    if candidates is not None and not (candidates.reaction == UNKNOWN_REACTION).any():
        edges = edges_from_reactions(search, cyclic, rebuilt, candidates)
    else:
        edges = protocol_edges(search, cyclic, rebuilt)
    return classify_cycles(
        search.model,
        edges,
        spent=budget_spent(search, rebuilt.rows),
        rows=rebuilt.rows,
        busy=search.tables.busy.array,
        depth=lambda i: search.depth(int(cyclic[i])),
        path=lambda i: search.path(int(cyclic[i])),
    )


def classify_cycles(
    model: Model,
    edges: ProtocolEdges,
    spent: Mask,
    rows: StateVectors,
    busy: U8,
    depth: Callable[[int], int],
    path: Callable[[int], Path],
) -> Cycles:
    """Check termination on the SCCs of the states `rows`, and count the unfair and waiting ones.

    An *unfair* SCC starves pending work after the environment has used up its budget of moves. A
    *waiting* SCC is fair, but the environment has moves left and none is enabled.

    `spent` marks the states with no budget left, and `busy` the values that mean pending work.
    `depth` and `path` take an index into `rows`.
    """
    # Fairness does not require these slots to be served, so their values count as idle.
    if model.unfair_slots:
        busy = busy.copy()
        busy[rows[:, sorted(model.unfair_slots)]] = 0
    # By state: its SCC, or -1 if it is on no cycle.
    label, count = components(edges, spent)
    slots = rows.shape[1]
    # By step: the slot whose pending work it handles, or -1.
    serves = np.array(
        [-1 if step.serves is None or step.serves >= slots else step.serves for step in model.steps]
    )
    # An SCC is fair unless some slot is busy in all its states and served by none of its edges.
    always_busy = np.ones((count, slots), np.uint8)
    served = np.zeros((count, slots), np.uint8)
    first = np.empty(count, np.int64)  # its least state
    fair = np.ones(count, bool)
    mark_fair_sccs(
        label,
        np.ascontiguousarray(edges.source, np.int32),
        np.ascontiguousarray(edges.target, np.int32),
        np.ascontiguousarray(edges.step, np.uint16),
        serves.astype(np.int64),
        np.ascontiguousarray(rows),
        busy,
        always_busy,
        served,
        first,
        fair,
    )
    is_spent = spent[first]
    on_cycle = label >= 0
    liveness = LivenessResult()
    # Termination (a RUN property) is required only once the environment has no moves left.
    if any(prop.kind is PropertyKind.RUN for prop in model.properties) and (on_cycle & spent).any():
        liveness = check_liveness(subgraph(model, edges, on_cycle & spent, rows, depth, path))
    is_waiting = ~is_spent & fair
    # Of the fair SCCs with moves left, drop those in which a move is enabled.
    maybe_waiting = np.flatnonzero(on_cycle)[is_waiting[label[on_cycle]]]
    state, step = edges.enabled(maybe_waiting)
    is_move = np.array([step.kind is StepKind.ENVIRONMENT for step in model.steps])
    is_waiting[label[state[is_move[step]]]] = False
    return Cycles(
        unfair=int(np.count_nonzero(is_spent & ~fair)),
        waiting=int(np.count_nonzero(is_waiting)),
        liveness=liveness,
    )


def subgraph(
    model: Model,
    edges: ProtocolEdges,
    kept: Mask,
    rows: StateVectors,
    depth: Callable[[int], int],
    path: Callable[[int], Path],
) -> ArrayGraph:
    """Return the graph of the states `kept`, for the termination check.

    Each enabled step gets an extra edge to -1 (outside), so that fairness still counts it.

    `kept` is a mask over the state vectors `rows`. `depth` and `path` take an index into `rows`.
    """
    inside = kept[edges.source] & kept[edges.target]
    state, step = edges.enabled(np.flatnonzero(kept))
    # The source, target and step of each edge.
    columns = [
        np.concatenate([column[inside], extra], dtype=np.int32, casting="unsafe")
        for column, extra in zip(edges[:3], (state, np.full(len(state), -1), step), strict=True)
    ]
    order = np.argsort(columns[0], kind="stable")
    termination = replace(
        model, properties=tuple(p for p in model.properties if p.kind is PropertyKind.RUN)
    )
    arrays = EdgeArrays.from_list(len(rows), (column[order] for column in columns))
    return ArrayGraph(termination, [], rows, arrays, depth, path)


def edges_from_reactions(
    search: BatchExpander,
    states: Integers,
    rebuilt: Chunk,
    candidates: cycle_candidates.ReactionEdges,
) -> ProtocolEdges:
    """Return the recorded edges between `states`, finding each one's step from its memoized effect.

    Endpoints are indices into `states`, whose vectors are in `rebuilt`.
    """
    # By state id: its 1-based index in `states`, or 0 if it is not among them.
    position = np.zeros(search.states, np.int32)
    position[states] = np.arange(1, len(states) + 1)
    source, target, indices = scc.induced_edges(candidates.source, candidates.target, position)
    steps = np.zeros(len(search.tables.reactions.items), np.uint16)  # by reaction
    for reaction, (step, _, _) in search.tables.operands.items():
        steps[reaction] = step
    return ProtocolEdges(
        source, target, steps[candidates.reaction[indices]], partial(enabled_steps, search, rebuilt)
    )


def protocol_edges(search: BatchExpander, states: Integers, rebuilt: Chunk) -> ProtocolEdges:
    """Re-expand `states`; return the protocol edges between them, as indices into that array."""
    is_protocol = np.array([step.kind is StepKind.PROTOCOL for step in search.model.steps])
    # By state id: its index in `states`, or -1.
    position = np.full(search.states, -1, np.int32)
    position[states] = np.arange(len(states))
    batches = []
    for row, step, target in successors(search, states, rebuilt):
        edges = (
            np.empty(len(row), np.int32),
            np.empty(len(row), np.int32),
            np.empty(len(row), np.uint16),
        )
        n = write_protocol_edges(row, step, target, is_protocol, position, *edges)
        batches.append([column[:n] for column in edges])
    source, target, steps = (np.concatenate(column) for column in zip(*batches, strict=True))
    return ProtocolEdges(source, target, steps, partial(enabled_steps, search, rebuilt))


def enabled_steps(
    search: BatchExpander, rebuilt: Chunk, states: Integers
) -> tuple[Integers, Integers]:
    """Return the state and the step of each step that is enabled in `states`.

    `states` has indices into `rebuilt`, and so has the first of the two arrays returned.
    """
    sources = [states[:0]]
    steps = [np.empty(0, np.uint16)]
    for first in range(0, len(states), search.memory.batch):
        batch = states[first : first + search.memory.batch]
        search.expand(select_states(rebuilt, batch), np.ones(len(batch), np.uint8))
        row, indices = search.candidates.by_row(len(batch))
        sources.append(batch[row])
        steps.append(search.candidates.step[indices])
    return np.concatenate(sources), np.concatenate(steps)


def budget_spent(search: BatchExpander, rows: StateVectors) -> Mask:
    """Return a mask of the states in which the environment has used up its budget of moves."""
    group: Integers = np.zeros(len(rows), np.int64)  # rows with equal budgets share a group
    # Refine the groups by each budget slot. Ranking keeps their numbers from overflowing.
    for slot in search.model.budget:
        group = dense_ranks(group * len(search.tables.values) + rows[:, slot])
    representative = np.zeros(group.max(initial=0) + 1, np.int64)  # by group: one of its rows
    representative[group] = np.arange(len(rows))
    budgets = rows[representative][:, search.model.budget].tolist()
    is_spent = [search.model.spent(search.tables.state(budget)) for budget in budgets]
    return np.array(is_spent, bool)[group]


def dense_ranks(values: Integers) -> Integers:
    """Replace each value by its rank among the distinct values."""
    size = int(values.max(initial=0)) + 1
    if size > 2 * len(values):  # too sparse for a lookup table
        return np.unique(values, return_inverse=True)[1]
    occurs = np.zeros(size, bool)
    occurs[values] = True
    ranks: Integers = (np.cumsum(occurs) - 1)[values]
    return ranks


def components(edges: ProtocolEdges, group: Mask) -> tuple[I64, int]:
    """Return each state's SCC id (-1 if it is on no cycle) and the number of SCCs.

    Edges between different groups are ignored. SCCs are ordered by their least state.

    `group` has a flag for each state, which puts it in one of two groups.
    """
    same = group[edges.source] == group[edges.target]
    labels = scc.components(edges.source[same], edges.target[same], len(group))
    # A state is on a cycle if its SCC has several states, or if it has a self-loop.
    cyclic = np.bincount(labels)[labels] > 1
    cyclic[edges.source[edges.source == edges.target]] = True
    return labels, renumber_sccs(labels, cyclic, np.full(len(group), -1, np.int64))
