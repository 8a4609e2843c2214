"""Kernels that check safety properties on new states by table lookup."""

# mypy: disable-error-code="arg-type,assignment,no-any-return,return-value"
# (Numba mixes Python and NumPy integers freely; mypy distinguishes them.)

from __future__ import annotations

import numpy as np

from .arrays import I32, I64, U8, U16, U32, U64, StateVectors
from .expand import (
    CHECKS,
    HOLDS_BITS,
    MISS,
    NODE_SHIFT,
    TableArrays,
    probe,
    record_miss,
)
from .jit import kernel
from .rows import materialise

BLOCK_STATES = 1 << 8  # few enough for their rows to stay in the CPU cache


@kernel
def look_up_check(
    lookup: I64,
    shift: np.uint64,
    checks: I32,
    check_slots: I32,
    rows: StateVectors,
    i: int,
    check_id: int,
) -> tuple[int, int]:
    """Return a check's memoized result for rows[i], and the last key that was looked up."""
    node, key = np.int64(checks[check_id, 0]), np.int64(0)
    for m in range(checks[check_id, 1], checks[check_id, 2]):
        key = (node << NODE_SHIFT) | np.int64(rows[i, check_slots[m]])
        node = probe(lookup, shift, key)
        if node < 0:
            break
    return node, key


@kernel
def check_states(
    tables: TableArrays,
    rows: StateVectors,
    busy: U16,
    may_violate: U8,
    new: U32,
    reaction_in: I32,
    lo: int,
    todo: U32,
    budget_check: int,
    quiescent_checks: I32,
    unconditional: int,
    active: U8,
    violations: I64,
    misses: I64,
    seen: I64,
    retry: U32,
    last_key: I64,
    last_result: I64,
) -> tuple[int, int]:
    """Run the checks whose result may have changed in the new states lo + todo[...].

    `violations` receives the first violating state and check of each property. The first
    `unconditional` of `quiescent_checks` apply to every quiescent state, and the rest only if
    `budget_check` reports that the budget is spent.

    Returns the number of states listed in `retry` and the number of lookup misses.
    """
    lookup, shift, checks, check_slots, reactions, triggered, index_in_slot, holds = (
        tables.lookup,
        tables.shift,
        tables.checks,
        tables.check_slots,
        tables.reactions,
        tables.triggered_checks,
        tables.index_in_slot,
        tables.holds,
    )
    members = tables.members
    miss_count, unfinished, one = 0, 0, np.uint64(1)
    for index in range(todo.shape[0]):
        i = np.uint32(lo + todo[index])
        reaction, complete = np.uint32(reaction_in[new[i]]), True
        first, triggered_end = (
            np.int64(reactions[reaction, CHECKS]),
            np.int64(reactions[reaction, CHECKS + 1 + may_violate[i]]),
        )
        # k runs over the reaction's triggered checks, the unconditional quiescent checks, the
        # budget check, and the remaining quiescent checks.
        last, budget_position = triggered_end, np.int64(-1)
        if busy[i] == 0:
            last = triggered_end + unconditional
            if unconditional < quiescent_checks.shape[0]:
                budget_position = last
                last += 1
        k = first
        while k < last:
            if k < triggered_end:
                c = np.uint32(k)
                if triggered[c, 4] >= 0:  # fast path: it is usually known to hold
                    bit = np.uint64(index_in_slot[rows[i, np.uint32(triggered[c, 4])]])
                    if bit < HOLDS_BITS and holds[np.uint32(triggered[c, 1])] >> bit & one:
                        k += 1
                        continue
                check_id, node, begin, end = (
                    np.int64(triggered[c, 0]),
                    np.int64(triggered[c, 1]),
                    np.int64(triggered[c, 2]),
                    np.int64(triggered[c, 3]),
                )
            else:
                check_id = np.int64(budget_check)
                if k != budget_position:
                    check_id = np.int64(
                        quiescent_checks[
                            k - triggered_end - (budget_position >= 0 and k > budget_position)
                        ]
                    )
                node, begin, end = (
                    np.int64(checks[check_id, 0]),
                    np.int64(checks[check_id, 1]),
                    np.int64(checks[check_id, 2]),
                )
            prop, key = np.int64(checks[check_id, 3]), np.int64(0)
            if prop < 0 or (
                active[prop]
                and (
                    violations[prop, 0] < 0
                    or i < violations[prop, 0]
                    or (i == violations[prop, 0] and check_id < violations[prop, 1])
                )
            ):
                for m in range(begin, end):
                    value = rows[i, check_slots[m]]
                    if m + 1 == end:
                        bit = np.uint64(index_in_slot[value])
                        if bit < HOLDS_BITS and holds[np.uint32(node)] >> bit & one:
                            node = np.int64(0)
                            break
                    key = (node << NODE_SHIFT) | np.int64(value)
                    if key != last_key[m]:  # adjacent states often repeat a lookup
                        last_key[m], last_result[m] = key, probe(lookup, shift, key)
                    node = last_result[m]
                    if node < 0:
                        break
                if node == MISS:
                    complete = False
                    miss_count = record_miss(seen, misses, miss_count, i, check_id, key)
                elif node == 1 and k == budget_position:
                    last = triggered_end + quiescent_checks.shape[0] + 1
                elif node == 1 and prop >= 0:
                    violations[prop, 0] = i
                    violations[prop, 1] = check_id
                elif node == 1:
                    for m in range(checks[check_id, 4], checks[check_id, 5]):
                        result, key = look_up_check(
                            lookup, shift, checks, check_slots, rows, i, members[m]
                        )
                        prop = np.int64(checks[members[m], 3])
                        if result == MISS:
                            complete = False
                            miss_count = record_miss(seen, misses, miss_count, i, members[m], key)
                        elif (
                            result == 1
                            and active[prop]
                            and (
                                violations[prop, 0] < 0
                                or i < violations[prop, 0]
                                or (i == violations[prop, 0] and members[m] < violations[prop, 1])
                            )
                        ):
                            violations[prop, 0] = i
                            violations[prop, 1] = members[m]
            k += 1
        if not complete:
            retry[unfinished] = todo[index]
            unfinished += 1
    return unfinished, miss_count


@kernel
def materialise_and_check(
    tables: TableArrays,
    rows: StateVectors,
    busy: U16,
    new: U32,
    origin: U32,
    lo: int,
    hi: int,
    kept: int,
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
    todo: U32,
    budget_check: int,
    quiescent_checks: I32,
    unconditional: int,
    active: U8,
    violations: I64,
    misses: I64,
    seen: I64,
    retry: U32,
    last_key: I64,
    last_result: I64,
) -> tuple[int, int, int]:
    """Write the rows of the new states [lo, hi) and check those below `kept`, block by block.

    Returns the two results of `check_states` and the number of quiescent states.
    """
    unfinished, miss_count, quiescent_count = 0, 0, 0
    for begin in range(lo, hi, BLOCK_STATES):
        end = min(begin + BLOCK_STATES, hi)
        quiescent_count += materialise(
            tables,
            rows,
            busy,
            new,
            origin,
            begin,
            end,
            fingerprints_in,
            step_in,
            reaction_in,
            first,
            rows_out,
            fingerprints_out,
            busy_out,
            parent_out,
            arrival_out,
            may_violate_out,
        )
        if begin < kept:
            retries, missed = check_states(
                tables,
                rows_out,
                busy_out,
                may_violate_out,
                new,
                reaction_in,
                lo,
                todo[begin - lo : min(end, kept) - lo],
                budget_check,
                quiescent_checks,
                unconditional,
                active,
                violations,
                misses[miss_count:],
                seen,
                retry[unfinished:],
                last_key,
                last_result,
            )
            unfinished += retries
            miss_count += missed
    return unfinished, miss_count, quiescent_count
