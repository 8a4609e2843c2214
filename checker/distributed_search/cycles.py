"""Find cycles in the state graph after a search on Spark, to check that a protocol terminates.

The search stores no edges. It stores only the distinct changes that steps make, such as "node A
goes from value x to value y". A cycle returns to its first state, so each of its changes must be
undone. Most changes can never be undone, and are ruled out.

The states are then scanned again, to compute the edges that make the remaining changes. The Spark
driver looks for cycles among those edges.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import reduce
from operator import xor

import numpy as np
import pyarrow.parquet as pq

from roamcheck.checker.engines.compiled import cycle_candidates
from roamcheck.checker.engines.compiled.cycle_candidates import SlotChanges
from roamcheck.checker.engines.compiled.graphs import scc
from roamcheck.checker.engines.compiled.reconstruct import chunk_from_rows
from roamcheck.checker.engines.compiled.storage.arrays import I64, U64, StateVectors
from roamcheck.checker.engines.compiled.termination import Cycles, classify_cycles, no_cycles

from .files import Change, read_frontier
from .task_errors import raise_reported
from .tasks import EdgeScan, partition_of
lazy from .frontier import DistributedSearch

# The scan for edges skips a state if no reversible change applies to it. This test is made only if
# there are at most this many such changes.
MAX_PREFILTER_CHANGES = 1 << 6
MAX_DRIVER_EDGES = 20_000_000  # larger graphs are first trimmed on Spark


def check_cycles(search: DistributedSearch) -> Cycles:
    """Check termination: look for a fair cycle of protocol (not environment) steps."""
    # A cycle must undo each of its changes, so keep only those that can be undone.
    changes = reversible_changes(search.changes.values())
    if not changes:
        return no_cycles()
    # A state's fingerprint is the XOR of its values' hashes. So a change flips the same fingerprint
    # bits (its *delta*) in every state. The scan recognizes the wanted edges by their deltas,
    # without building the successors.
    deltas = sorted(
        {reduce(xor, (before ^ after for _, before, after in change), 0) for change in changes}
    )
    # With few changes, it pays to skip the states in which none of them applies.
    prefilter = tuple(changes) if len(changes) <= MAX_PREFILTER_CHANGES else None
    frontiers = tuple(map(tuple, search.frontiers))
    reports = search.cluster.scan(
        EdgeScan(search.make_job(0), frontiers, np.array(deltas, np.uint64), prefilter)
    )
    raise_reported(reports)
    # `report["edges"]` is the (name, size) of a file of edges.
    files = [str(search.folder / report["edges"][0]) for report in reports]
    fingerprints, depths, labels = states_on_cycles(
        search, files, sum(report["count"] for report in reports)
    )
    # Delete the files of edges, which the checkpoint does not list.
    search.manifest.remove_unlisted(search.live_files())
    if not len(fingerprints):
        return no_cycles()
    order = np.lexsort((labels, depths))
    fingerprints, depths, labels = fingerprints[order], depths[order], labels[order]  # BFS order
    rows = load_state_vectors(search, fingerprints, depths, labels)
    return classify_cycles(
        search.expander.search,
        chunk_from_rows(search.expander.search, rows),
        depth=lambda i: int(depths[i]),
        path=lambda i: search.path(int(depths[i]), int(labels[i])),
    )


def reversible_changes(changes: Collection[Change]) -> list[Change]:
    """Return the changes that other changes can undo, since only they can lie on a cycle.

    A change lists (slot, old value, new value) for each node or channel that a step alters. For
    example, x -> y can be undone if other changes give y -> z and z -> x in the same slot.
    """
    value_ids: dict[tuple[int, int], int] = {}  # by slot and value
    change_index = []
    before = []
    after = []
    for i, change in enumerate(changes):
        for slot, old, new in change:
            change_index.append(i)
            before.append(value_ids.setdefault((slot, old), len(value_ids)))
            after.append(value_ids.setdefault((slot, new), len(value_ids)))
    graph = SlotChanges(
        owner=np.array(change_index, np.int64),
        change=np.arange(len(change_index)),
        source=np.array(before, np.int64),
        target=np.array(after, np.int64),
    )
    reversible = cycle_candidates.reversible_owners(graph, len(changes), len(value_ids))
    return [change for change, keep in zip(changes, reversible.tolist(), strict=True) if keep]


def states_on_cycles(
    search: DistributedSearch, files: list[str], edge_count: int
) -> tuple[U64, I64, U64]:
    """Return the fingerprint, depth and label (encoded path) of each state on a cycle.

    The states are sorted by fingerprint. `files` list `edge_count` edges in all. An edge holds the
    fingerprints of both ends, and the depth and label of its source. Raises StoreError.
    """
    columns = ("source", "target", "label", "depth")
    no_states = np.empty(0, np.uint64), np.empty(0, np.int64), np.empty(0, np.uint64)
    if not files:
        return no_states
    # If the edges are too many for the driver, Spark first drops some that cannot lie on a cycle.
    if edge_count > MAX_DRIVER_EDGES:
        table = search.cluster.trim_edges(files, MAX_DRIVER_EDGES)
    else:
        table = pq.ParquetDataset(files).read([*columns])
    source, target, label, depth = (table[name].to_numpy() for name in columns)
    if not len(source):
        return no_states
    # Number the states by fingerprint. `first` is the index of one outgoing edge of each.
    states, first, source_index = np.unique(source, return_index=True, return_inverse=True)
    positions = np.searchsorted(states, target)
    # A state without outgoing edges lies on no cycle.
    has_successor = states[np.minimum(positions, len(states) - 1)] == target
    cyclic = scc.on_cycles_of_edges(
        source_index[has_successor], positions[has_successor], np.ones(len(states), np.uint8)
    )
    selected = first[cyclic.states]
    return (
        source[selected].view(np.uint64),
        depth[selected].astype(np.int64),
        label[selected].view(np.uint64),
    )


def load_state_vectors(
    search: DistributedSearch, fingerprints: U64, depths: I64, labels: U64
) -> StateVectors:
    """Read the given states, sorted by depth and label, from the frontier files.

    Raises CorruptDataError, StoreError.

    The three arrays are parallel. A fingerprint gives the state's partition, and its label (encoded
    path) finds it in that partition's file, which is sorted by label.
    """
    partitions = partition_of(fingerprints, search.partitions)
    rows = np.empty((len(fingerprints), len(search.model.layout.slots)), np.uint32)
    for depth in np.unique(depths).tolist():
        for partition in range(search.partitions):
            wanted = np.flatnonzero((depths == depth) & (partitions == partition))
            file = search.frontiers[depth][partition]
            if file is None or not len(wanted):
                continue
            for block in read_frontier(search.folder, file):
                # `searchsorted` returns `len(block)` for a label above all in this block, so the
                # positions are clamped.
                positions = np.searchsorted(block.labels, labels[wanted])
                in_block = (positions < len(block)) & (
                    block.labels[np.minimum(positions, len(block) - 1)] == labels[wanted]
                )
                found = block.take(positions[in_block])
                rows[wanted[in_block]] = search.expander.to_chunk(found).rows
    return rows
