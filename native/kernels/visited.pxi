# Kernels of the visited set: a hash table from fingerprints to state ids (hash compaction).
#
# The table is sharded by the top bits of the fingerprint, so that it can grow and spill to disk one
# shard at a time. When a shard is full, a kernel returns its current row, and the caller resumes
# there after growing the shard. Repeating part of a row is harmless.

cpdef enum:
    UNKNOWN_PATCH = 0xFFFF  # stands for this and all larger patch ids
    SHARDS = 16
    SHARD_SHIFT = 64 - 4

cdef enum:
    PREFETCH_ROWS = 3

cdef u32 UNKNOWN_ID = 0xFFFFFFFFU
UNKNOWN_STATE = UNKNOWN_ID  # the id of a state that is not in the table


@cython.final
cdef class ShardAddresses:
    """The addresses of each shard's arrays. A bucket of eight keys fills one cache line."""

    cdef const u64[::1] keys  # [shard] the first 64 bits of the fingerprints; 0 marks a free entry
    cdef const u64[::1] high_keys  # [shard] the other half of 128-bit fingerprints
    cdef const u64[::1] ids  # [shard] the state ids
    cdef const i64[::1] capacity  # [shard] the number of entries, or 0 if the shard is on disk

    def __init__(self, keys, high_keys, ids, capacity):
        self.keys = keys
        self.high_keys = high_keys
        self.ids = ids
        self.capacity = capacity


cdef inline i64 home_bucket(u64 fingerprint, i64 capacity) noexcept nogil:
    """Return the first bucket to probe, by scaling the fingerprint's low 32 bits."""
    return (<u64><u32>fingerprint * <u64>(capacity >> 3)) >> 32


cdef inline void prefetch_bucket(ShardAddresses shards, u64 fingerprint) noexcept nogil:
    """Prefetch the keys and ids of a fingerprint's home bucket."""
    cdef i64 shard = fingerprint >> SHARD_SHIFT
    cdef u64 bucket = home_bucket(fingerprint, shards.capacity[shard])
    prefetch_line(shards.keys[shard] + (bucket << 6))
    prefetch_line(shards.ids[shard] + (bucket << 5))


cdef inline (i64, bint) seek_key(
    ShardAddresses shards, i64 shard, u64 x, u64 y, i64 width
) noexcept nogil:
    """Return (index, True) if the shard holds fingerprint (x, y), else (free index, False)."""
    cdef u64 keys = shards.keys[shard]
    cdef i64 capacity = shards.capacity[shard]
    cdef i64 bucket = home_bucket(x, capacity)
    cdef i64 index
    cdef u64 hits
    while True:
        hits = match_bucket(keys + 64 * bucket, x)
        while hits:
            index = 8 * bucket + trailing_zeros(hits)
            if width == 1 or load_u64(shards.high_keys[shard], index) == y:
                return index, True
            hits &= hits - 1
        hits = match_bucket(keys + 64 * bucket, 0)
        if hits:
            return 8 * bucket + trailing_zeros(hits), False
        bucket += 1
        if bucket == capacity >> 3:
            bucket = 0


cdef inline void store_key(
    ShardAddresses shards, i64 shard, i64 index, u64 x, u64 y, i64 width
) noexcept nogil:
    """Write fingerprint (x, y) to a free entry."""
    store_u64(shards.keys[shard], index, x)
    if width > 1:
        store_u64(shards.high_keys[shard], index, y)


cdef inline (u64, u64) stored_key(const u64 *fingerprint, i64 width) noexcept nogil:
    """Return both words of a fingerprint, with 0 replaced by 1 because it marks a free entry."""
    return max(fingerprint[0], <u64>1), max(fingerprint[width - 1], <u64>1)


def find_candidates(
    ShardAddresses shards, const u64[:, ::1] fingerprints, i64 lo, i64 hi, u32[::1] target
):
    """Write the state ids of the candidates [lo, hi) that are in a resident shard to `target`."""
    cdef i64 width = fingerprints.shape[1]
    cdef i64 j, shard, index
    cdef u64 x, y
    cdef bint is_present
    with nogil:
        for j in range(lo, hi):
            shard = fingerprints[j, 0] >> SHARD_SHIFT
            if shards.capacity[shard] > 0:
                x, y = stored_key(&fingerprints[j, 0], width)
                index, is_present = seek_key(shards, shard, x, y, width)
                if is_present:
                    target[j] = load_u32(shards.ids[shard], index)


def insert_candidates(
    ShardAddresses shards,
    i64[::1] vacancies,
    const u64[:, ::1] fingerprints,
    const u32[::1] start,
    const u16[::1] size,
    i64 row,
    i64 rows,
    i64 base,
    i64 count,
    u32[::1] target,
    u32[::1] new,
    u32[::1] origin,
):
    """Insert the candidates of rows [row, rows), giving new states ids from `base + count` on.

    All shards must be in memory. `target` receives each candidate's state id; `new` and `origin`
    receive each new state's candidate and parent row. `vacancies` is each shard's free capacity.
    Returns the row at which a shard filled up (or `rows`) and the updated `count`.
    """
    cdef i64 width = fingerprints.shape[1]
    cdef i64 r, ahead, j, shard, index
    cdef u64 x, y
    cdef bint is_present
    with nogil:
        for r in range(row, rows):
            ahead = r + PREFETCH_ROWS
            if ahead < rows:
                for j in range(start[ahead], start[ahead] + size[ahead]):
                    prefetch_bucket(shards, fingerprints[j, 0])
            for j in range(start[r], start[r] + size[r]):
                shard = fingerprints[j, 0] >> SHARD_SHIFT
                x, y = stored_key(&fingerprints[j, 0], width)
                index, is_present = seek_key(shards, shard, x, y, width)
                if is_present:
                    target[j] = load_u32(shards.ids[shard], index)
                    continue
                if vacancies[shard] == 0:
                    with gil:
                        return r, count
                vacancies[shard] -= 1
                store_key(shards, shard, index, x, y, width)
                store_u32(shards.ids[shard], index, base + count)
                target[j] = base + count
                new[count] = j
                origin[count] = r
                count += 1
    return rows, count


cdef inline (i64, bint) seek_or_insert(
    ShardAddresses shards, i64 shard, u64 x, u64 y, i64 width
) noexcept nogil:
    """Find or insert a fingerprint with compare-and-swap; return (index, was already present).

    The entry's state id may not have been written yet.
    """
    cdef u64 keys = shards.keys[shard]
    cdef u64 high_keys = shards.high_keys[shard]
    cdef i64 capacity = shards.capacity[shard]
    cdef i64 bucket = home_bucket(x, capacity)
    cdef i64 index
    cdef u64 vacant, hits, z
    while True:
        # Read the free entries first. If the swap below succeeds, the entry was free all along, so
        # this thread has seen every key inserted before it.
        vacant = match_bucket(keys + 64 * bucket, 0)
        order_loads()
        hits = match_bucket(keys + 64 * bucket, x)
        while hits:
            index = 8 * bucket + trailing_zeros(hits)
            if width == 1:
                return index, True
            z = atomic_load_u64(high_keys, index)
            while z == 0:  # another thread is about to write it
                z = atomic_load_u64(high_keys, index)
            if z == y:
                return index, True
            hits &= hits - 1
        if vacant:
            index = 8 * bucket + trailing_zeros(vacant)
            if swap_u64(keys, index, 0, x):
                if width > 1:
                    atomic_store_u64(high_keys, index, y)
                return index, False
        else:
            bucket += 1
            if bucket == capacity >> 3:
                bucket = 0


def insert_concurrently(
    ShardAddresses shards,
    const u8[::1] selected,
    i64[::1] vacancies,
    const u64[:, ::1] fingerprints,
    const u32[::1] start,
    const u16[::1] size,
    const i64[::1] first_rank,
    i64 row,
    i64 rows,
    i64 base,
    u32[::1] target,
    u32[::1] position,
):
    """Insert the candidates of rows [row, rows) that belong to the `selected` resident shards.

    Other threads insert other rows meanwhile. `target` receives each candidate's state id. A new
    state gets the provisional id `base` + the candidate's rank in row order; first_rank[r] is that
    of row r's first candidate. Its table entry, recorded in `position`, keeps the least such id.
    `vacancies` is this thread's quota per shard.

    Returns the row at which to resume after growing a shard, or `rows`.
    """
    cdef i64 width = fingerprints.shape[1]
    cdef i64 r, ahead, j, rank, shard, index, state_id
    cdef u64 x, y
    cdef bint is_present
    with nogil:
        for r in range(row, rows):
            ahead = r + PREFETCH_ROWS
            if ahead < rows:
                for j in range(start[ahead], start[ahead] + size[ahead]):
                    if selected[fingerprints[j, 0] >> SHARD_SHIFT]:
                        prefetch_bucket(shards, fingerprints[j, 0])
            rank = base + first_rank[r] - start[r]
            for j in range(start[r], start[r] + size[r]):
                shard = fingerprints[j, 0] >> SHARD_SHIFT
                if not selected[shard]:
                    continue
                if vacancies[shard] == 0:
                    with gil:
                        return r
                x, y = stored_key(&fingerprints[j, 0], width)
                index, is_present = seek_or_insert(shards, shard, x, y, width)
                state_id = atomic_load_u32(shards.ids[shard], index)
                if is_present and state_id < base:
                    target[j] = state_id
                    continue
                vacancies[shard] -= not is_present
                target[j] = rank + j
                position[j] = index
                if state_id > rank + j:
                    atomic_min_u32(shards.ids[shard], index, rank + j)
    return rows


def refresh_positions(
    ShardAddresses shards,
    const u8[::1] rehashed,
    const u64[:, ::1] fingerprints,
    const u32[::1] start,
    const u16[::1] size,
    i64 row,
    i64 rows,
    i64 base,
    const u32[::1] target,
    u32[::1] position,
):
    """Recompute the table positions of new states whose shard has grown since their insertion."""
    cdef i64 width = fingerprints.shape[1]
    cdef i64 r, j, shard
    cdef u64 x, y
    with nogil:
        for r in range(row, rows):
            for j in range(start[r], start[r] + size[r]):
                shard = fingerprints[j, 0] >> SHARD_SHIFT
                if rehashed[shard] and target[j] >= base:
                    x, y = stored_key(&fingerprints[j, 0], width)
                    position[j] = seek_key(shards, shard, x, y, width)[0]


def resolve_duplicates(
    ShardAddresses shards,
    const u8[::1] selected,
    const u64[:, ::1] fingerprints,
    const u32[::1] start,
    const u16[::1] size,
    const i64[::1] first_rank,
    i64 lo,
    i64 hi,
    i64 base,
    u32[::1] target,
    const u32[::1] position,
):
    """Give all candidates of one new state the same, least provisional id.

    Covers the `selected` shards. Returns how many states the rows [lo, hi) discover first.
    """
    cdef i64 count = 0
    cdef i64 r, rank, j, shard
    with nogil:
        for r in range(lo, hi):
            rank = base + first_rank[r] - start[r]
            for j in range(start[r], start[r] + size[r]):
                if target[j] >= base:
                    shard = fingerprints[j, 0] >> SHARD_SHIFT
                    if selected[shard]:
                        target[j] = load_u32(shards.ids[shard], position[j])
                        count += target[j] == rank + j
    return count


def assign_ids(
    ShardAddresses shards,
    const u64[:, ::1] fingerprints,
    const u32[::1] target,
    const u32[::1] position,
    const u32[::1] start,
    const u16[::1] size,
    const i64[::1] first_rank,
    i64 lo,
    i64 hi,
    i64 base,
    i64 count,
    u32[::1] final_ids,
    u32[::1] new,
    u32[::1] origin,
):
    """Assign ids from `base + count` on to the states that the rows [lo, hi) discover first.

    The ids are written to `final_ids`, by candidate rank, and to the resident shards.
    """
    cdef i64 r, rank, j, shard
    with nogil:
        for r in range(lo, hi):
            rank = first_rank[r] - start[r]
            for j in range(start[r], start[r] + size[r]):
                if target[j] == base + rank + j:
                    final_ids[rank + j] = base + count
                    new[count] = j
                    origin[count] = r
                    shard = fingerprints[j, 0] >> SHARD_SHIFT
                    if shards.capacity[shard] > 0:
                        store_u32(shards.ids[shard], position[j], base + count)
                    count += 1


def rehash_shard(ShardAddresses before, ShardAddresses after, i64 shard, i64 width, u8[::1] filled):
    """Copy a shard into a larger, empty table. `filled` has a zeroed counter per bucket."""
    cdef i64 capacity = after.capacity[shard]
    cdef i64 i, bucket, index
    cdef u64 x
    with nogil:
        for i in range(before.capacity[shard]):
            x = load_u64(before.keys[shard], i)
            if x != 0:
                bucket = home_bucket(x, capacity)
                while filled[bucket] == 8:
                    bucket += 1
                    if bucket == capacity >> 3:
                        bucket = 0
                index = 8 * bucket + filled[bucket]
                filled[bucket] += 1
                store_u64(after.keys[shard], index, x)
                if width > 1:
                    store_u64(after.high_keys[shard], index, load_u64(before.high_keys[shard], i))
                store_u32(after.ids[shard], index, load_u32(before.ids[shard], i))


def write_edges(
    const u8[::1] is_recorded,
    const u32[::1] target,
    const u16[::1] step,
    const i32[::1] patch,
    const u32[::1] start,
    const u16[::1] size,
    i64 lo,
    i64 hi,
    i64 base,
    const u32[::1] final_ids,
    u16[::1] degree,
    u32[::1] target_out,
    u16[::1] patch_out,
):
    """Write the edges of the recorded steps from the rows [lo, hi), and return their number.

    `final_ids` translates provisional state ids; it is empty if there are none.
    """
    cdef i64 index = 0
    cdef i64 r, before, j, state_id
    cdef bint is_provisional = final_ids.shape[0] > 0
    with nogil:
        for r in range(lo, hi):
            before = index
            for j in range(start[r], start[r] + size[r]):
                if is_recorded[step[j]]:
                    state_id = target[j]
                    target_out[index] = (
                        final_ids[state_id - base]
                        if is_provisional and state_id >= base
                        else state_id
                    )
                    patch_out[index] = min(patch[j], <i32>UNKNOWN_PATCH)
                    index += 1
            degree[r] = index - before
    return index
