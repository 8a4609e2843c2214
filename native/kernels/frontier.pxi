# Kernels of the distributed BFS: bit-packing rows and deduplicating candidates.
#
# A *label* orders the states of a level as the reference explorer discovers them. A successor's
# label is its parent's label times the number of steps, plus the step.

QUIESCENT = 1  # a flag of a candidate


cdef inline i64 count_smaller(const u64 *items, i64 count, u64 item) noexcept nogil:
    """Return how many of the sorted `items` are less than `item`."""
    cdef i64 lo = 0
    cdef i64 hi = count
    cdef i64 middle
    while lo < hi:
        middle = (lo + hi) >> 1
        if items[middle] < item:
            lo = middle + 1
        else:
            hi = middle
    return lo


def pack_rows(
    const ValueId[:, ::1] rows,
    const i32[::1] codes,
    const i64[::1] word,
    const u64[::1] shift,
    u64[:, ::1] out,
):
    """Bit-pack the code of each value of `rows` into `out`, which must be zeroed."""
    cdef i64 i, slot
    with nogil:
        for i in range(rows.shape[0]):
            for slot in range(rows.shape[1]):
                out[i, word[slot]] |= <u64>codes[rows[i, slot]] << shift[slot]


def unpack_rows(
    const u64[:, ::1] words,
    const i64[::1] word,
    const u64[::1] shift,
    const u64[::1] mask,
    const i32[::1] value,
    const i64[::1] offsets,
    ValueId[:, ::1] out,
):
    """Unpack rows into `out`, translating each slot's code to value[offsets[slot] + code]."""
    cdef i64 i, slot
    with nogil:
        for i in range(out.shape[0]):
            for slot in range(out.shape[1]):
                out[i, slot] = value[
                    offsets[slot] + ((words[i, word[slot]] >> shift[slot]) & mask[slot])
                ]


def repack_rows(
    const u64[:, ::1] words,
    const i64[::1] word,
    const u64[::1] shift,
    const u64[::1] mask,
    const i32[::1] codes,
    const i64[::1] offsets,
    const i64[::1] word_out,
    const u64[::1] shift_out,
    u64[:, ::1] out,
):
    """Convert packed rows to another bit layout and other codes without unpacking them first."""
    cdef i64 i, slot, code
    with nogil:
        for i in range(words.shape[0]):
            for slot in range(word.shape[0]):
                code = codes[offsets[slot] + ((words[i, word[slot]] >> shift[slot]) & mask[slot])]
                out[i, word_out[slot]] |= <u64>code << shift_out[slot]


def mark_used_values(const ValueId[:, ::1] rows, u8[::1] mark):
    """Set `mark` for every value id that occurs in `rows`."""
    cdef i64 i, slot
    with nogil:
        for i in range(rows.shape[0]):
            for slot in range(rows.shape[1]):
                mark[rows[i, slot]] = 1


def count_busy(const ValueId[:, ::1] rows, const u8[::1] busy, u16[::1] out):
    """Write the number of non-idle slots of each row to `out`."""
    cdef i64 i, n, slot
    with nogil:
        for i in range(rows.shape[0]):
            n = 0
            for slot in range(rows.shape[1]):
                n += busy[rows[i, slot]]
            out[i] = n


cpdef inline u64 firing_hash(u64 change, i64 patch) noexcept nogil:
    """Return a non-zero hash of a transition's effect on all slots.

    The fingerprint change alone is not enough, because a step and its inverse share it.
    """
    return (change ^ (<u64>(patch + 1) * 0xD6E8FEB86659FD93ULL)) | 1


def drop_sent_candidates(
    i64 row,
    i64 rows,
    const u32[::1] start,
    const u16[::1] size,
    const u64[:, ::1] fingerprints,
    const u16[::1] step,
    const i32[::1] patch,
    const u8[::1] is_protocol,
    const u64[:, ::1] sources,
    const u64[::1] labels,
    i64 steps,
    u64[::1] sent,
    u64 sent_shift,
    u64[::1] known,
    u64 known_shift,
    u32[::1] kept,
    u32[::1] origin,
    u64[::1] label_out,
    u32[::1] fresh,
    u32[::1] fresh_row,
    i64[::1] counts,
):
    """Keep the candidates of rows [row, rows) that are not in the lossy cache `sent`.

    Rows are in label order, so the least label survives. A protocol step whose `firing_hash` is not
    in the hash set `known` is added to it and listed in `fresh`. `counts` holds the sizes of
    `kept`, `fresh` and `known`. Returns the first row that did not fit, or `rows`.
    """
    cdef u64 mask = known.shape[0] - 1
    cdef u64 x, effect, position
    cdef i64 j, cache_index, n
    with nogil:
        while row < rows:
            if (
                counts[1] + size[row] > fresh.shape[0]
                or 2 * (counts[2] + size[row]) > known.shape[0]
            ):
                break
            for j in range(start[row], start[row] + size[row]):
                x = fingerprints[j, 0]
                if is_protocol[step[j]]:
                    effect = firing_hash(x ^ sources[row, 0], patch[j])
                    position = spread_bits(effect) >> known_shift
                    while known[position] != 0 and known[position] != effect:
                        position = (position + 1) & mask
                    if known[position] == 0:
                        known[position] = effect
                        counts[2] += 1
                        fresh[counts[1]] = j
                        fresh_row[counts[1]] = row
                        counts[1] += 1
                cache_index = spread_bits(x) >> sent_shift
                if sent[cache_index] != x or x == 0:
                    sent[cache_index] = x
                    n = counts[0]
                    kept[n] = j
                    origin[n] = row
                    label_out[n] = labels[row] * steps + step[j]
                    counts[0] += 1
            row += 1
    return row


def insert_firings(const u64[::1] firings, u64[::1] known, u64 shift):
    """Insert firing hashes into an empty hash set with enough capacity."""
    cdef u64 mask = known.shape[0] - 1
    cdef u64 position
    cdef i64 i
    with nogil:
        for i in range(firings.shape[0]):
            position = spread_bits(firings[i]) >> shift
            while known[position] != 0 and known[position] != firings[i]:
                position = (position + 1) & mask
            known[position] = firings[i]


def select_least_labels(
    const u64[::1] fingerprints, const u64[::1] labels, const i64[::1] order, i64[::1] chosen
):
    """Choose the least-labelled candidate per fingerprint, and return how many were chosen.

    `order` sorts the candidates by fingerprint.
    """
    cdef i64 n = 0
    cdef i64 i, j
    with nogil:
        for i in range(order.shape[0]):
            j = order[i]
            if n > 0 and fingerprints[chosen[n - 1]] == fingerprints[j]:
                if labels[j] < labels[chosen[n - 1]]:
                    chosen[n - 1] = j
            else:
                chosen[n] = j
                n += 1
    return n


def mark_visited(const u64[::1] fingerprints, const u64[::1] run, u8[::1] is_visited):
    """Mark the sorted `fingerprints` that occur in the sorted array `run`."""
    cdef bint is_sparse = 16 * fingerprints.shape[0] < run.shape[0]
    cdef i64 i = 0
    cdef i64 position = 0
    with nogil:
        while i < fingerprints.shape[0] and position < run.shape[0]:
            if is_sparse:
                position += count_smaller(&run[position], run.shape[0] - position, fingerprints[i])
                if position < run.shape[0] and run[position] == fingerprints[i]:
                    is_visited[i] = 1
                i += 1
            elif run[position] < fingerprints[i]:
                position += 1
            else:
                if run[position] == fingerprints[i]:
                    is_visited[i] = 1
                i += 1


def add_ranks(const u64[::1] labels, const u64[::1] others, u64[::1] ranks):
    """Add to each label's rank the number of smaller labels in `others`. Both are sorted."""
    cdef i64 position = 0
    cdef i64 i
    with nogil:
        for i in range(labels.shape[0]):
            while position < others.shape[0] and others[position] < labels[i]:
                position += 1
            ranks[i] += position


def mark_matching_rows(
    const ValueId[:, ::1] rows,
    const i64[::1] offsets,
    const i64[::1] slot,
    const i64[::1] codes,
    u8[::1] out,
):
    """Mark the rows that match any pattern.

    Pattern i requires row[slot[k]] == codes[k] for every k in [offsets[i], offsets[i + 1]).
    """
    cdef i64 r, i, k
    with nogil:
        for r in range(rows.shape[0]):
            for i in range(offsets.shape[0] - 1):
                k = offsets[i]
                while k < offsets[i + 1] and rows[r, slot[k]] == codes[k]:
                    k += 1
                if k == offsets[i + 1]:
                    out[r] = 1
                    break


def select_edges_by_delta(
    const u64[:, ::1] fingerprints,
    const u32[::1] start,
    const u16[::1] size,
    const u16[::1] step,
    const u8[::1] is_protocol,
    const u64[:, ::1] sources,
    i64 rows,
    const u64[::1] changes,
    u32[::1] source,
    u64[::1] target,
):
    """List the protocol steps whose fingerprint change is in the sorted array `changes`.

    Writes the source row and target fingerprint of each, and returns their number.
    """
    cdef i64 n = 0
    cdef i64 row, j, position
    cdef u64 change
    if changes.shape[0] == 0:
        return 0
    with nogil:
        for row in range(rows):
            for j in range(start[row], start[row] + size[row]):
                if is_protocol[step[j]]:
                    change = fingerprints[j, 0] ^ sources[row, 0]
                    position = count_smaller(&changes[0], changes.shape[0], change)
                    if position < changes.shape[0] and changes[position] == change:
                        source[n] = row
                        target[n] = fingerprints[j, 0]
                        n += 1
    return n
