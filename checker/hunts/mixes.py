"""Turn a seed into the mix of one run.

Hypothesis draws a few mixes for each block of `BLOCK_SEEDS` consecutive seeds. It sees no result of
a run, so it learns nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from operator import ne
from random import Random

from roamcheck.checker.hunts.sampling.mixes import DIGIT_BITS
lazy from roamcheck.checker.hunts.sampling import hypothesis_guide

BLOCK_EXAMPLES = 32  # the examples that Hypothesis draws for one block
BLOCK_SEEDS = 128 * BLOCK_EXAMPLES  # drawing an example costs a few runs, so seeds share them


def mix_digits(strategy: str, seed: int, length: int, rng: Random) -> Sequence[int] | None:
    """Return the `length` digits of a seed's mix, or None if the strategy has no mixes.

    The digits depend only on the seed and its generator `rng`, so any process can take any seed.
    Consecutive seeds take the block's mixes in turn, so one poor mix cannot waste many seeds in a
    row. In a reused mix, about half of the digits are random.
    """
    if strategy == "random":
        return None
    random_digits = [rng.getrandbits(DIGIT_BITS) for _ in range(length)]
    if strategy == "swarm":
        return random_digits
    block_number, position = divmod(seed, BLOCK_SEEDS)
    mixes = drawn_mixes(block_number, length)
    turn, index = divmod(position, len(mixes))
    if not turn:
        return mixes[index]
    # Use a second generator, so that "hypothesis" and "swarm" runs differ only in their mixes.
    chooser = Random(f"digits of {seed}")
    return [chooser.choice(pair) for pair in zip(mixes[index], random_digits, strict=True)]


@lru_cache(64)
def drawn_mixes(block_number: int, length: int) -> list[Sequence[int]]:
    """Return the mixes of a block, without any that closely resembles an earlier one."""
    mixes: list[Sequence[int]] = []

    def keep_if_new(mix: Sequence[int]) -> None:
        if all(sum(map(ne, mix, earlier)) > length // 2 for earlier in mixes):
            mixes.append(mix)

    hypothesis_guide.draw_mixes(keep_if_new, Random(block_number), length, BLOCK_EXAMPLES)
    return mixes
