"""The kernel that builds the state vectors of new states."""

# mypy: disable-error-code="arg-type,assignment,no-any-return,return-value"
# (Numba mixes Python and NumPy integers freely; mypy distinguishes them.)

from __future__ import annotations

import numpy as np

from .arrays import I32, U8, U16, U32, U64, StateVectors
from .expand import APPENDS, CHANGES, NODE_SHIFT, TAKES, TableArrays, probe
from .jit import kernel


@kernel
def materialise(
    tables: TableArrays,
    rows: StateVectors,
    busy: U16,
    new: U32,
    origin: U32,
    lo: int,
    hi: int,
    fingerprints_in: U64,
    step_in: U16,
    reaction_in: I32,
    first: int,
    rows_out: StateVectors,
    fingerprints_out: U64,
    busy_out: U16,
    parent_out: U32,
    arrival_out: U16,
    may_violate_out: U8,
) -> int:
    """Build the new states [lo, hi) by applying each candidate's reaction to its parent's row.

    `first` is the state id of rows[0]. Returns the number of quiescent states written.
    """
    is_busy, tails, may_violate, lookup, shift = (
        tables.busy,
        tables.tail,
        tables.may_violate,
        tables.lookup,
        tables.shift,
    )
    reactions, change, append, slots = tables.reactions, tables.change, tables.append, rows.shape[1]
    columns, quiescent_count = fingerprints_in.shape[1], 0
    for i in range(lo, hi):
        j = new[i]
        r, reaction = origin[i], np.uint32(reaction_in[j])
        busy_count, needs_check = np.int64(busy[r]), np.uint8(0)
        for slot in range(slots):
            rows_out[i, slot] = rows[r, slot]
        taken = reactions[reaction, TAKES]
        if taken >= 0:
            slot = np.uint32(taken)
            old = rows[r, slot]
            value = np.uint32(tails[old])
            busy_count += np.int64(is_busy[value]) - np.int64(is_busy[old])
            needs_check |= may_violate[value]
            rows_out[i, slot] = value
        for k in range(reactions[reaction, CHANGES], reactions[reaction, CHANGES + 1]):
            slot, value = change[k, 0], change[k, 1]
            busy_count += np.int64(is_busy[value]) - np.int64(is_busy[rows_out[i, slot]])
            needs_check |= may_violate[value]
            rows_out[i, slot] = value
        for k in range(reactions[reaction, APPENDS], reactions[reaction, APPENDS + 1]):
            slot = append[k, 0]
            old = rows_out[i, slot]
            appended = np.uint32(
                probe(lookup, shift, (np.int64(append[k, 1]) << NODE_SHIFT) | np.int64(old))
            )
            busy_count += np.int64(is_busy[appended]) - np.int64(is_busy[old])
            needs_check |= may_violate[appended]
            rows_out[i, slot] = appended
        for c in range(columns):
            fingerprints_out[i, c] = fingerprints_in[j, c]
        busy_out[i] = busy_count
        may_violate_out[i] = needs_check
        quiescent_count += busy_count == 0
        parent_out[i] = first + r
        arrival_out[i] = step_in[j]
    return quiescent_count
