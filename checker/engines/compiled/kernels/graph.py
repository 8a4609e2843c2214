"""Graph kernels: trimming, subgraphs and strongly connected components (SCCs)."""

# mypy: disable-error-code="arg-type,assignment,no-any-return,return-value"
# (Numba mixes Python and NumPy integers freely; mypy distinguishes them.)

from __future__ import annotations

import numpy as np

from .arrays import I32, U8, U16, U32, U64, Integers, Mask, StateVectors
from .jit import kernel
from .visited import UNKNOWN


@kernel
def list_sources(source: Integers, alive: U8, position: Integers, states: Integers) -> int:
    """List the alive states in the sorted array `source`, and return their number.

    `position` receives each state's 1-based index in the list.
    """
    count = 0
    for e in range(source.shape[0]):
        i = source[e]
        if position[i] == 0 and alive[i]:
            states[count] = i
            count += 1
            position[i] = count
    return count


@kernel
def write_induced_edges(
    source: Integers,
    target: Integers,
    position: Integers,
    source_out: Integers,
    target_out: Integers,
    edge_out: Integers,
) -> int:
    """Write the edges between states that have a 1-based `position`; return their number."""
    count = 0
    for e in range(source.shape[0]):
        u, v = position[source[e]], position[target[e]]
        if u > 0 and v > 0:
            source_out[count], target_out[count], edge_out[count] = u - 1, v - 1, e
            count += 1
    return count


@kernel
def find_components(
    offsets: Integers, next_edge: Integers, target: Integers, label: Integers, scratch: I32
) -> None:
    """Write each state's SCC id to `label` (initially -1) with iterative Tarjan's algorithm.

    `next_edge` is a copy of `offsets`, and `scratch` has four rows of zeros. Both are overwritten.
    """
    # `path` is the DFS path; `stack` holds the visited states that have no SCC yet.
    preorder, low, path, stack = scratch[0], scratch[1], scratch[2], scratch[3]
    count, scc_count, stack_size = 0, 0, 0
    for root in range(label.shape[0]):
        depth = 0 if label[root] < 0 else -1
        path[0] = root
        while depth >= 0:
            v = path[depth]
            if preorder[v] == 0:
                count += 1
                preorder[v] = low[v] = count
                stack[stack_size] = v
                stack_size += 1
            if next_edge[v] < offsets[v + 1]:
                w = target[next_edge[v]]
                next_edge[v] += 1
                if preorder[w] == 0:
                    depth += 1
                    path[depth] = w
                elif label[w] < 0:
                    low[v] = min(low[v], preorder[w])
                continue
            if low[v] == preorder[v]:
                while label[v] < 0:
                    stack_size -= 1
                    label[stack[stack_size]] = scc_count
                scc_count += 1
            depth -= 1
            if depth >= 0:
                low[path[depth]] = min(low[path[depth]], low[v])


@kernel
def trim_sinks(
    first: int,
    degree: U16,
    edges: U32,
    alive: U8,
    has_extra_edges: U8,
    has_self_loop: U8,
    has_predecessor: U8,
) -> None:
    """Remove the states that have no other alive successor, in reverse BFS order.

    Also marks self-loops and the targets of the remaining states' backward edges.
    """
    hi = np.uint64(edges.shape[0])
    for i in range(degree.shape[0] - 1, -1, -1):
        n, lo = np.uint32(first + i), hi - np.uint64(degree[i])
        if alive[n]:
            kept = has_extra_edges[n] > 0
            for e in range(lo, hi):
                if edges[e] == n:
                    has_self_loop[n] = 1
                elif alive[edges[e]]:
                    kept = True
                    break
            if kept:
                for e in range(lo, hi):
                    if edges[e] < n:
                        has_predecessor[edges[e]] = 1
                    elif edges[e] == n:
                        has_self_loop[n] = 1
            else:
                alive[n] = 0
        hi = lo


@kernel
def trim_sources(
    first: int, degree: U16, edges: U32, alive: U8, has_extra_edges: U8, has_predecessor: U8
) -> None:
    """Remove the states without a predecessor in BFS order, marking the others' successors."""
    hi = np.uint64(0)
    for i in range(degree.shape[0]):
        n, lo, hi = np.uint32(first + i), hi, hi + np.uint64(degree[i])
        if alive[n]:
            if not has_predecessor[n] and not has_extra_edges[n]:
                alive[n] = 0
            else:
                for e in range(lo, hi):
                    if edges[e] > n:
                        has_predecessor[edges[e]] = 1


@kernel
def write_block_edges(
    states: Integers,
    lo: int,
    offsets: Integers,
    edges: U32,
    position: Integers,
    source: Integers,
    target: Integers,
) -> int:
    """Write the edges from a block's `states` to states with a `position`; return their number.

    `lo` is the position of states[0].
    """
    count = 0
    for i in range(states.shape[0]):
        for e in range(offsets[states[i]], offsets[states[i] + 1]):
            if position[edges[e]] >= 0:
                source[count], target[count] = lo + i, position[edges[e]]
                count += 1
    return count


@kernel
def write_successors(states: Integers, offsets: Integers, edges: U32, targets: Integers) -> None:
    """Write the concatenated successor lists of a block's `states` to `targets`."""
    count = 0
    for i in range(states.shape[0]):
        for e in range(offsets[states[i]], offsets[states[i] + 1]):
            targets[count] = edges[e]
            count += 1


@kernel
def write_selected_edges(
    first: int,
    degree: U16,
    edges: U32,
    reaction: U16,
    wanted: U8,
    source: Integers,
    target: Integers,
    reaction_out: Integers,
) -> int:
    """Write a block's edges whose reaction is `wanted`, and return their number."""
    count = np.uint64(0)
    for e in range(edges.shape[0]):
        source[count] = e  # branch-free: overwritten unless the edge is wanted
        count += np.uint64(wanted[reaction[e]])
    i, end = np.uint64(0), np.uint64(0)
    for k in range(count):
        e = source[k]
        while end <= e:
            end += np.uint64(degree[i])
            i += np.uint64(1)
        source[k], target[k], reaction_out[k] = first + i - 1, edges[e], reaction[e]
    return count


@kernel
def mark_fair_sccs(
    label: Integers,
    source: Integers,
    target: Integers,
    step: Integers,
    serves: Integers,
    rows: StateVectors,
    busy: U8,
    always_busy: U8,
    served: U8,
    first: Integers,
    fair: Mask,
) -> None:
    """Mark an SCC as fair if its steps serve every slot that is busy in all of its states.

    Also writes the least state of each SCC to `first`.
    """
    for e in range(source.shape[0]):
        scc = label[source[e]]
        if scc >= 0 and scc == label[target[e]] and serves[step[e]] >= 0:
            served[scc, serves[step[e]]] = 1
    for i in range(label.shape[0] - 1, -1, -1):
        scc = label[i]
        if scc >= 0:
            first[scc] = i
            for slot in range(rows.shape[1]):
                always_busy[scc, slot] &= busy[rows[i, slot]] != 0
    for scc in range(fair.shape[0]):
        for slot in range(rows.shape[1]):
            fair[scc] &= always_busy[scc, slot] <= served[scc, slot]


@kernel
def write_protocol_edges(
    row: Integers,
    step: Integers,
    target: Integers,
    is_protocol: Mask,
    position: Integers,
    source_out: Integers,
    target_out: Integers,
    step_out: Integers,
) -> int:
    """Write the protocol steps whose target has a `position`, and return their number."""
    n = 0
    for i in range(row.shape[0]):
        s = step[i]
        if is_protocol[s] and target[i] != UNKNOWN and position[target[i]] >= 0:
            source_out[n], target_out[n], step_out[n] = row[i], position[target[i]], s
            n += 1
    return n


@kernel
def renumber_sccs(label: Integers, kept: Mask, rank: Integers) -> int:
    """Renumber the SCCs of the `kept` states by their least state, and return their number.

    Other states get -1. `rank` is scratch space, initially -1.
    """
    count = 0
    for i in range(label.shape[0]):
        scc = label[i]
        if not kept[i]:
            label[i] = -1
            continue
        if rank[scc] < 0:
            rank[scc] = count
            count += 1
        label[i] = rank[scc]
    return count


@kernel
def mark_parents(first: int, parents: Integers, wanted: Mask) -> None:
    """Propagate `wanted` to the BFS parents, for the block of states that starts at `first`."""
    for i in range(parents.shape[0] - 1, -1, -1):
        if wanted[first + i]:
            wanted[parents[i]] = True


@kernel
def compact_states(indices: Integers, rows: StateVectors, fingerprints: U64, busy: U16) -> None:
    """Move the states at the sorted `indices` to the front of the arrays."""
    for i in range(indices.shape[0]):
        source = indices[i]
        if source > i:
            for slot in range(rows.shape[1]):
                rows[i, slot] = rows[source, slot]
            for c in range(fingerprints.shape[1]):
                fingerprints[i, c] = fingerprints[source, c]
            busy[i] = busy[source]
