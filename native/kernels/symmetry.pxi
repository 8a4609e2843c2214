# The kernel that fingerprints canonical forms; see `checker/engines/symmetry/canonical.py`.


def canonical_fingerprints(
    const ValueId[:, ::1] rows,
    const u32[::1] translation,
    const u64[:, ::1] weights,
    const u32[:, ::1] images,
    const u64[:, ::1] keys,
    const i32[::1] swap_before,
    u64[::1] ranks,
    u32[::1] ids,
    u64[:, ::1] out,
):
    """Write the fingerprint of each row's canonical form. `ranks` and `ids` are working memory.

    If `swap_before` is empty, the columns of `weights` and `images` are permutations, and the one
    of least weight is applied. Otherwise they are names and generators, and the names are sorted.
    """
    cdef i64 slots = rows.shape[1]
    cdef i64 columns = weights.shape[1]
    cdef i64 r, slot, best, column, start, name, word
    cdef u64 least, rank, fingerprint
    with nogil:
        for r in range(rows.shape[0]):
            for slot in range(slots):
                ids[slot] = translation[rows[r, slot]]
            best = 0
            least = ~<u64>0
            for column in range(columns):
                rank = 0
                for slot in range(slots):
                    rank += weights[ids[slot], column]
                ranks[column] = rank
                # Without a branch, which the processor could not predict.
                best = column if rank < least else best
                least = min(rank, least)
            if swap_before.shape[0] == 0:
                for slot in range(slots):
                    ids[slot] = images[ids[slot], best]
            for start in range(swap_before.shape[0]):
                name = start
                while swap_before[name] >= 0 and ranks[name - 1] > ranks[name]:
                    ranks[name - 1], ranks[name] = ranks[name], ranks[name - 1]
                    for slot in range(slots):
                        ids[slot] = images[ids[slot], swap_before[name]]
                    name -= 1
            for word in range(out.shape[1]):
                fingerprint = 0
                for slot in range(slots):
                    fingerprint ^= keys[ids[slot], word]
                out[r, word] = fingerprint
