"""Check that a bundled protocol stops taking steps once the environment has made its moves.

The compiled and Spark engines use this for scenarios. Termination fails if there is a fair cycle of
protocol steps.

To halve its memory, the search of a scenario keeps neither the states' values nor the step of each
edge. So each engine first finds the few states that may lie on a cycle. Only those states are
expanded again and passed to the liveness checker.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from roamcheck.checker.engines.liveness.properties import LivenessResult, Path, check_liveness
from roamcheck.model.interface import PropertyKind, StepKind
from roamcheck.native.extension import mark_fair_sccs

from . import cycle_candidates
from .expand import BatchExpander
from .graphs import scc
from .graphs.array_graph import ArrayGraph
from .graphs.edge_arrays import EdgeArrays
from .reconstruct import rebuild
from .storage.arrays import I32, I64, U64, Integers, Mask, StateVectors
from .storage.store import Chunk


class Cycles(NamedTuple):
    """The result of a termination check, with the numbers of unfair and of waiting SCCs."""

    unfair: int
    waiting: int
    liveness: LivenessResult


def no_cycles() -> Cycles:
    return Cycles(unfair=0, waiting=0, liveness=LivenessResult())


def check_termination(search: BatchExpander) -> Cycles:
    """Check termination: look for a fair cycle of protocol (not environment) steps."""
    # An edge can lie on a cycle only if its effects can be undone, so search just those edges. If
    # they are unknown, trim the whole graph instead, which may leave extra states.
    alive = np.ones(len(search.degree), np.uint8)
    candidates = cycle_candidates.candidate_edges(search) if search.reduction is None else None
    if candidates is None:
        cyclic = scc.trim(search.graph(), alive)
    else:
        cyclic = scc.on_cycles_of_edges(candidates.source, candidates.target, alive).states
    if not len(cyclic):
        return no_cycles()
    return classify_cycles(
        search,
        rebuild(search, cyclic),
        depth=lambda i: search.depth(int(cyclic[i])),
        path=lambda i: search.path(int(cyclic[i])),
    )


def classify_cycles(
    search: BatchExpander, states: Chunk, depth: Callable[[int], int], path: Callable[[int], Path]
) -> Cycles:
    """Check termination on the strongly connected components (SCCs) among `states`.

    Two kinds of SCC are also counted. An *unfair* one never handles some pending work, after the
    environment has made all its moves. A *waiting* one is fair, but the environment has moves left
    and none is enabled. `depth` and `path` take an index into `states`.
    """
    model = search.model
    is_spent = budget_spent(search, states.rows)
    source, graph = protocol_graph(search, states, is_spent)
    # By state: its SCC, or -1 if it is on no cycle. The extra last entry stands for the outside.
    label = graph.cyclic_sccs().astype(np.int64)
    cyclic = np.flatnonzero(label >= 0)
    if not len(cyclic):
        return no_cycles()
    label[cyclic] = dense_ranks(label[cyclic])
    first, is_fair = fair_sccs(search, states.rows, label, source, graph)
    is_waiting = is_fair & ~is_spent[first]
    is_move = np.array([step.kind is StepKind.ENVIRONMENT for step in model.steps])
    with_move = label[source[is_move[graph.step]]]
    is_waiting[with_move[with_move >= 0]] = False

    # Termination (a RUN property) is required only once the environment has no moves left.
    properties = tuple(prop for prop in model.properties if prop.kind is PropertyKind.RUN)
    kept = ((label[:-1] >= 0) & is_spent)[source]  # by edge
    liveness = LivenessResult()
    if properties and kept.any():
        columns = source[kept], graph.target[kept], graph.step[kept]
        edges = EdgeArrays.from_list(len(states), columns)
        termination = replace(model, properties=properties)
        final = ArrayGraph(termination, [], states.rows, edges, depth, path)
        liveness = check_liveness(final, search.context.recorder)
    return Cycles(
        unfair=int(np.count_nonzero(is_spent[first] & ~is_fair)),
        waiting=int(np.count_nonzero(is_waiting)),
        liveness=liveness,
    )


def protocol_graph(search: BatchExpander, states: Chunk, is_spent: Mask) -> tuple[I32, EdgeArrays]:
    """Return an array of edge sources, and the graph whose nodes are the indices into `states`.

    Every enabled step has an edge, because fairness depends on what is enabled. Only protocol steps
    that stay within `states` keep their target. The others get -1. So does a step that changes
    `is_spent`, which says that the environment has no moves left.
    """
    is_protocol = np.array([step.kind is StepKind.PROTOCOL for step in search.model.steps])
    keys = sort_keys(states.fingerprints)
    order = np.argsort(keys).astype(np.int32)
    keys = keys[order]
    batches = []
    for lo in range(0, len(states), search.memory.batch):
        batch = states.part(lo, lo + search.memory.batch)
        search.expand_again(batch)
        row, indices = search.candidates.by_row(len(batch))
        source = (lo + row).astype(np.int32)
        step = search.candidates.step[indices]
        wanted = sort_keys(search.candidates.fingerprints[indices])
        # Sort first: ascending binary searches use the CPU cache so well that it saves time.
        ascending = np.argsort(wanted)
        rank = np.empty(len(wanted), np.int64)
        # A successor that is not among `states` gets a wrong rank, which `is_inside` detects.
        rank[ascending] = np.searchsorted(keys[:-1], wanted[ascending])
        target = order[rank]
        is_inside = (keys[rank] == wanted) & (is_spent[source] == is_spent[target])
        target[~(is_inside & is_protocol[step])] = -1
        batches.append((source, target, step))
    columns = [np.concatenate(column) for column in zip(*batches, strict=True)]
    return columns[0], EdgeArrays.from_list(len(states), columns)


def sort_keys(fingerprints: U64) -> U64:
    """Return each fingerprint as one sortable item. Those of 128 bits sort by their bytes."""
    width = fingerprints.shape[1]
    item = np.dtype(np.uint64 if width == 1 else f"V{8 * width}")
    return np.ascontiguousarray(fingerprints).view(item).ravel()


def fair_sccs(
    search: BatchExpander, rows: StateVectors, label: I64, source: I32, graph: EdgeArrays
) -> tuple[I64, Mask]:
    """Return the least state of each SCC, and whether the SCC is fair.

    An SCC is unfair if a slot (state variable) has pending work in all its states, and no edge of
    the SCC handles that work.
    """
    model = search.model
    count = int(label.max()) + 1
    slots = rows.shape[1]
    # By step: the slot whose pending work it handles, or -1.
    serves = [-1 if s.serves is None or s.serves >= slots else s.serves for s in model.steps]
    served = np.zeros((count, slots), np.uint8)
    served[:, sorted(model.unfair_slots)] = 1  # fairness lets these slots starve
    first = np.empty(count, np.int64)
    is_fair = np.ones(count, bool)
    mark_fair_sccs(
        label,
        source,
        graph.target,
        graph.step.astype(np.uint16, copy=False),
        np.array(serves, np.int64),
        np.ascontiguousarray(rows),
        search.tables.busy.array,
        np.ones((count, slots), np.uint8),  # scratch space
        served,
        first,
        is_fair,
    )
    return first, is_fair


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
    return np.array(is_spent, np.bool_).take(group)


def dense_ranks(values: Integers) -> Integers:
    """Replace each value by its rank among the distinct values."""
    size = int(values.max(initial=0)) + 1
    if size > 2 * len(values):  # too sparse for a lookup table
        return np.unique(values, return_inverse=True)[1]
    occurs = np.zeros(size, bool)
    occurs[values] = True
    ranks: Integers = (np.cumsum(occurs) - 1)[values]
    return ranks
