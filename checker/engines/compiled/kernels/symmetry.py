"""The kernel that fingerprints canonical forms; see `checker/engines/symmetry/canonical.py`."""

from __future__ import annotations

import numpy as np

from .arrays import I32, U32, U64, StateVectors
from .jit import kernel


@kernel
def canonical_fingerprints(
    rows: StateVectors,
    translation: U32,
    weights: U64,
    images: U32,
    keys: U64,
    swap_before: I32,
    ranks: U64,
    ids: U32,
    out: U64,
) -> None:
    """Write the fingerprint of each row's canonical form. `ranks` and `ids` are working memory.

    If `swap_before` is empty, the columns of `weights` and `images` are permutations, and the one
    of least weight is applied. Otherwise they are names and generators, and the names are sorted.
    """
    slots, columns = rows.shape[1], weights.shape[1]
    for r in range(rows.shape[0]):
        for slot in range(slots):
            ids[slot] = translation[rows[r, slot]]
        best, least = 0, ~np.uint64(0)
        for column in range(columns):
            rank = np.uint64(0)
            for slot in range(slots):
                rank += weights[ids[slot], column]
            ranks[column] = rank
            best, least = (column, rank) if rank < least else (best, least)
        if swap_before.shape[0] == 0:
            for slot in range(slots):
                ids[slot] = images[ids[slot], np.uint32(best)]
        for start in range(swap_before.shape[0]):
            name = start
            while swap_before[name] >= 0 and ranks[name - 1] > ranks[name]:
                ranks[name - 1], ranks[name] = ranks[name], ranks[name - 1]
                for slot in range(slots):
                    ids[slot] = images[ids[slot], np.uint32(swap_before[name])]
                name -= 1
        for word in range(out.shape[1]):
            fingerprint = np.uint64(0)
            for slot in range(slots):
                fingerprint ^= keys[ids[slot], word]
            out[r, word] = fingerprint
