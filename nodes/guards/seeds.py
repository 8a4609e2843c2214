"""Find out whether a `random.Random` was given a seed by code, or was seeded by the system.

A generator is copied with the node that holds it, so the checker sees only one sequence of its
numbers. That is exact for a fixed seed. Without one, a real run may draw any sequence, so the user
gets a warning.
"""

from __future__ import annotations

import _random
import re

WORDS = 624  # the number of 32-bit words in the state of a Mersenne Twister
MASK = 2**32 - 1
TOP = 2**31
TWIST = 0x9908B0DF
# The most twists (renewals of all 624 words) to undo. A generator that has been used for longer
# counts as unseeded.
MAX_TWISTS = 64
GETSTATE = _random.Random.getstate  # saved now, before a simulated program's stub replaces it
MAX_WRITTEN = 10**8  # a date such as 20240101 is less; a clock's reading is more
FIXED_SEEDS: set[int] = set()  # the hashes of the first states of generators that steps have seeded
SEEDS: dict[int, tuple[int, int] | None] = {}  # the results of `seed_of`, by the hash of the words


def short_seed(state: tuple[int, ...]) -> int | None:
    """Return the seed of an unused generator with this state, or None if the system has seeded it.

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
    if len(set(words)) >= WORDS - 16:  # random words hardly ever repeat
        return None
    size = next((n for n in range(1, WORDS) if words[n:] == words[:-n]), 1)
    return sum((words[(j - 3) % size] - j & MASK) << 32 * j for j in range(size))


def seed_of(generator: _random.Random) -> tuple[int, int] | None:
    """Return the seed that code gave to a generator and the hash of its first state, or None."""
    words = GETSTATE(generator)[:WORDS]
    key, found = hash(words), None
    for _ in range(MAX_TWISTS):
        if hash(words) in SEEDS or (seed := short_seed(words)) is not None:
            found = SEEDS[hash(words)] if hash(words) in SEEDS else (seed or 0, hash(words))
            break
        words = untwist(words)
    SEEDS[key] = found
    return found


def has_seed(generator: _random.Random) -> bool:
    return seed_of(generator) is not None


def has_fixed_seed(generator: _random.Random) -> bool:
    """Return whether a generator has a seed that is the same in every real run."""
    return (found := seed_of(generator)) is not None and (
        found[1] in FIXED_SEEDS or is_written(found[0])
    )


def note_fixed_seed(generator: _random.Random) -> None:
    FIXED_SEEDS.add(hash(GETSTATE(generator)[:WORDS]))


def is_written(seed: object) -> bool:
    """Return whether a seed looks like a number or a text that a person wrote.

    Any other may come from a clock or from entropy. `Random` turns a text into an integer, with 64
    bytes of its hash appended.
    """
    if isinstance(seed, int):
        text = abs(seed).to_bytes((seed.bit_length() + 7) // 8)[:-64]
        return abs(seed) < MAX_WRITTEN or is_written(text.decode("latin-1"))
    return isinstance(seed, str) and bool(re.fullmatch(r"(?!.*[\da-f]{9})[ -~]+", seed))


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
