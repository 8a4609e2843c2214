# Graph kernels: trimming, subgraphs and strongly connected components (SCCs).


def list_sources(const u32[::1] source, const u8[::1] alive, i32[::1] position, i64[::1] states):
    """List the alive states in the sorted array `source`, and return their number.

    `position` receives each state's 1-based index in the list.
    """
    cdef i64 count = 0
    cdef i64 e, i
    with nogil:
        for e in range(source.shape[0]):
            i = source[e]
            if position[i] == 0 and alive[i]:
                states[count] = i
                count += 1
                position[i] = count
    return count


def write_induced_edges(
    const u32[::1] source,
    const u32[::1] target,
    const i32[::1] position,
    i32[::1] source_out,
    i32[::1] target_out,
):
    """Write the edges between states that have a 1-based `position`; return their number."""
    cdef i64 count = 0
    cdef i64 e, u, v
    with nogil:
        for e in range(source.shape[0]):
            u, v = position[source[e]], position[target[e]]
            if u > 0 and v > 0:
                source_out[count] = u - 1
                target_out[count] = v - 1
                count += 1
    return count


def find_components(
    const i64[::1] offsets,
    i64[::1] next_edge,
    const i32[::1] target,
    i64[::1] label,
    i32[:, ::1] scratch,
):
    """Write each state's SCC id to `label` (initially -1) with iterative Tarjan's algorithm.

    `next_edge` is a copy of `offsets`, and `scratch` has four rows of zeros. Both are overwritten;
    `next_edge` receives each state's position in postorder.
    """
    cdef i32[::1] preorder = scratch[0]
    cdef i32[::1] low = scratch[1]
    cdef i32[::1] path = scratch[2]  # of the DFS
    cdef i32[::1] stack = scratch[3]  # the visited states that have no SCC yet
    cdef i64 count = 0
    cdef i64 scc_count = 0
    cdef i64 stack_size = 0
    cdef i64 finished = 0
    cdef i64 root, depth, v, w
    with nogil:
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
                next_edge[v] = finished
                finished += 1
                if low[v] == preorder[v]:
                    while label[v] < 0:
                        stack_size -= 1
                        label[stack[stack_size]] = scc_count
                    scc_count += 1
                depth -= 1
                if depth >= 0:
                    low[path[depth]] = min(low[path[depth]], low[v])


def trim_sinks(
    i64 first,
    const u16[::1] degree,
    const u32[::1] edges,
    u8[::1] alive,
    const u8[::1] has_extra_edges,
    u8[::1] has_self_loop,
    u8[::1] has_predecessor,
):
    """Remove the states that have no other alive successor, in reverse BFS order.

    Also marks self-loops and the targets of the remaining states' backward edges.
    """
    cdef i64 hi = edges.shape[0]
    cdef i64 i, n, lo, e
    cdef bint kept
    with nogil:
        for i in range(degree.shape[0] - 1, -1, -1):
            n = first + i
            lo = hi - degree[i]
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


def trim_sources(
    i64 first,
    const u16[::1] degree,
    const u32[::1] edges,
    u8[::1] alive,
    const u8[::1] has_extra_edges,
    u8[::1] has_predecessor,
):
    """Remove the states without a predecessor in BFS order, marking the others' successors."""
    cdef i64 hi = 0
    cdef i64 i, n, lo, e
    with nogil:
        for i in range(degree.shape[0]):
            n = first + i
            lo = hi
            hi += degree[i]
            if alive[n]:
                if not has_predecessor[n] and not has_extra_edges[n]:
                    alive[n] = 0
                else:
                    for e in range(lo, hi):
                        if edges[e] > n:
                            has_predecessor[edges[e]] = 1


def write_block_edges(
    const i64[::1] states,
    i64 lo,
    const i64[::1] offsets,
    const u32[::1] edges,
    const i32[::1] position,
    i32[::1] source,
    i32[::1] target,
):
    """Write the edges from a block's `states` to states with a `position`; return their number.

    `lo` is the position of states[0].
    """
    cdef i64 count = 0
    cdef i64 i, e
    with nogil:
        for i in range(states.shape[0]):
            for e in range(offsets[states[i]], offsets[states[i] + 1]):
                if position[edges[e]] >= 0:
                    source[count] = lo + i
                    target[count] = position[edges[e]]
                    count += 1
    return count


def write_selected_edges(
    i64 first,
    const u16[::1] degree,
    const u32[::1] edges,
    const u16[::1] patch,
    const u8[::1] wanted,
    u32[::1] source,
    u32[::1] target,
):
    """Write a block's edges whose patch is `wanted`, and return their number."""
    cdef i64 count = 0
    cdef i64 e, i, end, k
    with nogil:
        for e in range(edges.shape[0]):
            source[count] = e  # branch-free: overwritten unless the edge is wanted
            count += wanted[patch[e]]
        i = 0
        end = 0
        for k in range(count):
            e = source[k]
            while end <= e:
                end += degree[i]
                i += 1
            source[k] = first + i - 1
            target[k] = edges[e]
    return count


def mark_fair_sccs(
    const i64[::1] label,
    const i32[::1] source,
    const i32[::1] target,
    const u16[::1] step,
    const i64[::1] serves,
    const ValueId[:, ::1] rows,
    const u8[::1] busy,
    u8[:, ::1] always_busy,
    u8[:, ::1] served,
    i64[::1] first,
    u8[::1] fair,
):
    """Mark an SCC as fair if its steps serve every slot that is busy in all of its states.

    Also writes the least state of each SCC to `first`.
    """
    cdef i64 e, scc, i, slot
    with nogil:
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


def mark_parents(i64 first, const u32[::1] parents, u8[::1] wanted):
    """Propagate `wanted` to the BFS parents, for the block of states that starts at `first`."""
    cdef i64 i
    with nogil:
        for i in range(parents.shape[0] - 1, -1, -1):
            if wanted[first + i]:
                wanted[parents[i]] = True


def compact_states(
    const u32[::1] indices, ValueId[:, ::1] rows, u64[:, ::1] fingerprints, u16[::1] busy
):
    """Move the states at the sorted `indices` to the front of the arrays."""
    cdef i64 i, source, slot, c
    with nogil:
        for i in range(indices.shape[0]):
            source = indices[i]
            if source > i:
                for slot in range(rows.shape[1]):
                    rows[i, slot] = rows[source, slot]
                for c in range(fingerprints.shape[1]):
                    fingerprints[i, c] = fingerprints[source, c]
                busy[i] = busy[source]
