# The kernel that builds the state vectors of new states.

from libc.string cimport memcpy


cdef struct RowSummary:
    i64 busy  # the number of slots that are not idle
    u8 may_violate  # whether a new value may violate a single-slot invariant


cdef inline void write_slot(
    TableArrays tables, ValueId *row, i64 slot, i64 value, RowSummary *summary
) noexcept nogil:
    summary.busy += tables.busy[value] - tables.busy[row[slot]]
    summary.may_violate |= tables.may_violate[value]
    row[slot] = value


cdef inline void apply_patch(
    TableArrays tables, ValueId *row, i64 patch, RowSummary *summary
) noexcept nogil:
    """Change `row` to its successor. No lookup can miss, because expansion made the same ones."""
    cdef const i32 *columns = &tables.patches[patch, 0]
    cdef i64 slot = columns[<int>TAKES]
    cdef i64 k, appended
    if slot >= 0:
        write_slot(tables, row, slot, tables.tail[row[slot]], summary)
    for k in range(columns[<int>CHANGES], columns[CHANGES + 1]):
        write_slot(tables, row, tables.change[k, 0], tables.change[k, 1], summary)
    for k in range(columns[<int>APPENDS], columns[APPENDS + 1]):
        slot = tables.append[k, 0]
        appended = probe_trie(tables, trie_key(tables.append[k, 1], row[slot]))
        write_slot(tables, row, slot, appended, summary)


def materialise(
    TableArrays tables not None,
    const ValueId[:, ::1] rows,
    const u16[::1] busy,
    const u32[::1] new,
    const u32[::1] origin,
    i64 lo,
    i64 hi,
    const u64[:, ::1] fingerprints_in,
    const u16[::1] step_in,
    const i32[::1] patch_in,
    i64 first,
    ValueId[:, ::1] rows_out,
    u64[:, ::1] fingerprints_out,
    u16[::1] busy_out,
    u32[::1] parent_out,
    u16[::1] arrival_out,
    u8[::1] may_violate_out,
    SafetyPass safety=None,
):
    """Build the new states [lo, hi) by applying each candidate's patch to its parent's row.

    `first` is the state id of rows[0]. With `safety`, each state is checked at once, while its row
    is in the CPU cache. Returns the number of quiescent states written.
    """
    cdef i64 limit = 0 if safety is None else safety.limit
    cdef i64 row_bytes = rows.shape[1] * sizeof(ValueId)
    cdef i64 quiescent_count = 0
    cdef i64 i, j, r, w
    cdef ValueId *row
    cdef RowSummary summary
    with nogil:
        for i in range(lo, hi):
            j = new[i]
            r = origin[i]
            row = &rows_out[i, 0]
            memcpy(row, &rows[r, 0], row_bytes)
            summary.busy = busy[r]
            summary.may_violate = 0
            apply_patch(tables, row, patch_in[j], &summary)
            for w in range(fingerprints_in.shape[1]):
                fingerprints_out[i, w] = fingerprints_in[j, w]
            busy_out[i] = summary.busy
            may_violate_out[i] = summary.may_violate
            parent_out[i] = first + r
            arrival_out[i] = step_in[j]
            quiescent_count += summary.busy == 0
            if i < limit:
                check_state(
                    tables, safety, row, i, patch_in[j], summary.may_violate, summary.busy == 0
                )
    return quiescent_count
