"""Kernels that compute successor fingerprints by table lookup and select stubborn sets.

They see the model only through `TableArrays`. Each call works on a range of rows and writes to its
own part of the output, so ranges can run in parallel. A *candidate* is an enabled step of a row
together with its successor's fingerprint.
"""

# mypy: disable-error-code="arg-type,assignment,no-any-return,return-value,call-overload"
# (Numba mixes Python and NumPy integers freely; mypy distinguishes them.)

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import DTypeLike, NDArray

from .arrays import I32, I64, U8, U16, U32, U64, StateVectors
from .jit import kernel

# Special lookup results. All others are ids, which are non-negative.
MISS = -1
DISABLED = -2
FAILED = -3
PERMANENTLY_DISABLED = -4  # disabled, here and in every later state

# Why a step is disabled. The reason selects its necessary enabling set.
CHANNEL_EMPTY, NO_FOOTPRINT, GUARD_FALSE, OTHER_REASON, NO_ENABLERS = 0, 1, 2, 3, 4
REASON_COUNT = 5
# The last lookup is cached for a step's guard, selector, message and eight read slots.
CACHED_KEYS_PER_STEP = 11
# Columns of `reactions`. A range takes two columns (start, end); CHECKS is two adjacent ranges.
TAKES, CHANGES, APPENDS, CHECKS = 0, 1, 3, 5
HOLDS_BITS = 64
WHOLE_VALUE = 0xFFFFFFFF  # see `read_slots`
# Step flags. A step with NEEDS_EFFECT counts as enabled only if it changes the state.
IS_NODE_STEP, IS_FAIR, NEEDS_EFFECT = 1, 2, 4
CACHE_LINE_WORDS = 16  # 64-bit words that a processor fetches together
HASH_MULTIPLIER = np.uint64(0x9E3779B97F4A7C15)
NODE_SHIFT = np.int64(32)
# Multiplying a single bit by a de Bruijn sequence leaves a unique code in the top six bits.
DE_BRUIJN = np.uint64(0x03F79D71B4CB0A89)
BIT_INDEX = np.zeros(64, np.int64)
BIT_INDEX[[(0x03F79D71B4CB0A89 << bit & (1 << 64) - 1) >> 58 for bit in range(64)]] = np.arange(64)


class TableArrays(NamedTuple):
    """The memo tables as arrays. Brackets in the comments give the index of each axis."""

    key: U64  # [value, word] what the value contributes to a fingerprint
    busy: U8  # [value] not idle
    head: I32  # [value] the id of a channel's first message, or -1 if it is empty
    tail: I32  # [value] the channel without its first message
    pop_delta: U64  # [value, word] the fingerprint change from removing that message
    may_violate: U8  # [value] whether it may violate a single-slot invariant
    index_in_slot: I32  # [value] its index among the values of its slot
    # [value, word] the steps known to be disabled in every state that contains this value
    disabled_steps: U64
    gate_slots: U32  # [n, 2] sorted: a word, and a slot whose value may disable one of its steps
    # [node] for the last slot of a check: a bit for each of the slot's first HOLDS_BITS values, set
    # if the check is known to hold
    holds: U64
    lookup: I64  # [position, 2] the key (node << 32 | value, or 0 if free) and its result
    shift: np.uint64  # 64 - log2(len(lookup))
    selector: I32  # [step] the slot that selects the footprint, or -1
    selector_node: I32  # [step] the selector's trie node, or the step's only case
    guard: I32  # [step] the slot that the step's budget guard reads, or -1
    guard_node: I32  # [step] the guard's trie node
    input_channel: I32  # [step] the channel that it always receives from, or -1
    # [step] 0: no condition; 1: all slots must be idle; n >= 2: all except slot n - 2
    needs_quiescence: U16
    is_protocol: U8  # [step]
    flags: U8  # [step] IS_NODE_STEP, IS_FAIR and NEEDS_EFFECT
    takes: I32  # [case] the channel that it receives from, or -1
    start: I32  # [case] the root of its trie
    read_range: I32  # [case, 2] a range of `read_slots`
    # [n, 2] a slot, and the id of its empty value if only emptiness matters, else WHOLE_VALUE
    read_slots: U32
    # [reaction, 8] the input channel, then ranges of `change`, `append` and `triggered_checks`
    # (first the multi-slot checks, then the single-slot ones)
    reactions: I32
    delta: U64  # [reaction, word] the fingerprint change caused by its writes
    change: U32  # [n, 2] slot, value
    append: U32  # [n, 2] slot, trie node that maps its old value to the new one
    # [n, 5] check id, trie node to continue from, range of `check_slots`, and the only remaining
    # slot or -1
    triggered_checks: I32
    checks: I32  # [check, 6] trie root, range of `check_slots`, property or -1, range of `members`
    check_slots: U32  # the slots that the checks read
    members: I32  # the checks in each bundle


class StubbornArrays(NamedTuple):
    """The dependency relations for stubborn sets. Sets of steps are bit masks."""

    conflicts: U64  # [variant, step, word] the steps that it conflicts with
    # [variant, step, reason, word] the steps that may enable it, given why it is disabled
    enablers: U64
    drainers: U64  # [slot, word] the steps that may leave the slot idle
    serves: I32  # [step] the slot that the step serves, or -1
    is_protocol: U8  # [step]
    narrowing_slot: int  # the slot whose value selects the variant, or -1
    # [word] the steps that may change that slot; variant 0 applies while any of them can still fire
    changers: U64
    variant_by_value: I32  # [value] the variant, or -1 where it is not known


class Scratch(NamedTuple):
    """Per-thread working memory of `expand`."""

    reasons: I64  # [step] why it is disabled
    enabled: U64  # [word] the steps that are enabled
    blocked: U64  # [word] those that are known to be disabled
    sets: U64  # [3, word]
    # The last key and result of each of a step's lookups, which adjacent rows often repeat.
    guard_key: I64
    guard_result: I64
    case_key: I64
    case_result: I64
    message_key: I64
    message_result: I64
    path_key: I64  # [8 * step]
    path_result: I64


def aligned_zeros(shape: tuple[int, ...], dtype: DTypeLike) -> NDArray[Any]:
    """Return a zeroed array on cache lines of its own, to avoid false sharing between threads."""
    size, line = int(np.prod(shape)) * np.dtype(dtype).itemsize, 8 * CACHE_LINE_WORDS
    buffer = np.zeros(size + 2 * line, np.uint8)
    begin = -buffer.ctypes.data % line
    return buffer[begin : begin + size].view(dtype).reshape(shape)


def make_scratch(keys: I64, results: I64, words: int) -> Scratch:
    """Allocate working memory for step masks of `words` 64-bit words.

    `keys` and `results` hold the lookup cache, with CACHED_KEYS_PER_STEP entries per step.
    """
    steps, sets = len(keys) // CACHED_KEYS_PER_STEP, aligned_zeros((5, words), np.uint64)
    ends = steps, 2 * steps, 3 * steps
    caches = [
        part
        for pair in zip(np.split(keys, ends), np.split(results, ends), strict=True)
        for part in pair
    ]
    return Scratch(aligned_zeros((steps,), np.int64), sets[3], sets[4], sets[:3], *caches)


@kernel
def probe(lookup: I64, shift: np.uint64, key: int) -> int:
    """Return the entry for `key` (node << 32 | value) by linear probing, or MISS."""
    mask = np.uint64(lookup.shape[0] - 1)
    position = (np.uint64(key) * HASH_MULTIPLIER) >> shift
    while True:
        stored = lookup[position, 0]
        if stored == key:
            return lookup[position, 1]
        if stored == 0:
            return np.int64(MISS)
        position = (position + np.uint64(1)) & mask


@kernel
def next_clear_bit(bits: U64, step: int) -> int:
    """Return the index of the first clear bit from `step` on, or the total number of bits."""
    w, end = step >> 6, 64 * bits.shape[0]
    while step < end:
        clear = ~bits[w] >> np.uint64(step & 63)
        if clear:
            return (
                step + BIT_INDEX[((clear & (~clear + np.uint64(1))) * DE_BRUIJN) >> np.uint64(58)]
            )
        w += 1
        step = w << 6
    return end


@kernel
def store_entries(entries: I64, lookup: I64, shift: np.uint64) -> None:
    """Insert (key, result) pairs into a hash table with enough capacity, skipping zero keys."""
    mask = lookup.shape[0] - 1
    for i in range(entries.shape[0]):
        key = entries[i, 0]
        if key != 0:
            position = np.int64((np.uint64(key) * HASH_MULTIPLIER) >> shift)
            while lookup[position, 0] != 0 and lookup[position, 0] != key:
                position = (position + 1) & mask
            lookup[position, 0] = key
            lookup[position, 1] = entries[i, 1]


@kernel
def record_miss(seen: I64, misses: I64, count: int, row: int, step: int, key: int) -> int:
    """Record a lookup miss unless its key is already recorded; return the new number of misses."""
    if count >= misses.shape[0]:
        return count
    mask = seen.shape[0] - 1
    position = np.int64((np.uint64(key) * HASH_MULTIPLIER) >> np.uint64(40)) & mask
    while seen[position] != 0:
        if seen[position] == key:
            return count
        position = (position + 1) & mask
    seen[position] = key
    misses[count, 0] = row
    misses[count, 1] = step
    misses[count, 2] = key
    return count + 1


@kernel
def expand(
    tables: TableArrays,
    stubborn: StubbornArrays | None,
    full: U8,
    rows: StateVectors,
    fingerprints: U64,
    busy: U16,
    only_step: U16,
    todo: U32,
    base: int,
    fingerprints_out: U64,
    step_out: U16,
    reaction_out: I32,
    start: U32,
    size: U16,
    enabled_flags: U8,
    fired: I64,
    misses: I64,
    seen: I64,
    retry: U32,
    scratch: Scratch,
) -> tuple[int, int, int, int]:
    """Write a candidate for each enabled step of the rows `todo`, starting at index `base`.

    Row r gets size[r] candidates from start[r] on, and enabled_flags[r] is the union of their
    flags. A row is listed in `retry` if a lookup missed or the output was full.

    With `stubborn`, a row not marked in `full` keeps only a stubborn set of its steps, and is
    marked if none was dropped. If `only_step` is not empty, row r fires only_step[r] alone.

    Returns the end of the candidates, the number of rows to retry, the number of misses, and row *
    steps + step of the first step that raised (or -1).
    """
    keys, heads, tails, pop_delta, lookup, shift = (
        tables.key,
        tables.head,
        tables.tail,
        tables.pop_delta,
        tables.lookup,
        tables.shift,
    )
    (
        input_channel,
        selector,
        selector_node,
        needs_quiescence,
        takes,
        root_node,
        read_range,
        read_slots,
    ) = (
        tables.input_channel,
        tables.selector,
        tables.selector_node,
        tables.needs_quiescence,
        tables.takes,
        tables.start,
        tables.read_range,
        tables.read_slots,
    )
    guard, guard_node, reactions, delta, append = (
        tables.guard,
        tables.guard_node,
        tables.reactions,
        tables.delta,
        tables.append,
    )
    disabled_steps, gate_slots, blocked, sets = (
        tables.disabled_steps,
        tables.gate_slots,
        scratch.blocked,
        scratch.sets,
    )
    words = disabled_steps.shape[1]
    steps, wide, capacity, one = (
        selector.shape[0],
        fingerprints_out.shape[1] > 1,
        fingerprints_out.shape[0],
        np.uint64(1),
    )
    reasons, enabled = scratch.reasons, scratch.enabled
    guard_key, guard_result, case_key, case_result = (
        scratch.guard_key,
        scratch.guard_result,
        scratch.case_key,
        scratch.case_result,
    )
    message_key, message_result, path_key, path_result = (
        scratch.message_key,
        scratch.message_result,
        scratch.path_key,
        scratch.path_result,
    )
    n, miss_count, failed, unfinished = base, 0, np.int64(-1), 0
    blocked[:] = 0
    for index in range(todo.shape[0]):
        r = todo[index]
        if n + steps > capacity or miss_count >= misses.shape[0]:
            retry[unfinished] = r
            unfinished += 1
            continue
        first, complete, lowest, highest = n, True, 0, steps
        enabled_flags[r] = 0
        if only_step.shape[0] > 0:
            lowest, highest = np.int64(only_step[r]), np.int64(only_step[r]) + 1
        else:
            gate = np.uint64(0)
            for w in range(words):
                ruled_out = np.uint64(0)
                while gate < np.uint64(gate_slots.shape[0]) and gate_slots[gate, 0] == w:
                    ruled_out |= disabled_steps[rows[r, gate_slots[gate, 1]], w]
                    gate += one
                blocked[w] = ruled_out
        enabled[:] = 0
        next_step = lowest
        while True:
            step = np.uint32(next_clear_bit(blocked, next_step))
            if step >= highest:
                break
            next_step = np.int64(step) + 1
            if input_channel[step] >= 0 and heads[rows[r, np.uint32(input_channel[step])]] < 0:
                reasons[step] = CHANNEL_EMPTY
                continue
            if needs_quiescence[step] and busy[r] > (
                0
                if needs_quiescence[step] == 1
                else tables.busy[rows[r, np.uint32(needs_quiescence[step] - 2)]]
            ):
                reasons[step] = NO_ENABLERS
                continue
            if guard[step] >= 0:
                key = (np.int64(guard_node[step]) << NODE_SHIFT) | np.int64(
                    rows[r, np.uint32(guard[step])]
                )
                if key != guard_key[step]:
                    guard_key[step], guard_result[step] = key, probe(lookup, shift, key)
                outcome = guard_result[step]
                if outcome < 0:
                    reasons[step] = NO_ENABLERS if outcome == PERMANENTLY_DISABLED else GUARD_FALSE
                    if outcome == MISS:
                        complete = False
                        miss_count = record_miss(seen, misses, miss_count, r, step, key)
                    elif outcome == FAILED and (failed < 0 or r * steps + step < failed):
                        failed = r * steps + step
                    continue
            # Find the reaction id or a special result. After MISS, `key` is the missing key.
            reasons[step], key, reaction, step_case = (
                NO_FOOTPRINT,
                np.int64(0),
                np.int64(DISABLED),
                np.int64(selector_node[step]),
            )
            if selector[step] >= 0:
                key = (step_case << NODE_SHIFT) | np.int64(rows[r, np.uint32(selector[step])])
                if key != case_key[step]:
                    case_key[step], case_result[step] = key, probe(lookup, shift, key)
                reaction = step_case = case_result[step]
            if step_case >= 0:
                reasons[step] = OTHER_REASON
                case_id = np.uint32(step_case)
                taken, reaction = takes[case_id], np.int64(root_node[case_id])
                if taken >= 0:
                    message = np.int64(heads[rows[r, np.uint32(taken)]])
                    if message < 0:
                        reasons[step] = CHANNEL_EMPTY
                        continue
                    key = (reaction << NODE_SHIFT) | message
                    if key != message_key[step]:
                        message_key[step], message_result[step] = key, probe(lookup, shift, key)
                    reaction = message_result[step]
                k, end = read_range[case_id, 0], read_range[case_id, 1]
                while k < end and reaction >= 0:
                    observed = np.int64(rows[r, read_slots[k, 0]])
                    if read_slots[k, 1] != WHOLE_VALUE:
                        observed = np.int64(observed != read_slots[k, 1])
                    key = (reaction << NODE_SHIFT) | observed
                    entry = np.uint32((step << 3) + (k & 7))
                    if key != path_key[entry]:
                        path_key[entry], path_result[entry] = key, probe(lookup, shift, key)
                    reaction = path_result[entry]
                    k += 1
            if reaction < 0:
                if reaction == MISS:
                    complete = False
                    miss_count = record_miss(seen, misses, miss_count, r, step, key)
                elif reaction == FAILED and (failed < 0 or r * steps + step < failed):
                    failed = r * steps + step
                elif reaction == PERMANENTLY_DISABLED:
                    reasons[step] = NO_ENABLERS
                continue
            reaction_id = np.uint32(reaction)
            x, y = fingerprints[r, 0] ^ delta[reaction_id, 0], np.uint64(0)
            if wide:
                y = fingerprints[r, 1] ^ delta[reaction_id, 1]
            taken = reactions[reaction_id, TAKES]
            if taken >= 0:
                x ^= pop_delta[rows[r, np.uint32(taken)], 0]
                if wide:
                    y ^= pop_delta[rows[r, np.uint32(taken)], 1]
            appended = np.int64(0)
            for k in range(reactions[reaction_id, APPENDS], reactions[reaction_id, APPENDS + 1]):
                slot = append[k, 0]
                old = np.uint32(rows[r, slot])
                if slot == taken:
                    old = np.uint32(tails[old])
                key = (np.int64(append[k, 1]) << NODE_SHIFT) | np.int64(old)
                appended = probe(lookup, shift, key)
                if appended < 0:
                    break
                new = np.uint32(appended)
                x ^= keys[old, 0] ^ keys[new, 0]
                if wide:
                    y ^= keys[old, 1] ^ keys[new, 1]
            if appended == MISS:
                complete = False
                miss_count = record_miss(seen, misses, miss_count, r, step, key)
            elif appended < 0:
                failed = r * steps + step if failed < 0 else min(failed, r * steps + step)
            else:
                fingerprints_out[n, 0] = x
                if wide:
                    fingerprints_out[n, 1] = y
                if x != fingerprints[r, 0]:
                    enabled_flags[r] |= tables.flags[step]
                elif not tables.flags[step] & NEEDS_EFFECT:  # a self-loop keeps a state quiescent
                    enabled_flags[r] |= tables.flags[step] & IS_FAIR
                step_out[n] = step
                reaction_out[n] = reaction
                n += 1
                if stubborn is not None:
                    enabled[step >> 6] |= one << np.uint64(step & 63)
        if stubborn is not None and complete:  # Numba omits this branch for None
            if full[r] or busy[r] == 0 or n - first < 2:
                full[r] = 1
            else:
                variant = np.int64(0)
                if stubborn.narrowing_slot >= 0:
                    variant = select_variant(
                        tables, stubborn, rows, r, busy, enabled, blocked, reasons
                    )
                if variant < 0:
                    complete = False
                    miss_count = record_miss(
                        seen,
                        misses,
                        miss_count,
                        r,
                        steps,
                        (np.int64(1) << np.int64(62)) | np.int64(rows[r, stubborn.narrowing_slot]),
                    )
                else:
                    kept = keep_stubborn(
                        tables,
                        stubborn,
                        variant,
                        rows,
                        r,
                        busy,
                        first,
                        n,
                        enabled,
                        blocked,
                        reasons,
                        fingerprints_out,
                        step_out,
                        reaction_out,
                        sets,
                    )
                    full[r] = kept == n
                    n = kept
        if complete:
            start[r], size[r] = first, n - first
            for k in range(first, n):
                fired[step_out[k]] += 1
        else:
            n = first
            retry[unfinished] = r
            unfinished += 1
    return n, unfinished, miss_count, failed


@kernel
def disabled_reason(
    tables: TableArrays,
    rows: StateVectors,
    r: int,
    busy: U16,
    blocked: U64,
    reasons: I64,
    step: int,
) -> int:
    """Return why a step is disabled in row r, computing the reason if `expand` skipped the step."""
    if not blocked[step >> 6] >> np.uint64(step & 63) & np.uint64(1):
        return reasons[step]
    if tables.input_channel[step] >= 0 and tables.head[rows[r, tables.input_channel[step]]] < 0:
        return CHANNEL_EMPTY
    if tables.needs_quiescence[step] and busy[r] > (
        0
        if tables.needs_quiescence[step] == 1
        else tables.busy[rows[r, tables.needs_quiescence[step] - 2]]
    ):
        return NO_ENABLERS
    for slot, node, reason_code in (
        (tables.guard[step], tables.guard_node[step], GUARD_FALSE),
        (tables.selector[step], tables.selector_node[step], NO_FOOTPRINT),
    ):
        if slot >= 0:
            key = (np.int64(node) << NODE_SHIFT) | np.int64(rows[r, slot])
            outcome = probe(tables.lookup, tables.shift, key)
            if outcome == PERMANENTLY_DISABLED:
                return NO_ENABLERS
            if outcome == DISABLED:
                return reason_code
    return OTHER_REASON


@kernel
def select_variant(
    tables: TableArrays,
    stubborn: StubbornArrays,
    rows: StateVectors,
    r: int,
    busy: U16,
    enabled: U64,
    blocked: U64,
    reasons: I64,
) -> int:
    """Return the variant of the dependency relations that applies in row r.

    This is the general variant, 0, while the narrowing slot may still change, and -1 if the variant
    for the slot's value has not been computed yet.
    """
    for w in range(enabled.shape[0]):
        remaining = stubborn.changers[w]
        if remaining & enabled[w]:
            return 0
        while remaining:
            lowest = remaining & (~remaining + np.uint64(1))
            step = 64 * w + BIT_INDEX[(lowest * DE_BRUIJN) >> np.uint64(58)]
            if (
                tables.needs_quiescence[step]
                or disabled_reason(tables, rows, r, busy, blocked, reasons, step) != NO_ENABLERS
            ):
                return 0
            remaining ^= lowest
    value = np.int64(rows[r, stubborn.narrowing_slot])
    return (
        np.int64(stubborn.variant_by_value[value])
        if value < stubborn.variant_by_value.shape[0]
        else np.int64(-1)
    )


@kernel
def next_member(closure: U64, done: U64, enabled: U64) -> int:
    """Return an unprocessed step of `closure`, preferring enabled steps, or -1."""
    disabled = np.int64(-1)
    for w in range(closure.shape[0]):
        pending = closure[w] & ~done[w]
        ready = pending & enabled[w]
        if ready:
            return (
                64 * w + BIT_INDEX[((ready & (~ready + np.uint64(1))) * DE_BRUIJN) >> np.uint64(58)]
            )
        if pending and disabled < 0:
            disabled = (
                64 * w
                + BIT_INDEX[((pending & (~pending + np.uint64(1))) * DE_BRUIJN) >> np.uint64(58)]
            )
    return disabled


@kernel
def prunes_more_than(enabled: U64, closure: U64, count: int) -> bool:
    """Return whether more than `count` enabled steps lie outside `closure`."""
    for w in range(enabled.shape[0]):
        pruned = enabled[w] & ~closure[w]
        while pruned:
            if count == 0:
                return True
            count -= 1
            pruned &= pruned - np.uint64(1)
    return False


@kernel
def keep_stubborn(
    tables: TableArrays,
    stubborn: StubbornArrays,
    variant: int,
    rows: StateVectors,
    r: int,
    busy: U16,
    first: int,
    n: int,
    enabled: U64,
    blocked: U64,
    reasons: I64,
    fingerprints_out: U64,
    step_out: U16,
    reaction_out: I32,
    sets: U64,
) -> int:
    """Reduce row r's candidates [first, n) to the smallest stubborn set found; return their end.

    One closure is tried for each enabled protocol step that serves a busy slot, seeded with the
    steps that may drain that slot.
    """
    one, words, fewest, is_busy, reactions = (
        np.uint64(1),
        enabled.shape[0],
        n - first,
        tables.busy,
        tables.reactions,
    )
    conflicts, enablers, drainers, serves, is_protocol = (
        stubborn.conflicts,
        stubborn.enablers,
        stubborn.drainers,
        stubborn.serves,
        stubborn.is_protocol,
    )
    closure, done, best = sets[0], sets[1], sets[2]
    for c in range(first, n):
        step = np.int64(step_out[c])
        slot = np.int64(reactions[reaction_out[c], TAKES])
        if slot < 0:
            slot = np.int64(serves[step])
        if not is_protocol[step] or slot < 0 or not is_busy[rows[r, slot]]:
            continue
        for w in range(words):
            closure[w] = drainers[slot, w]
            done[w] = 0
        closure[step >> 6] |= one << np.uint64(step & 63)
        member = next_member(closure, done, enabled)
        while member >= 0 and prunes_more_than(enabled, closure, n - first - fewest):
            done[member >> 6] |= one << np.uint64(member & 63)
            is_enabled = enabled[member >> 6] >> np.uint64(member & 63) & one
            cause = (
                OTHER_REASON
                if is_enabled
                else disabled_reason(tables, rows, r, busy, blocked, reasons, member)
            )
            for v in range(words):
                if is_enabled:
                    closure[v] |= conflicts[variant, member, v]
                else:
                    closure[v] |= enablers[variant, member, cause, v]
            member = next_member(closure, done, enabled)
        if member >= 0:  # abandoned: no smaller than the best set
            continue
        size = 0
        for k in range(first, n):
            size += np.int64(closure[step_out[k] >> 6] >> np.uint64(step_out[k] & 63) & one)
        if size < fewest:
            fewest = size
            for w in range(words):
                best[w] = closure[w]
            if size == 1:
                break
    if fewest == n - first:
        return n
    kept = first
    for k in range(first, n):
        if best[step_out[k] >> 6] >> np.uint64(step_out[k] & 63) & one:
            for c in range(fingerprints_out.shape[1]):
                fingerprints_out[kept, c] = fingerprints_out[k, c]
            step_out[kept], reaction_out[kept] = step_out[k], reaction_out[k]
            kept += 1
    return kept
