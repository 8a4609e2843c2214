"""Speed up the search for cycles in the state graph, by ruling out edges that cannot lie on one.

Each edge has a patch, which changes a few slots. Around a cycle, every slot returns to its old
value. So a patch can lie on a cycle only if other patches can undo each of its changes, which the
memo tables alone can tell.

Patches that fail this test are removed until a fixed point is reached. Usually none remains,
which proves the state graph acyclic. Otherwise only the edges of the remaining patches are
searched.
"""

# mypy: disable-error-code="assignment,no-any-return,return-value"

from __future__ import annotations

from itertools import islice
from typing import NamedTuple

import numpy as np

from roamcheck.native.extension import (
    APPENDS,
    CHANGES,
    TAKES,
    UNKNOWN_PATCH,
    write_selected_edges,
)

from .graphs import scc
from .state_graph import StateGraph
from .storage.arrays import I64, U8, U16, U32, Integers, Mask
from .tables.model_tables import Tables

MAX_EDGES = 1 << 22  # if more edges remain, the whole graph is searched instead
VALUE_BITS = 32  # the low bits of a key of the lookup trie, which hold a value id
VALUE_MASK = (1 << VALUE_BITS) - 1


class SlotChanges(NamedTuple):
    """Parallel arrays that list how patches change the values of slots.

    A patch (the `owner`) makes one change to each slot that it touches, e.g. "append m to this
    channel". That change may take several old values to new ones, e.g. [] -> [m] and [a] -> [a, m].
    """

    owner: I64  # [change]
    change: I64  # [transition]
    source: I64  # [transition] the value before
    target: I64  # [transition] the value after


class EdgeList(NamedTuple):
    """Edges sorted by source."""

    source: U32
    target: U32


def reversible_owners(changes: SlotChanges, owners: int, values: int) -> Mask:
    """Return a mask of the step effects that may lie on a cycle.

    An effect is kept if the kept effects can undo all its `changes`. `owners` is the number of
    effects, and `values` the number of distinct values.
    """
    owner = changes.owner
    order = np.argsort(changes.source, kind="stable")  # `components` needs sorted sources
    change = changes.change[order]
    source = changes.source[order]
    target = changes.target[order]
    reversible = np.ones(owners, bool)
    # Drop each effect with a change that lies on no cycle of values, until none is dropped.
    while True:
        before = np.count_nonzero(reversible)
        active = reversible[owner[change]]
        component = scc.components(source[active], target[active], values)
        is_on_cycle = component[source[active]] == component[target[active]]
        is_undone = np.zeros(len(owner), bool)
        is_undone[change[active][is_on_cycle]] = True
        reversible[owner[~is_undone]] = False
        if np.count_nonzero(reversible) == before:
            return reversible


def slot_changes(tables: Tables, is_relevant: Mask) -> SlotChanges:
    """Return the (old, new) value pairs that the patches of the relevant steps can cause.

    Writing a slot gives one pair. Receiving from a channel, or appending to it, gives a pair for
    each known content of the channel to which it applies. `is_relevant` is indexed by step.
    """
    owner: list[int] = []  # by change: its patch
    written: list[tuple[int, int, int]] = []  # change, old value, new value
    looked_up: list[tuple[int, int]] = []  # change, trie node that maps old values to new ones
    taken: list[tuple[int, int]] = []  # change, received message
    both: list[tuple[int, int, int]] = []  # change, received message, trie node
    for patch, (step, message, old) in tables.operands.items():
        if not is_relevant[step]:
            continue
        columns = tables.patches[patch]
        channel = columns[TAKES]  # the channel received from; -1 once that is recorded
        for slot, new in tables.change.items[columns[CHANGES] : columns[CHANGES + 1]]:
            written.append((len(owner), old[slot], new))
            owner.append(patch)
            if slot == channel:
                channel = -1
        for slot, node in tables.appended.items[columns[APPENDS] : columns[APPENDS + 1]]:
            if slot == channel:
                both.append((len(owner), message, node))
                channel = -1
            else:
                looked_up.append((len(owner), node))
            owner.append(patch)
        if channel >= 0:
            taken.append((len(owner), message))
            owner.append(patch)
    transitions = [
        np.array(written, np.int64).reshape(-1, 3).T,
        append_transitions(tables, looked_up),
        *receive_transitions(tables, taken, both),
    ]
    change, source, target = np.concatenate(transitions, axis=1)
    occurs = target >= 0  # otherwise the lookup failed or was never made
    return SlotChanges(np.array(owner, np.int64), change[occurs], source[occurs], target[occurs])


def append_transitions(tables: Tables, looked_up: list[tuple[int, int]]) -> I64:
    """Return how appending messages changes channels, as rows (change, old value, new value).

    `looked_up` lists (number of the change, node of the lookup trie). That node maps each old
    content of the channel to the new content. The trie's keys have the node in their high bits, so
    sorting groups them by node.
    """
    entries = tables.lookup.entries
    keys = np.fromiter(entries, np.int64, len(entries))
    order = np.argsort(keys)
    keys = keys[order]
    leads_to = np.fromiter(entries.values(), np.int64, len(entries))[order]
    change, nodes = np.array(looked_up, np.int64).reshape(-1, 2).T
    match, index = indices_in_ranges(keys, nodes << VALUE_BITS, (nodes + 1) << VALUE_BITS)
    return np.array([change[match], keys[index] & VALUE_MASK, leads_to[index]])


def receive_transitions(
    tables: Tables, taken: list[tuple[int, int]], both: list[tuple[int, int, int]]
) -> list[I64]:
    """Return how receiving a message changes channels, as rows (change, old value, new value).

    `taken` lists plain receives, as (number of the change, message). A receive applies to every
    channel content that starts with its message. `both` lists the receives that also append to the
    same channel. Their third item is the trie node that looks up the result of the append.
    """
    head = tables.head.array[: len(tables.values)]
    tail = tables.tail.array
    # Sort the values by their first message, so that those for one message are adjacent.
    by_head = np.argsort(head, kind="stable")
    heads = head[by_head]
    change, messages = np.array(taken, np.int64).reshape(-1, 2).T
    match, index = indices_in_ranges(heads, messages, messages + 1)
    before = by_head[index]
    columns = change[match], before, tail[before]
    transitions = [np.array(columns)]
    for number, message, node in both:
        lo, hi = np.searchsorted(heads, [message, message + 1])
        for value in by_head[lo:hi].tolist():
            new = tables.lookup.get(node, int(tail[value]))
            if new is not None:
                transitions.append(np.array([[number], [value], [new]]))
    return transitions


def indices_in_ranges(
    ordered: Integers, lower: Integers, upper: Integers
) -> tuple[Integers, Integers]:
    """Return all pairs (i, j) with lower[i] <= ordered[j] < upper[i], as two arrays."""
    lo = np.searchsorted(ordered, lower)
    counts = np.searchsorted(ordered, upper) - lo
    first_pair = np.cumsum(counts) - counts  # by i
    i = np.repeat(np.arange(len(lo)), counts)
    j = np.arange(counts.sum()) + np.repeat(lo - first_pair, counts)
    return i, j


def cyclic_states(search: StateGraph, alive: U8) -> scc.CyclicStates:
    """Return the states on cycles of the subgraph induced by `alive`, which is overwritten.

    Only edges whose effects can be undone are searched, if those are known and few enough.
    """
    edges = candidate_edges(search)
    if edges is None:
        return scc.on_cycles(search.graph(), alive)
    source, target = search.extra_edges()
    return scc.on_cycles_of_edges(
        np.concatenate([edges.source, source]), np.concatenate([edges.target, target]), alive
    )


def candidate_edges(search: StateGraph) -> EdgeList | None:
    """Return the recorded edges that may lie on a cycle, apart from `search.extra_edges()`.

    Returns None if the edges' patches are unknown, as after resuming from a checkpoint, or if
    more than MAX_EDGES edges remain.
    """
    if not search.has_edge_patches:
        return None
    tables = search.tables
    # The mask of effects that can be undone stays valid until the memo tables grow.
    table_size = len(tables.patches.items), tables.entry_count
    if search.reversible_cache is None or search.reversible_cache[0] != table_size:
        search.reversible_cache = table_size, reversible_patches(search)
    reversible = search.reversible_cache[1]
    # Patch ids that are too large for an edge's 16 bits are all stored as UNKNOWN_PATCH. Keep
    # those edges if any of these patches can be undone.
    wanted = np.zeros(UNKNOWN_PATCH + 1, np.uint8)
    wanted[: len(reversible)] = reversible[: UNKNOWN_PATCH + 1]
    wanted[UNKNOWN_PATCH] = reversible[UNKNOWN_PATCH:].any()
    # Start with empty arrays, so that there is always something to concatenate.
    selected = [EdgeList(np.empty(0, np.uint32), np.empty(0, np.uint32))]
    blocks = iter(search.extents() if wanted.any() else ())
    # Read only a few blocks at a time, since the logs may be larger than memory.
    while group := list(islice(blocks, search.threads.max_tasks)):
        selected += search.starmap(
            select_edges,
            [
                (
                    first,
                    search.degree.read(first, last),
                    search.edges.read(lo, hi),
                    search.edge_patches.read(lo, hi),
                    wanted,
                )
                for first, last, lo, hi in group
            ],
        )
        if sum(len(edges.source) for edges in selected) > MAX_EDGES:
            return None
    return EdgeList(*(np.concatenate(column) for column in zip(*selected, strict=True)))


def reversible_patches(search: StateGraph) -> Mask:
    """Return a mask of the memoized step effects (patches) that may lie on a cycle."""
    tables = search.tables
    if search.reduction is None:  # only the edges of protocol steps are recorded
        is_relevant = tables.is_protocol.array > 0
    else:
        is_relevant = np.ones(len(search.model.steps), bool)
    changes = slot_changes(tables, is_relevant)
    can_be_undone = reversible_owners(changes, len(tables.patches.items), len(tables.values))
    # A step that is not `is_relevant` has no entries in `changes`, so its patches would wrongly
    # look reversible. Exclude them.
    relevant = [patch for patch, (step, _, _) in tables.operands.items() if is_relevant[step]]
    reversible = np.zeros_like(can_be_undone)
    reversible[relevant] = can_be_undone[relevant]
    return reversible


def select_edges(first: int, degree: U16, edges: U32, patch: U16, wanted: U8) -> EdgeList:
    """Return the edges whose memoized effect (`patch`) is marked in `wanted`.

    `degree` and `edges` are the adjacency lists of consecutive states, from state `first` on.
    """
    source = np.empty(len(edges), np.uint32)
    target = np.empty(len(edges), np.uint32)
    count = write_selected_edges(first, degree, edges, patch, wanted, source, target)
    return EdgeList(source[:count].copy(), target[:count].copy())
