"""Kernels of the distributed BFS: bit-packing rows and deduplicating candidates.

A *label* orders the states of a level as the reference explorer discovers them. A successor's label
is its parent's label times the number of steps, plus the step.
"""

# mypy: disable-error-code="arg-type,assignment,no-any-return,return-value"
# (Numba mixes Python and NumPy integers freely; mypy distinguishes them.)

from __future__ import annotations

import numpy as np

from .arrays import I32, I64, U8, U16, U32, U64, StateVectors
from .expand import HASH_MULTIPLIER
from .jit import kernel

FIRING_MULTIPLIER = np.uint64(0xD6E8FEB86659FD93)
QUIESCENT = np.uint8(1)  # a flag of a candidate


@kernel
def pack(rows: StateVectors, codes: I32, word: I64, shift: U64, out: U64) -> None:
    """Bit-pack the code of each value of `rows` into `out`, which must be zeroed."""
    for i in range(rows.shape[0]):
        for slot in range(rows.shape[1]):
            out[i, word[slot]] |= np.uint64(codes[rows[i, slot]]) << shift[slot]


@kernel
def unpack(
    words: U64, word: I64, shift: U64, mask: U64, value: I32, offsets: I64, out: StateVectors
) -> None:
    """Unpack rows into `out`, translating each slot's code to value[offsets[slot] + code]."""
    for i in range(out.shape[0]):
        for slot in range(out.shape[1]):
            out[i, slot] = value[
                offsets[slot] + np.int64((words[i, word[slot]] >> shift[slot]) & mask[slot])
            ]


@kernel
def repack(
    words: U64,
    word: I64,
    shift: U64,
    mask: U64,
    codes: I32,
    offsets: I64,
    word_out: I64,
    shift_out: U64,
    out: U64,
) -> None:
    """Convert packed rows to another bit layout and other codes without unpacking them first."""
    for i in range(words.shape[0]):
        for slot in range(word.shape[0]):
            code = codes[
                offsets[slot] + np.int64((words[i, word[slot]] >> shift[slot]) & mask[slot])
            ]
            out[i, word_out[slot]] |= np.uint64(code) << shift_out[slot]


@kernel
def mark_used_values(rows: StateVectors, mark: U8) -> None:
    """Set `mark` for every value id that occurs in `rows`."""
    for i in range(rows.shape[0]):
        for slot in range(rows.shape[1]):
            mark[rows[i, slot]] = 1


@kernel
def count_busy(rows: StateVectors, busy: U8, out: U16) -> None:
    """Write the number of non-idle slots of each row to `out`."""
    for i in range(rows.shape[0]):
        n = 0
        for slot in range(rows.shape[1]):
            n += busy[rows[i, slot]]
        out[i] = n


@kernel
def firing_hash(change: np.uint64, reaction: int) -> np.uint64:
    """Return a non-zero hash of a transition's effect on all slots.

    The fingerprint change alone is not enough, because a step and its inverse share it.
    """
    return (change ^ (np.uint64(reaction + 1) * FIRING_MULTIPLIER)) | np.uint64(1)


@kernel
def drop_sent_candidates(
    row: int,
    rows: int,
    start: U32,
    size: U16,
    fingerprints: U64,
    step: U16,
    reaction: I32,
    is_protocol: U8,
    sources: U64,
    labels: U64,
    steps: int,
    sent: U64,
    sent_shift: np.uint64,
    known: U64,
    known_shift: np.uint64,
    kept: U32,
    origin: U32,
    label_out: U64,
    fresh: U32,
    fresh_row: U32,
    counts: I64,
) -> int:
    """Keep the candidates of rows [row, rows) that are not in the lossy cache `sent`.

    Rows are in label order, so the least label survives. A protocol step whose `firing_hash` is not
    in the hash set `known` is added to it and listed in `fresh`. `counts` holds the sizes of
    `kept`, `fresh` and `known`. Returns the first row that did not fit, or `rows`.
    """
    mask = np.uint64(known.shape[0] - 1)
    while row < rows:
        if counts[1] + size[row] > fresh.shape[0] or 2 * (counts[2] + size[row]) > known.shape[0]:
            return row
        for j in range(start[row], start[row] + size[row]):
            x = fingerprints[j, 0]
            if is_protocol[step[j]]:
                effect = firing_hash(x ^ sources[row, 0], reaction[j])
                position = (effect * HASH_MULTIPLIER) >> known_shift
                while known[position] != 0 and known[position] != effect:
                    position = (position + np.uint64(1)) & mask
                if known[position] == 0:
                    known[position] = effect
                    counts[2] += 1
                    fresh[counts[1]], fresh_row[counts[1]] = j, row
                    counts[1] += 1
            cache_index = (x * HASH_MULTIPLIER) >> sent_shift
            if sent[cache_index] != x or x == 0:
                sent[cache_index] = x
                n = counts[0]
                kept[n], origin[n], label_out[n] = (
                    j,
                    row,
                    labels[row] * np.uint64(steps) + np.uint64(step[j]),
                )
                counts[0] += 1
        row += 1
    return row


@kernel
def insert_firings(firings: U64, known: U64, shift: np.uint64) -> None:
    """Insert firing hashes into an empty hash set with enough capacity."""
    mask = np.uint64(known.shape[0] - 1)
    for i in range(firings.shape[0]):
        position = (firings[i] * HASH_MULTIPLIER) >> shift
        while known[position] != 0 and known[position] != firings[i]:
            position = (position + np.uint64(1)) & mask
        known[position] = firings[i]


@kernel
def select_least_labels(fingerprints: U64, labels: U64, order: I64, chosen: I64) -> int:
    """Choose the least-labelled candidate per fingerprint, and return how many were chosen.

    `order` sorts the candidates by fingerprint.
    """
    n = 0
    for i in range(order.shape[0]):
        j = order[i]
        if n > 0 and fingerprints[chosen[n - 1]] == fingerprints[j]:
            if labels[j] < labels[chosen[n - 1]]:
                chosen[n - 1] = j
        else:
            chosen[n] = j
            n += 1
    return n


@kernel
def mark_visited(fingerprints: U64, run: U64, is_visited: U8) -> None:
    """Mark the sorted `fingerprints` that occur in the sorted array `run`."""
    is_sparse, i, position = 16 * fingerprints.shape[0] < run.shape[0], 0, 0
    while i < fingerprints.shape[0] and position < run.shape[0]:
        if is_sparse:
            position += np.searchsorted(run[position:], fingerprints[i])
            if position < run.shape[0] and run[position] == fingerprints[i]:
                is_visited[i] = 1
            i += 1
        elif run[position] < fingerprints[i]:
            position += 1
        else:
            if run[position] == fingerprints[i]:
                is_visited[i] = 1
            i += 1


@kernel
def add_ranks(labels: U64, others: U64, ranks: U64) -> None:
    """Add to each label's rank the number of smaller labels in `others`. Both are sorted."""
    position = 0
    for i in range(labels.shape[0]):
        while position < others.shape[0] and others[position] < labels[i]:
            position += 1
        ranks[i] += np.uint64(position)


@kernel
def mark_matching_rows(rows: StateVectors, offsets: I64, slot: I64, codes: I64, out: U8) -> None:
    """Mark the rows that match any pattern.

    Pattern i requires row[slot[k]] == codes[k] for every k in [offsets[i], offsets[i + 1]).
    """
    for r in range(rows.shape[0]):
        for i in range(offsets.shape[0] - 1):
            k = offsets[i]
            while k < offsets[i + 1] and rows[r, slot[k]] == codes[k]:
                k += 1
            if k == offsets[i + 1]:
                out[r] = 1
                break


@kernel
def select_edges_by_delta(
    fingerprints: U64,
    start: U32,
    size: U16,
    step: U16,
    is_protocol: U8,
    sources: U64,
    rows: int,
    changes: U64,
    source: U32,
    target: U64,
) -> int:
    """List the protocol steps whose fingerprint change is in the sorted array `changes`.

    Writes the source row and target fingerprint of each, and returns their number.
    """
    n = 0
    for row in range(rows):
        for j in range(start[row], start[row] + size[row]):
            if is_protocol[step[j]]:
                change = fingerprints[j, 0] ^ sources[row, 0]
                position = np.searchsorted(changes, change)
                if position < changes.shape[0] and changes[position] == change:
                    source[n], target[n] = row, fingerprints[j, 0]
                    n += 1
    return n
