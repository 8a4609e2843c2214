"""Termination of a model that declares its quiescent states: a fast path for the compiled engine.

Only the states on cycles of protocol steps are rebuilt and passed to the liveness checker.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import numpy as np

from roamcheck.checker.liveness.arrays import ArrayGraph
from roamcheck.checker.liveness.properties import (
    LivenessResult,
    Path,
    check_liveness,
)
from roamcheck.model.interface import Model, PropertyKind, StepKind

from . import cycle_candidates, scc
from .expand import Expanding
from .kernels.graph import mark_fair_sccs, renumber_sccs, write_protocol_edges
from .kernels.visited import UNKNOWN_REACTION
from .reconstruct import chosen, rebuild, successors
from .store import Chunk


class Edges(NamedTuple):
    """The protocol steps among some states, sorted by source."""

    source: Any
    target: Any
    step: Any
    enabled: Callable[[Any], tuple[Any, Any]]  # the state and step of all steps of some states


class Cycles(NamedTuple):
    """The counts of `Counts`, and the result of the liveness check."""

    unfair: int
    waiting: int
    liveness: LivenessResult


def no_cycles() -> Cycles:
    return Cycles(0, 0, LivenessResult())


def judge_cycles(search: Expanding) -> Cycles:
    """Find the cycles of protocol steps, and check termination on them."""
    model, tables, alive = search.model, search.tables, np.ones(len(search.degree), np.uint8)
    known = cycle_candidates.returning(search) if search.reduction is None else None
    turning = (
        scc.trimmed(search.graph(), alive)
        if known is None
        else scc.cyclic(known.source, known.target, alive).states
    )
    if not len(turning):
        return no_cycles()
    rebuilt = rebuild(search, turning)
    rows = rebuilt.rows
    told = known is not None and not (known.reaction == UNKNOWN_REACTION).any()
    edges = (
        edges_known(search, turning, rebuilt, known)
        if known is not None and told
        else protocol_edges(search, turning, rebuilt)
    )
    spent, busy = budget_spent(search, rows), tables.busy.array
    return sort_out(
        model,
        edges,
        spent,
        rows,
        busy,
        lambda i: search.depth(int(turning[i])),
        lambda i: search.path(int(turning[i])),
    )


def sort_out(
    model: Model,
    edges: Edges,
    spent: Any,
    rows: Any,
    busy: Any,
    depth: Callable[[int], int],
    path: Callable[[int], Path],
) -> Cycles:
    """As `judge_cycles`, of states that lie on cycles: of each whether its budget is spent, its
    row, how far it is, and a shortest run to it.

    `busy` tells of each value whether a slot that has it is busy.
    """
    if model.unfair_slots:
        busy = busy.copy()
        busy[rows[:, sorted(model.unfair_slots)]] = 0
    (label, count), slots = components(edges, spent), rows.shape[1]
    serves = np.array(
        [-1 if step.serves is None or step.serves >= slots else step.serves for step in model.steps]
    )
    owed, served = np.ones((count, slots), np.uint8), np.zeros((count, slots), np.uint8)
    first, fair = np.empty(count, np.int64), np.ones(count, bool)
    mark_fair_sccs(
        label, edges.source, edges.target, edges.step, serves, rows, busy, owed, served, first, fair
    )
    is_spent = spent[first]
    liveness, on_cycle = LivenessResult(), label >= 0
    if any(prop.kind is PropertyKind.RUN for prop in model.properties) and (on_cycle & spent).any():
        liveness = check_liveness(subgraph(model, edges, on_cycle & spent, rows, depth, path))
    waits = ~is_spent & fair
    state, step = edges.enabled(np.flatnonzero(on_cycle)[waits[label[on_cycle]]])
    is_move = np.array([step.kind is StepKind.ENVIRONMENT for step in model.steps])
    waits[label[state[is_move[step]]]] = False
    return Cycles(int(np.count_nonzero(is_spent & ~fair)), int(np.count_nonzero(waits)), liveness)


def subgraph(
    model: Model,
    edges: Edges,
    kept: Any,
    rows: Any,
    depth: Callable[[int], int],
    path: Callable[[int], Path],
) -> ArrayGraph:
    """Return the graph of the states `kept`. Each enabled step is also an edge that leads out."""
    inside = kept[edges.source] & kept[edges.target]
    state, step = edges.enabled(np.flatnonzero(kept))
    columns = [
        np.concatenate([column[inside], extra], dtype=np.int32, casting="unsafe")
        for column, extra in zip(edges[:3], (state, np.full(len(state), -1), step), strict=True)
    ]
    order = np.argsort(columns[0], kind="stable")
    termination = replace(
        model, properties=tuple(p for p in model.properties if p.kind is PropertyKind.RUN)
    )
    return ArrayGraph(termination, [], rows, [column[order] for column in columns], depth, path)


def edges_known(
    search: Expanding, states: Any, rebuilt: Chunk, known: cycle_candidates.Edges
) -> Edges:
    """Of edges with their reactions, those among the states that are given with
    their numbers, which are renumbered from 0 in order.
    """
    place, steps = (
        np.zeros(search.states, np.int32),
        np.zeros(len(search.tables.reactions.items), np.uint16),
    )
    place[states] = np.arange(1, len(states) + 1)
    source, target, which = scc.inside(known.source, known.target, place)
    for reaction, (step, _, _) in search.tables.operands.items():
        steps[reaction] = step
    return Edges(
        source, target, steps[known.reaction[which]], partial(enabled_steps, search, rebuilt)
    )


def protocol_edges(search: Expanding, states: Any, rebuilt: Chunk) -> Edges:
    """The protocol steps among the states that are given with their
    numbers, which are renumbered from 0 in order.
    """
    owed = np.array([step.kind is StepKind.PROTOCOL for step in search.model.steps])
    place, found = np.full(search.states, -1, np.int32), []
    place[states] = np.arange(len(states))
    for row, step, target in successors(search, states, rebuilt):
        edges = (
            np.empty(len(row), np.int32),
            np.empty(len(row), np.int32),
            np.empty(len(row), np.uint16),
        )
        n = write_protocol_edges(row, step, target, owed, place, *edges)
        found.append([some[:n] for some in edges])
    source, target, by = (np.concatenate(some) for some in zip(*found, strict=True))
    return Edges(source, target, by, partial(enabled_steps, search, rebuilt))


def enabled_steps(search: Expanding, rebuilt: Chunk, states: Any) -> tuple[Any, Any]:
    """Return the state and the step of each step that is enabled in `states`."""
    sources, steps = [states[:0]], [np.empty(0, np.uint16)]
    for first in range(0, len(states), search.memory.batch):
        batch = states[first : first + search.memory.batch]
        search.expand(chosen(rebuilt, batch), np.ones(len(batch), np.uint8))
        row, at = search.candidates.by_row(len(batch))
        sources.append(batch[row])
        steps.append(search.candidates.step[at])
    return np.concatenate(sources), np.concatenate(steps)


def budget_spent(search: Expanding, rows: Any) -> Any:
    """Of each row, whether the environment's budget is spent."""
    number = np.zeros(len(rows), np.int64)  # by row: which of the distinct budgets
    for slot in search.model.budget:
        number = number_distinct(number * len(search.tables.values) + rows[:, slot])
    first = np.zeros(number.max(initial=0) + 1, np.int64)
    first[number] = np.arange(len(rows))
    return np.array(
        [
            search.model.spent(search.tables.state(values))
            for values in rows[first][:, search.model.budget].tolist()
        ],
        bool,
    )[number]


def number_distinct(values: Any) -> Any:
    """By place, which of the distinct values stands there."""
    most = int(values.max(initial=0)) + 1
    if most > 2 * len(values):  # too many for a table of them
        return np.unique(values, return_inverse=True)[1]
    there = np.zeros(most, bool)
    there[values] = True
    return (np.cumsum(there) - 1)[values]


def components(edges: Edges, group: Any) -> tuple[Any, int]:
    """Of each state, the number of its strongly connected component within its group, in the order
    of their first states, or -1 if it is on no cycle; and how many components there are.
    """
    same = group[edges.source] == group[edges.target]
    labels = scc.components(edges.source[same], edges.target[same], len(group))
    cyclic = np.bincount(labels)[labels] > 1
    cyclic[edges.source[edges.source == edges.target]] = True
    return labels, renumber_sccs(labels, cyclic, np.full(len(group), -1))
