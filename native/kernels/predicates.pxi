# Check safety properties on new states by table lookup; see `compiled/tables/check_tables.py`.


@cython.final
cdef class SafetyPass:
    """The inputs and results of one thread's pass over some new states."""

    cdef i64 limit  # the states from this one on are not checked
    cdef i64 budget_check  # "fails" where the environment's budget is spent
    # The first `unconditional` of these apply to every quiescent state, and the rest only if the
    # budget is spent.
    cdef const i32[::1] quiescent_checks
    cdef i64 unconditional
    cdef const u8[::1] active  # [property] whether it is still checked
    cdef i64[:, ::1] violations  # [property, 2] its first violating state and check, or -1
    cdef MissLog log
    # [index in `check_slots`] the last key and result of that lookup
    cdef i64[::1] last_key
    cdef i64[::1] last_result
    cdef u32[::1] retry  # the states for which a lookup missed
    cdef readonly i64 unfinished  # their number

    def __init__(
        self,
        *,
        limit,
        budget_check,
        quiescent_checks,
        unconditional,
        active,
        violations,
        MissLog log not None,
        last_key,
        last_result,
        retry,
    ):
        self.limit = limit
        self.budget_check = budget_check
        self.quiescent_checks = quiescent_checks
        self.unconditional = unconditional
        self.active = active
        self.violations = violations
        self.log = log
        self.last_key = last_key
        self.last_result = last_result
        self.retry = retry

    @property
    def miss_count(self):
        """The number of misses in the log."""
        return self.log.count

    cdef inline bint would_be_first(self, i64 prop, i64 state, i64 check) noexcept nogil:
        """Return whether a failure of this check would be the property's first violation."""
        cdef i64 earliest = self.violations[prop, 0]
        return self.active[prop] and (
            earliest < 0
            or state < earliest
            or (state == earliest and check < self.violations[prop, 1])
        )

    cdef void record_miss(self, i64 state, i64 check, i64 key) noexcept nogil:
        """Ask for a missing result, and list the state once for the next pass."""
        self.log.record(state, check, key)
        if self.unfinished == 0 or self.retry[self.unfinished - 1] != state:
            self.retry[self.unfinished] = state
            self.unfinished += 1


cdef inline bint is_known_to_hold(TableArrays tables, i64 node, i64 value) noexcept nogil:
    """Return whether the bit mask of a check's last trie node says that it holds for `value`."""
    cdef u64 bit = tables.index_in_slot[value]
    return bit < HOLDS_BITS and tables.holds[node] >> bit & 1


cdef bint run_check(
    TableArrays tables, SafetyPass safety, const ValueId *row, i64 state, i64 check, const i32 *path
) noexcept nogil:
    """Look up a check or bundle, record its violations, and return whether it is known to fail.

    `path` has the trie node to start from, and the range of `check_slots` that is left to look up.
    """
    cdef i64 prop = tables.checks[check, 3]
    cdef i64 node = path[0]
    cdef i64 key = 0
    cdef i64 m, value, member
    if prop >= 0 and not safety.would_be_first(prop, state, check):
        return False
    for m in range(path[1], path[2]):
        value = row[tables.check_slots[m]]
        if m + 1 == path[2] and is_known_to_hold(tables, node, value):
            return False
        key = trie_key(node, value)
        node = probe_trie_cached(tables, key, &safety.last_key[m], &safety.last_result[m])
        if node < 0:
            break
    if node == MISS:
        safety.record_miss(state, check, key)
    if node != 1:
        return False
    if prop >= 0:
        safety.violations[prop, 0] = state
        safety.violations[prop, 1] = check
    # A bundle has no property of its own. Its members tell which ones are violated.
    for m in range(tables.checks[check, 4], tables.checks[check, 5]):
        member = tables.members[m]
        run_check(tables, safety, row, state, member, &tables.checks[member, 0])
    return True


cdef inline void check_state(
    TableArrays tables,
    SafetyPass safety,
    const ValueId *row,
    i64 state,
    i64 patch,
    bint may_violate,
    bint is_quiescent,
) noexcept nogil:
    """Run the checks that `patch` triggers, and then those for a quiescent state."""
    cdef const i32 *bounds = &tables.patches[patch, <int>CHECKS]
    cdef const i32 *triggered
    cdef i64 k, check
    # The single-slot checks come last, and matter only if a new value may violate one.
    for k in range(bounds[0], bounds[2] if may_violate else bounds[1]):
        triggered = &tables.triggered_checks[k, 0]
        # The usual case: one slot is left to look up, and the check holds for its value.
        if triggered[4] >= 0 and is_known_to_hold(tables, triggered[1], row[triggered[4]]):
            continue
        run_check(tables, safety, row, state, triggered[0], &triggered[1])
    if not is_quiescent:
        return
    for k in range(safety.quiescent_checks.shape[0]):
        if k == safety.unconditional:
            check = safety.budget_check
            if not run_check(tables, safety, row, state, check, &tables.checks[check, 0]):
                break
        check = safety.quiescent_checks[k]
        run_check(tables, safety, row, state, check, &tables.checks[check, 0])


def check_states(
    TableArrays tables not None,
    const ValueId[:, ::1] rows,
    const u16[::1] busy,
    const u8[::1] may_violate,
    const u32[::1] new,
    const i32[::1] patch_in,
    const u32[::1] todo,
    SafetyPass safety not None,
):
    """Check the new states `todo` again, for which an earlier pass missed a lookup."""
    cdef i64 index, i
    with nogil:
        for index in range(todo.shape[0]):
            i = todo[index]
            check_state(
                tables, safety, &rows[i, 0], i, patch_in[new[i]], may_violate[i], busy[i] == 0
            )
