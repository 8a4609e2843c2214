# The kernel that computes the successors of a batch of states.
#
# Each call works on a range of rows and writes to its own part of the output, so ranges can run in
# parallel. A *candidate* is an enabled step of a row together with its successor's fingerprint.


cdef inline void mark_blocked_steps(
    TableArrays tables, StepScratch scratch, const ValueId *row
) noexcept nogil:
    """Find the steps that a single value of `row` disables, which then need no lookup."""
    cdef i64 gate = 0
    cdef i64 w
    cdef u64 ruled_out
    for w in range(scratch.blocked.shape[0]):
        ruled_out = 0
        while gate < tables.gate_slots.shape[0] and tables.gate_slots[gate, 0] == w:
            ruled_out |= tables.disabled_steps[row[tables.gate_slots[gate, 1]], w]
            gate += 1
        scratch.blocked[w] = ruled_out


cdef inline i64 next_unblocked_step(StepScratch scratch, i64 step) noexcept nogil:
    """Return the first step from `step` on that is not blocked. It may lie beyond the last step."""
    cdef u64 clear
    while step >> 6 < scratch.blocked.shape[0]:
        clear = ~scratch.blocked[step >> 6] >> (step & 63)
        if clear:
            return step + trailing_zeros(clear)
        step = (step | 63) + 1
    return step


def expand_rows(
    TableArrays tables not None,
    StubbornArrays stubborn,
    u8[::1] full,
    const ValueId[:, ::1] rows,
    const u64[:, ::1] fingerprints,
    const u16[::1] busy,
    const u16[::1] only_step,
    const u32[::1] todo,
    i64 base,
    u64[:, ::1] fingerprints_out,
    u16[::1] step_out,
    i32[::1] patch_out,
    u32[::1] start,
    u16[::1] size,
    u8[::1] enabled_flags,
    i64[::1] fired,
    MissLog log not None,
    u32[::1] retry,
    StepScratch scratch not None,
):
    """Write a candidate for each enabled step of the rows `todo`, starting at index `base`.

    Row r gets size[r] candidates from start[r] on, and enabled_flags[r] is the union of their
    flags. A row is listed in `retry` if a lookup missed or the output was full.

    Unless `stubborn` is None, a row not marked in `full` keeps only a stubborn set of its steps,
    and is marked if none was dropped. If `only_step` is not empty, row r fires only_step[r] alone.

    Returns the end of the candidates, the number of rows to retry, the number of misses, and row *
    steps + step of the first step that raised (or -1).
    """
    cdef i64 steps = tables.selector.shape[0]
    cdef i64 width = fingerprints_out.shape[1]
    cdef bint is_wide = width > 1
    cdef bint is_reduced = stubborn is not None
    cdef i64 n = base
    cdef i64 unfinished = 0
    cdef i64 failed = -1
    cdef i64 key = 0
    cdef i64 index, r, first, step, end, patch, variant, kept, k, w
    cdef const ValueId *row
    cdef u64[2] successor
    cdef u8 flags
    cdef bint is_complete
    with nogil:
        for w in range(scratch.blocked.shape[0]):
            scratch.blocked[w] = 0
        for index in range(todo.shape[0]):
            r = todo[index]
            if n + steps > fingerprints_out.shape[0] or log.is_full():
                retry[unfinished] = r
                unfinished += 1
                continue
            row = &rows[r, 0]
            first = n
            flags = 0
            is_complete = True
            if only_step.shape[0] > 0:
                step = only_step[r]
                end = step + 1
            else:
                mark_blocked_steps(tables, scratch, row)
                step = next_unblocked_step(scratch, 0)
                end = steps

            while step < end:
                patch = find_patch(tables, scratch, row, busy[r], step, &key)
                if patch >= 0:
                    successor[0] = fingerprints[r, 0]
                    successor[1] = fingerprints[r, width - 1]
                    patch = update_fingerprint(tables, row, patch, is_wide, successor, &key)
                if patch >= 0:
                    fingerprints_out[n, 0] = successor[0]
                    if is_wide:
                        fingerprints_out[n, 1] = successor[1]
                    step_out[n] = step
                    patch_out[n] = patch
                    n += 1
                    if successor[0] != fingerprints[r, 0]:
                        flags |= tables.flags[step]
                    elif not tables.flags[step] & NEEDS_EFFECT:
                        flags |= tables.flags[step] & IS_FAIR  # a self-loop keeps a state quiescent
                elif patch == MISS:
                    is_complete = False
                    log.record(r, step, key)
                elif patch == PERMANENTLY_DISABLED:
                    scratch.reasons[step] = NO_ENABLERS
                elif patch == FAILED and (failed < 0 or r * steps + step < failed):
                    failed = r * steps + step
                step = next_unblocked_step(scratch, step + 1)
            enabled_flags[r] = flags

            if is_reduced and is_complete and (full[r] or busy[r] == 0 or n - first < 2):
                full[r] = 1
            elif is_reduced and is_complete:
                for w in range(scratch.enabled.shape[0]):
                    scratch.enabled[w] = 0
                for k in range(first, n):
                    set_bit(&scratch.enabled[0], step_out[k])
                variant = select_variant(tables, stubborn, scratch, row, busy[r])
                if variant < 0:
                    # Ask for the variant as a step past the last, under a key that no trie has.
                    is_complete = False
                    log.record(r, steps, <i64>1 << 62 | row[stubborn.narrowing_slot])
                else:
                    kept = find_stubborn_set(
                        tables,
                        stubborn,
                        scratch,
                        row,
                        busy[r],
                        variant,
                        &step_out[first],
                        &patch_out[first],
                        n - first,
                    )
                    full[r] = kept == n - first
                    if not full[r]:
                        end = n
                        n = first
                        for k in range(first, end):
                            if has_bit(&scratch.best[0], step_out[k]):
                                for w in range(width):
                                    fingerprints_out[n, w] = fingerprints_out[k, w]
                                step_out[n] = step_out[k]
                                patch_out[n] = patch_out[k]
                                n += 1

            if is_complete:
                start[r] = first
                size[r] = n - first
                for k in range(first, n):
                    fired[step_out[k]] += 1
            else:
                n = first
                retry[unfinished] = r
                unfinished += 1
    return n, unfinished, log.count, failed
