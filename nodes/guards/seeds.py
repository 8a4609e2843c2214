"""Find out whether a `random.Random` was given a seed by code, or was seeded by the system.

A generator is copied with the node that holds it, so the checker sees only one sequence of its
numbers. That is exact for a fixed seed. Without one, a real run may draw any sequence, so the user
gets a warning.
"""

from __future__ import annotations

import _random
from functools import lru_cache

WORDS = 624  # the number of 32-bit words in the state of a Mersenne Twister
MASK = 2**32 - 1
TOP = 2**31
TWIST = 0x9908B0DF
# The most twists (renewals of all 624 words) to undo. A generator that has been used for longer
# counts as unseeded.
MAX_TWISTS = 64
GETSTATE = _random.Random.getstate  # saved now, before a simulated program's stub replaces it
VERDICTS: dict[int, bool] = {}  # cached results of `has_seed`, by the hash of the state's words


@lru_cache(64)
def has_short_seed(state: tuple[int, ...]) -> bool:
    """Return whether an unused generator with this state got its seed from code.

    The generator may be older than the checker's import, so only its state can tell. Seeding
    repeats the seed's words until there are 624, and mixes them in two passes. This function undoes
    both passes and looks for repeats: a seed from the system has 624 random words.
    """
    first_pass = {
        i: (state[i] + i ^ (state[i - 1] ^ state[i - 1] >> 30) * 1566083941) & MASK
        for i in range(3, WORDS)
    }
    initial = [19650218]
    for i in range(1, WORDS):
        initial.append((1812433253 * (initial[-1] ^ initial[-1] >> 30) + i) & MASK)
    words = [
        (first_pass[i] - (initial[i] ^ (first_pass[i - 1] ^ first_pass[i - 1] >> 30) * 1664525))
        & MASK
        for i in range(4, WORDS)
    ]
    return len(set(words)) < WORDS - 16  # random words hardly ever repeat


def has_seed(generator: _random.Random) -> bool:
    """Return whether a generator, which may have been used, got its seed from code."""
    words = GETSTATE(generator)[:WORDS]
    key = hash(words)
    for _ in range(MAX_TWISTS):
        if (verdict := VERDICTS.get(hash(words))) is not None or (verdict := has_short_seed(words)):
            break
        words = untwist(words)
    VERDICTS[key] = bool(verdict)
    return bool(verdict)


def untwist(words: tuple[int, ...]) -> tuple[int, ...]:
    """Return the generator's state from before its last twist, which renews all 624 words."""
    state = [*words]

    def joined(i: int) -> int:
        """Return the top bit of the old word i, with the low 31 bits of the old word i + 1."""
        mixed = state[i] ^ state[(i + 397) % WORDS]
        return (mixed ^ TWIST) << 1 | 1 if mixed & TOP else mixed << 1

    for i in reversed(range(WORDS)):
        state[i] = joined(i) & TOP | joined(i - 1) & (TOP - 1)
    return tuple(state)
