# The kernels that bring states into a normal form; see `engines/compiled/normal_search.py`.

cpdef enum:
    # The two marks that belong to a state, and to none of its values.
    LOADED = 1
    NOT_LOADED = 2
    # In place of a value id in `NormalArrays.rewritten`.
    NOT_REWRITTEN = -1
    REWRITE_WANTED = -2


@cython.final
cdef class NormalArrays:
    """A normal form as tables, and the working memory of one thread."""

    cdef const u64[:, ::1] marks  # [value, word]
    cdef const u32[::1] load  # [value]
    cdef const u8[::1] is_marked  # [value] whether it has a mark or a load
    cdef u32 limit
    cdef const u64[:, ::1] needs  # [rule, word]
    cdef const u64[:, ::1] unless  # [rule, word]
    cdef i32[:, ::1] rewritten  # [value, rule]
    cdef const u64[:, ::1] keys  # [value, renaming]
    cdef u64[::1] total  # [word]
    # The slots of the current state that matter to the rules. Most others are empty channels.
    cdef u32[::1] marked
    cdef u64[256] normal_totals  # by hash: those of one word to which no rule has applied

    def __init__(
        self, marks, load, is_marked, limit, needs, unless, rewritten, keys, total, marked
    ):
        self.marks = marks
        self.load = load
        self.is_marked = is_marked
        self.limit = limit
        self.needs = needs
        self.unless = unless
        self.rewritten = rewritten
        self.keys = keys
        self.total = total
        self.marked = marked


cdef inline bint share_a_mark(const u64 *first, const u64 *second, i64 words) noexcept nogil:
    cdef u64 shared = first[0] & second[0]
    cdef i64 word
    for word in range(1, words):
        shared |= first[word] & second[word]
    return shared != 0


cdef inline i64 list_marked(NormalArrays form, const u32 *row, i64 slots) noexcept nogil:
    """Fill `form.marked` for a state, and return how many slots it has."""
    cdef const u8 *is_marked = &form.is_marked[0]
    cdef u32 *marked = &form.marked[0]
    cdef i64 count = 0
    cdef i64 slot
    for slot in range(slots):
        marked[count] = slot
        count += is_marked[row[slot]]
    return count


cdef inline i64 list_slot(
    NormalArrays form, const u32 *parent, i64 slot, i64 known, i64 count
) noexcept nogil:
    """Add a slot to the `count` in `form.marked`, of which the first `known` are the parent's."""
    cdef i64 k
    if form.is_marked[parent[slot]]:
        return count
    for k in range(known, count):
        if form.marked[k] == slot:
            return count
    form.marked[count] = slot
    return count + 1


cdef inline i64 list_written(
    TableArrays tables, NormalArrays form, const u32 *parent, i64 patch, i64 known
) noexcept nogil:
    """Add the slots that a patch writes to the parent's marked ones, and count them all."""
    cdef const i32 *columns = &tables.patches[patch, 0]
    cdef i64 count = known
    cdef i64 k
    if columns[<int>TAKES] >= 0:
        count = list_slot(form, parent, columns[<int>TAKES], known, count)
    for k in range(columns[<int>CHANGES], columns[CHANGES + 1]):
        count = list_slot(form, parent, tables.change[k, 0], known, count)
    for k in range(columns[<int>APPENDS], columns[APPENDS + 1]):
        count = list_slot(form, parent, tables.append[k, 0], known, count)
    return count


cdef inline i64 first_rule(NormalArrays form, const u32 *row, i64 count) noexcept nogil:
    """Return the first rule that applies to a state, or -1 if that is in normal form."""
    cdef i64 words = form.marks.shape[1]
    cdef const u64 *marks = &form.marks[0, 0]
    cdef u64 *total = &form.total[0]
    cdef const u32 *loads = &form.load[0]
    cdef const u32 *marked = &form.marked[0]
    cdef u64 load = 0
    cdef u64 combined = 0
    cdef i64 k, word, rule
    for k in range(count):
        load += loads[row[marked[k]]]
        combined |= marks[row[marked[k]] * words]
    total[0] = combined | (LOADED if load >= form.limit else NOT_LOADED)
    cdef u64 *normal = &form.normal_totals[spread_bits(total[0]) >> 56]
    if words == 1 and normal[0] == total[0]:
        return -1
    for word in range(1, words):
        total[word] = 0
        for k in range(count):
            total[word] |= marks[row[marked[k]] * words + word]
    for rule in range(form.needs.shape[0]):
        if share_a_mark(total, &form.needs[rule, 0], words):
            if not share_a_mark(total, &form.unless[rule, 0], words):
                return rule
    normal[0] = total[0]
    return -1


cdef inline bint normalise(NormalArrays form, u32 *row, i64 count) noexcept nogil:
    """Apply the rules until none is left. On a miss, return False before its rule changes `row`."""
    cdef i64 words = form.marks.shape[1]
    cdef i64 rule = first_rule(form, row, count)
    cdef i64 k, slot
    cdef bint is_known
    while rule >= 0:
        is_known = True
        for k in range(count):
            slot = form.marked[k]
            if share_a_mark(&form.marks[row[slot], 0], &form.needs[rule, 0], words):
                if form.rewritten[row[slot], rule] < 0:
                    form.rewritten[row[slot], rule] = REWRITE_WANTED
                    is_known = False
        if not is_known:
            return False
        for k in range(count):
            slot = form.marked[k]
            if share_a_mark(&form.marks[row[slot], 0], &form.needs[rule, 0], words):
                row[slot] = form.rewritten[row[slot], rule]
        rule = first_rule(form, row, count)
    return True


cdef inline void set_slot(
    NormalArrays form, u32 *row, i64 slot, u32 value, u64 *sums
) noexcept nogil:
    """Change a slot, and with it the fingerprint of each renaming."""
    cdef const u64 *old
    cdef const u64 *new
    cdef i64 k
    if row[slot] != value:
        old = &form.keys[row[slot], 0]
        new = &form.keys[value, 0]
        for k in range(form.keys.shape[1]):
            sums[k] ^= old[k] ^ new[k]
        row[slot] = value


cdef inline void sum_keys(NormalArrays form, const u32 *row, i64 slots, u64 *sums) noexcept nogil:
    """Write the fingerprint of each renaming of a state."""
    cdef i64 slot, k
    for k in range(form.keys.shape[1]):
        sums[k] = 0
        for slot in range(slots):
            sums[k] ^= form.keys[row[slot], k]


cdef inline u64 orbit_fingerprint(const u64 *sums, i64 renamings) noexcept nogil:
    """Return the least fingerprint. It is mixed, since a minimum is not uniformly distributed."""
    cdef u64 least = sums[0]
    cdef i64 k
    if renamings == 1:
        return least
    for k in range(1, renamings):
        least = min(least, sums[k])
    least = spread_bits(least)
    return least ^ (least >> 32)


def normalise_rows(NormalArrays form not None, u32[:, ::1] rows, u32[::1] todo):
    """Normalise the rows `todo` in place. Move those with a miss to its front, and count them."""
    cdef i64 unfinished = 0
    cdef i64 i
    cdef u32 *row
    with nogil:
        for i in range(todo.shape[0]):
            row = &rows[todo[i], 0]
            if not normalise(form, row, list_marked(form, row, rows.shape[1])):
                todo[unfinished] = todo[i]
                unfinished += 1
    return unfinished


def fingerprint_rows(
    NormalArrays form not None, const u32[:, ::1] rows, u64[::1] sums, u64[::1] out
):
    """Write the fingerprint of each row, which is in normal form. `sums` is working memory."""
    cdef i64 r
    with nogil:
        for r in range(rows.shape[0]):
            sum_keys(form, &rows[r, 0], rows.shape[1], &sums[0])
            out[r] = orbit_fingerprint(&sums[0], sums.shape[0])


def fingerprint_successors(
    TableArrays tables not None,
    NormalArrays form not None,
    const u32[:, ::1] rows,
    const u32[::1] start,
    const u16[::1] size,
    const i32[::1] patch,
    u64[:, ::1] fingerprints,
    u32[::1] successor,
    u64[:, ::1] sums,
    u32[::1] todo,
):
    """Give the candidates of the rows `todo` the fingerprints of their normal forms.

    Misses are treated as in `normalise_rows`. `successor` and the two rows of `sums` are working
    memory.
    """
    cdef i64 slots = rows.shape[1]
    cdef i64 renamings = sums.shape[1]
    cdef u32 *row = &successor[0]
    cdef u64 *before = &sums[0, 0]
    cdef u64 *after = &sums[1, 0]
    cdef const u32 *parent
    cdef i64 unfinished = 0
    cdef i64 i, r, j, slot, k, known, count
    cdef bint is_finished
    cdef RowSummary unused = RowSummary(0, 0)
    with nogil:
        for i in range(todo.shape[0]):
            r = todo[i]
            parent = &rows[r, 0]
            if i == 0:
                memcpy(row, parent, slots * sizeof(u32))
                sum_keys(form, row, slots, before)
            for slot in range(slots):  # consecutive rows are relatives, and differ in few slots
                set_slot(form, row, slot, parent[slot], before)
            known = list_marked(form, parent, slots)
            is_finished = True
            for j in range(start[r], start[r] + size[r]):
                apply_patch(tables, row, patch[j], &unused)
                count = list_written(tables, form, parent, patch[j], known)
                is_finished &= normalise(form, row, count)
                memcpy(after, before, renamings * sizeof(u64))
                for k in range(count):  # to undo a change toggles the same keys as to make it
                    slot = form.marked[k]
                    set_slot(form, row, slot, parent[slot], after)
                fingerprints[j, 0] = orbit_fingerprint(after, renamings)
            if not is_finished:
                todo[unfinished] = r
                unfinished += 1
    return unfinished
