# Find a step's patch in a row, and the fingerprint of its successor, by table lookup.

cpdef enum:
    # Why a step is disabled. The reason selects its necessary enabling set.
    CHANNEL_EMPTY = 0
    NO_FOOTPRINT = 1
    GUARD_FALSE = 2
    OTHER_REASON = 3
    NO_ENABLERS = 4
    REASON_COUNT = 5

    # The last lookup is cached for a step's guard, selector, message and eight read slots.
    CACHED_KEYS_PER_STEP = 11


@cython.final
cdef class StepScratch:
    """Per-thread working memory of `expand_rows`."""

    cdef i64[::1] reasons  # [step] why it is disabled
    cdef u64[::1] enabled  # [word] the steps that are enabled
    cdef u64[::1] blocked  # [word] those that are known to be disabled
    cdef u64[::1] closure  # [word] the stubborn set being built
    cdef u64[::1] done  # [word] its processed members
    cdef u64[::1] best  # [word] the smallest stubborn set so far
    # [CACHED_KEYS_PER_STEP * step] the last key and result of each of a step's lookups
    cdef i64[::1] last_key
    cdef i64[::1] last_result

    def __init__(self, reasons, sets, last_key, last_result):
        """`sets` has five rows, each with a bit for every step."""
        self.reasons = reasons
        self.enabled, self.blocked, self.closure, self.done, self.best = sets
        self.last_key = last_key
        self.last_result = last_result


cdef inline bint lacks_message(TableArrays tables, const ValueId *row, i64 step) noexcept nogil:
    """Return whether the step always receives from one channel, and that is empty."""
    cdef i64 channel = tables.input_channel[step]
    return channel >= 0 and tables.head[row[channel]] < 0


cdef inline bint awaits_quiescence(
    TableArrays tables, const ValueId *row, i64 busy, i64 step
) noexcept nogil:
    """Return whether the step must wait for one of the row's `busy` non-idle slots."""
    cdef i64 condition = tables.needs_quiescence[step]
    if condition == 0:
        return False
    return busy > (0 if condition == 1 else tables.busy[row[condition - 2]])


cdef inline i64 find_patch(
    TableArrays tables, StepScratch scratch, const ValueId *row, i64 busy, i64 step, i64 *key
) noexcept nogil:
    """Return the id of a step's patch in `row`, or a special lookup result.

    After MISS, key[0] is the missing key. After DISABLED, `scratch.reasons` says why.
    """
    cdef i64 *reason = &scratch.reasons[step]
    cdef i64 *keys = &scratch.last_key[CACHED_KEYS_PER_STEP * step]
    cdef i64 *results = &scratch.last_result[CACHED_KEYS_PER_STEP * step]
    cdef i64 node, message, observed, k, cached
    if lacks_message(tables, row, step):
        reason[0] = CHANNEL_EMPTY
        return DISABLED
    if awaits_quiescence(tables, row, busy, step):
        reason[0] = NO_ENABLERS
        return DISABLED

    if tables.guard[step] >= 0:
        key[0] = trie_key(tables.guard_node[step], row[tables.guard[step]])
        node = probe_trie_cached(tables, key[0], &keys[0], &results[0])
        if node < 0:
            reason[0] = GUARD_FALSE
            return node

    cdef i64 step_case = tables.selector_node[step]
    if tables.selector[step] >= 0:
        key[0] = trie_key(step_case, row[tables.selector[step]])
        step_case = probe_trie_cached(tables, key[0], &keys[1], &results[1])
    elif step_case < 0:
        step_case = DISABLED
    if step_case < 0:
        reason[0] = NO_FOOTPRINT
        return step_case

    # The case's trie takes the message, if any, and then the value of each slot that it reads.
    node = tables.start[step_case]
    if tables.takes[step_case] >= 0:
        message = tables.head[row[tables.takes[step_case]]]
        if message < 0:
            reason[0] = CHANNEL_EMPTY
            return DISABLED
        key[0] = trie_key(node, message)
        node = probe_trie_cached(tables, key[0], &keys[2], &results[2])
    for k in range(tables.read_range[step_case, 0], tables.read_range[step_case, 1]):
        if node < 0:
            break
        observed = row[tables.read_slots[k, 0]]
        if tables.read_slots[k, 1] != 0xFFFFFFFFU:  # WHOLE_VALUE
            if tables.read_slots[k, 1] == 0xFFFFFFFEU:  # QUIESCENCE
                observed = busy > 0
            else:
                observed = observed != tables.read_slots[k, 1]
        key[0] = trie_key(node, observed)
        cached = 3 + (k & 7)
        node = probe_trie_cached(tables, key[0], &keys[cached], &results[cached])
    reason[0] = OTHER_REASON
    return node


cdef inline i64 update_fingerprint(
    TableArrays tables, const ValueId *row, i64 patch, bint is_wide, u64 *words, i64 *key
) noexcept nogil:
    """Turn the fingerprint `words` of `row` into that of its successor by `patch`.

    A fingerprint is the XOR of the keys of all values, so only the changed slots matter. Returns
    `patch`, or the special result of an append. After MISS, key[0] is the missing key.
    """
    cdef const i32 *columns = &tables.patches[patch, 0]
    cdef i64 taken = columns[<int>TAKES]
    cdef i64 k, slot, old, new
    toggle_key(words, &tables.delta[patch, 0], is_wide)
    if taken >= 0:
        toggle_key(words, &tables.pop_delta[row[taken], 0], is_wide)
    for k in range(columns[<int>APPENDS], columns[APPENDS + 1]):
        slot = tables.append[k, 0]
        old = row[slot]
        if slot == taken:
            old = tables.tail[old]
        key[0] = trie_key(tables.append[k, 1], old)
        new = probe_trie(tables, key[0])
        if new < 0:
            return MISS if new == MISS else FAILED
        toggle_key(words, &tables.key[old, 0], is_wide)
        toggle_key(words, &tables.key[new, 0], is_wide)
    return patch


cdef inline void toggle_key(u64 *words, const u64 *key, bint is_wide) noexcept nogil:
    words[0] ^= key[0]
    if is_wide:
        words[1] ^= key[1]
