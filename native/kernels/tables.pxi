# The memo tables, through which alone the kernels see the model.

cpdef enum:
    # Special lookup results. All others are ids, which are non-negative.
    MISS = -1
    DISABLED = -2
    FAILED = -3
    PERMANENTLY_DISABLED = -4  # disabled, here and in every later state

    # Columns of `patches`. A range takes two columns (start, end); CHECKS is two adjacent ranges.
    TAKES = 0
    CHANGES = 1
    APPENDS = 3
    CHECKS = 5

    # Step flags. A step with NEEDS_EFFECT counts as enabled only if it changes the state.
    IS_NODE_STEP = 1
    IS_FAIR = 2
    NEEDS_EFFECT = 4

    HOLDS_BITS = 64

WHOLE_VALUE = 0xFFFFFFFF  # see `read_slots`
QUIESCENCE = 0xFFFFFFFE


@cython.final
cdef class TableArrays:
    """The memo tables as arrays. Brackets in the comments give the index of each axis."""

    cdef const u64[:, ::1] key  # [value, word] what the value contributes to a fingerprint
    cdef const u8[::1] busy  # [value] not idle
    cdef const i32[::1] head  # [value] the id of a channel's first message, or -1 if it is empty
    cdef const i32[::1] tail  # [value] the channel without its first message
    # [value, word] the fingerprint change from removing that message
    cdef const u64[:, ::1] pop_delta
    cdef const u8[::1] may_violate  # [value] whether it may violate a single-slot invariant
    cdef const i32[::1] index_in_slot  # [value] its index among the values of its slot
    # [value, word] the steps known to be disabled in every state that contains this value
    cdef const u64[:, ::1] disabled_steps
    # [n, 2] sorted: a word, and a slot whose value may disable one of its steps
    cdef const u32[:, ::1] gate_slots
    # [node] for the last slot of a check: a bit for each of the slot's first HOLDS_BITS values, set
    # if the check is known to hold
    cdef const u64[::1] holds
    # [position, 2] the key (node << 32 | value, or 0 if free) and its result
    cdef const i64[:, ::1] lookup
    cdef u64 shift  # 64 - log2(len(lookup))
    cdef const i32[::1] selector  # [step] the slot that selects the footprint, or -1
    cdef const i32[::1] selector_node  # [step] the selector's trie node, or the step's only case
    cdef const i32[::1] guard  # [step] the slot that the step's budget guard reads, or -1
    cdef const i32[::1] guard_node  # [step] the guard's trie node
    cdef const i32[::1] input_channel  # [step] the channel that it always receives from, or -1
    # [step] 0: no condition; 1: all slots must be idle; n >= 2: all except slot n - 2
    cdef const u16[::1] needs_quiescence
    cdef const u8[::1] is_protocol  # [step]
    cdef const u8[::1] flags  # [step] IS_NODE_STEP, IS_FAIR and NEEDS_EFFECT
    cdef const i32[::1] takes  # [case] the channel that it receives from, or -1
    cdef const i32[::1] start  # [case] the root of its trie
    cdef const i32[:, ::1] read_range  # [case, 2] a range of `read_slots`
    # [n, 2] a slot, and the id of its empty value if only emptiness matters, else WHOLE_VALUE.
    # With QUIESCENCE, the row stands for whether any slot is busy.
    cdef const u32[:, ::1] read_slots
    # [patch, 8] the input channel, then ranges of `change`, `append` and `triggered_checks`
    # (first the multi-slot checks, then the single-slot ones)
    cdef const i32[:, ::1] patches
    cdef const u64[:, ::1] delta  # [patch, word] the fingerprint change caused by its writes
    cdef const u32[:, ::1] change  # [n, 2] slot, value
    cdef const u32[:, ::1] append  # [n, 2] slot, trie node that maps its old value to the new one
    # [n, 5] check id, trie node to continue from, range of `check_slots`, and the only remaining
    # slot or -1
    cdef const i32[:, ::1] triggered_checks
    # [check, 6] trie root, range of `check_slots`, property or -1, range of `members`
    cdef const i32[:, ::1] checks
    cdef const u32[::1] check_slots  # the slots that the checks read
    cdef const i32[::1] members  # the checks in each bundle

    def __init__(
        self,
        *,
        key,
        busy,
        head,
        tail,
        pop_delta,
        may_violate,
        index_in_slot,
        disabled_steps,
        gate_slots,
        holds,
        lookup,
        shift,
        selector,
        selector_node,
        guard,
        guard_node,
        input_channel,
        needs_quiescence,
        is_protocol,
        flags,
        takes,
        start,
        read_range,
        read_slots,
        patches,
        delta,
        change,
        append,
        triggered_checks,
        checks,
        check_slots,
        members,
    ):
        self.key = key
        self.busy = busy
        self.head = head
        self.tail = tail
        self.pop_delta = pop_delta
        self.may_violate = may_violate
        self.index_in_slot = index_in_slot
        self.disabled_steps = disabled_steps
        self.gate_slots = gate_slots
        self.holds = holds
        self.lookup = lookup
        self.shift = shift
        self.selector = selector
        self.selector_node = selector_node
        self.guard = guard
        self.guard_node = guard_node
        self.input_channel = input_channel
        self.needs_quiescence = needs_quiescence
        self.is_protocol = is_protocol
        self.flags = flags
        self.takes = takes
        self.start = start
        self.read_range = read_range
        self.read_slots = read_slots
        self.patches = patches
        self.delta = delta
        self.change = change
        self.append = append
        self.triggered_checks = triggered_checks
        self.checks = checks
        self.check_slots = check_slots
        self.members = members


cdef inline i64 trie_key(i64 node, i64 value) noexcept nogil:
    return node << 32 | value


cdef inline i64 probe_trie(TableArrays tables, i64 key) noexcept nogil:
    """Return the entry for a `trie_key` by linear probing, or MISS."""
    cdef const i64 *entries = &tables.lookup[0, 0]
    cdef i64 position = spread_bits(key) >> tables.shift
    while entries[2 * position] != key:
        if entries[2 * position] == 0:
            return MISS
        position = (position + 1) & (tables.lookup.shape[0] - 1)
    return entries[2 * position + 1]


cdef inline i64 probe_trie_cached(
    TableArrays tables, i64 key, i64 *last_key, i64 *last_result
) noexcept nogil:
    """Like `probe_trie`, but remember the last lookup, which adjacent rows often repeat."""
    if key != last_key[0]:
        last_key[0] = key
        last_result[0] = probe_trie(tables, key)
    return last_result[0]


def store_entries(const i64[:, ::1] entries, i64[:, ::1] lookup, u64 shift):
    """Insert (key, result) pairs into a hash table with enough capacity, skipping zero keys."""
    cdef i64 mask = lookup.shape[0] - 1
    cdef i64 i, key, position
    with nogil:
        for i in range(entries.shape[0]):
            key = entries[i, 0]
            if key != 0:
                position = spread_bits(key) >> shift
                while lookup[position, 0] != 0 and lookup[position, 0] != key:
                    position = (position + 1) & mask
                lookup[position, 0] = key
                lookup[position, 1] = entries[i, 1]


@cython.final
cdef class MissLog:
    """The lookups that one kernel call found missing, for Python to evaluate."""

    cdef i64[:, ::1] misses  # [n, 3] the row, the step or check, and the key
    cdef i64[::1] seen  # a hash set of those keys; it has more entries than `misses`
    cdef i64 count

    def __init__(self, misses, seen):
        self.misses = misses
        self.seen = seen

    cdef inline bint is_full(self) noexcept nogil:
        return self.count >= self.misses.shape[0]

    cdef void record(self, i64 row, i64 step, i64 key) noexcept nogil:
        """Record a miss, unless the log is full or has its key already."""
        if self.is_full():
            return
        cdef i64 mask = self.seen.shape[0] - 1
        cdef i64 position = (spread_bits(key) >> 40) & mask
        while self.seen[position] != 0:
            if self.seen[position] == key:
                return
            position = (position + 1) & mask
        self.seen[position] = key
        self.misses[self.count, 0] = row
        self.misses[self.count, 1] = step
        self.misses[self.count, 2] = key
        self.count += 1
