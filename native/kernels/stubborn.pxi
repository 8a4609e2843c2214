# Select a stubborn set of a row's enabled steps; see `compiled/tables/stubborn.py`.


@cython.final
cdef class StubbornArrays:
    """The dependency relations for stubborn sets. Sets of steps are bit masks."""

    cdef public const u64[:, :, ::1] conflicts  # [variant, step, word] its conflicting steps
    # [variant, step, reason, word] the steps that may enable it, given why it is disabled
    cdef public const u64[:, :, :, ::1] enablers
    cdef const u64[:, ::1] drainers  # [slot, word] the steps that may leave the slot idle
    cdef const i32[::1] serves  # [step] the slot that the step serves, or -1
    cdef const u8[::1] is_protocol  # [step]
    cdef i64 narrowing_slot  # the slot whose value selects the variant, or -1
    # [word] the steps that may change that slot; variant 0 applies while any of them can still fire
    cdef const u64[::1] changers
    cdef public const i32[::1] variant_by_value  # [value] the variant, or -1 where it is not known

    def __init__(
        self,
        *,
        conflicts,
        enablers,
        drainers,
        serves,
        is_protocol,
        narrowing_slot,
        changers,
        variant_by_value,
    ):
        self.conflicts = conflicts
        self.enablers = enablers
        self.drainers = drainers
        self.serves = serves
        self.is_protocol = is_protocol
        self.narrowing_slot = narrowing_slot
        self.changers = changers
        self.variant_by_value = variant_by_value


cdef inline i64 disabled_reason(
    TableArrays tables, StepScratch scratch, const ValueId *row, i64 busy, i64 step
) noexcept nogil:
    """Return why a step is disabled in `row`, computing the reason if `expand_rows` skipped it."""
    cdef i64 outcome
    if not has_bit(&scratch.blocked[0], step):
        return scratch.reasons[step]
    if lacks_message(tables, row, step):
        return CHANNEL_EMPTY
    if awaits_quiescence(tables, row, busy, step):
        return NO_ENABLERS
    if tables.guard[step] >= 0:
        outcome = probe_trie(tables, trie_key(tables.guard_node[step], row[tables.guard[step]]))
        if outcome == PERMANENTLY_DISABLED:
            return NO_ENABLERS
        if outcome == DISABLED:
            return GUARD_FALSE
    if tables.selector[step] >= 0:
        outcome = probe_trie(
            tables, trie_key(tables.selector_node[step], row[tables.selector[step]])
        )
        if outcome == PERMANENTLY_DISABLED:
            return NO_ENABLERS
        if outcome == DISABLED:
            return NO_FOOTPRINT
    return OTHER_REASON


cdef i64 select_variant(
    TableArrays tables, StubbornArrays stubborn, StepScratch scratch, const ValueId *row, i64 busy
) noexcept nogil:
    """Return the variant of the dependency relations that applies in `row`.

    This is the general variant, 0, while the narrowing slot may still change, and -1 if the variant
    for the slot's value has not been computed yet.
    """
    cdef i64 w, step
    cdef u64 remaining
    if stubborn.narrowing_slot < 0:
        return 0
    for w in range(scratch.enabled.shape[0]):
        remaining = stubborn.changers[w]
        if remaining & scratch.enabled[w]:
            return 0
        while remaining:
            step = 64 * w + trailing_zeros(remaining)
            if tables.needs_quiescence[step]:
                return 0
            if disabled_reason(tables, scratch, row, busy, step) != NO_ENABLERS:
                return 0
            remaining &= remaining - 1
    cdef i64 value = row[stubborn.narrowing_slot]
    return stubborn.variant_by_value[value] if value < stubborn.variant_by_value.shape[0] else -1


cdef inline i64 next_member(StepScratch scratch) noexcept nogil:
    """Return an unprocessed step of the closure, preferring enabled steps, or -1."""
    cdef i64 disabled = -1
    cdef i64 w
    cdef u64 pending, ready
    for w in range(scratch.closure.shape[0]):
        pending = scratch.closure[w] & ~scratch.done[w]
        ready = pending & scratch.enabled[w]
        if ready:
            return 64 * w + trailing_zeros(ready)
        if pending and disabled < 0:
            disabled = 64 * w + trailing_zeros(pending)
    return disabled


cdef inline bint prunes_more_than(StepScratch scratch, i64 count) noexcept nogil:
    """Return whether more than `count` enabled steps lie outside the closure."""
    cdef i64 w
    cdef u64 pruned
    for w in range(scratch.enabled.shape[0]):
        pruned = scratch.enabled[w] & ~scratch.closure[w]
        while pruned:
            if count == 0:
                return True
            count -= 1
            pruned &= pruned - 1
    return False


cdef i64 find_stubborn_set(
    TableArrays tables,
    StubbornArrays stubborn,
    StepScratch scratch,
    const ValueId *row,
    i64 busy,
    i64 variant,
    const u16 *steps,
    const i32 *patches,
    i64 count,
) noexcept nogil:
    """Return the number of enabled steps in the smallest stubborn set found.

    The row has `count` candidates, with these `steps` and `patches`. If the result is less than
    `count`, the set is in `scratch.best`. One closure is tried for each enabled protocol step that
    serves a busy slot, seeded with the steps that may drain that slot.
    """
    cdef i64 words = scratch.closure.shape[0]
    cdef u64 *closure = &scratch.closure[0]
    cdef i64 fewest = count
    cdef const u64 *required
    cdef i64 c, k, w, step, slot, member, reason, size
    for c in range(count):
        step = steps[c]
        slot = tables.patches[patches[c], <int>TAKES]
        if slot < 0:
            slot = stubborn.serves[step]
        if not stubborn.is_protocol[step] or slot < 0 or not tables.busy[row[slot]]:
            continue
        for w in range(words):
            closure[w] = stubborn.drainers[slot, w]
            scratch.done[w] = 0
        set_bit(closure, step)
        member = next_member(scratch)
        while member >= 0 and prunes_more_than(scratch, count - fewest):
            set_bit(&scratch.done[0], member)
            if has_bit(&scratch.enabled[0], member):
                required = &stubborn.conflicts[variant, member, 0]
            else:
                reason = disabled_reason(tables, scratch, row, busy, member)
                required = &stubborn.enablers[variant, member, reason, 0]
            for w in range(words):
                closure[w] |= required[w]
            member = next_member(scratch)
        if member >= 0:  # abandoned: no smaller than the best set
            continue
        size = 0
        for k in range(count):
            size += has_bit(closure, steps[k])
        if size < fewest:
            fewest = size
            for w in range(words):
                scratch.best[w] = closure[w]
            if size == 1:
                break
    return fewest
