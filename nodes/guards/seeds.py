"""Tell a `random.Random` that code has seeded from one that the system has.

Both are copied with their node, so a search sees one sequence of numbers. That is exact for the
first, and hides all other sequences of the second.
"""

from __future__ import annotations

import _random
from functools import lru_cache

WORDS = 624  # in the state of a Mersenne Twister
MASK = 2**32 - 1
TOP = 2**31
TWIST = 0x9908B0DF
MAX_TWISTS = 64  # each gives 624 words; a generator that was used more counts as unseeded
GETSTATE = _random.Random.getstate  # before a program's step can replace it
VERDICTS: dict[int, bool] = {}  # of `has_seed`, by the hash of the words


@lru_cache(64)
def has_short_seed(state: tuple[int, ...]) -> bool:
    """Return whether a generator that has not been used yet got its seed from code.

    It may have been made before the checker was imported, so only its state can tell. Seeding
    repeats the seed's words until there are 624, and mixes them in two passes. This undoes both.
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
    """Return the words from before the generator last renewed them."""
    state = [*words]

    def joined(i: int) -> int:
        """Return the top bit of the old word i, with the other bits of the next."""
        mixed = state[i] ^ state[(i + 397) % WORDS]
        return (mixed ^ TWIST) << 1 | 1 if mixed & TOP else mixed << 1

    for i in reversed(range(WORDS)):
        state[i] = joined(i) & TOP | joined(i - 1) & (TOP - 1)
    return tuple(state)
