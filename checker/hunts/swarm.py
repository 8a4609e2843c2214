"""Turn a seed into the swarm configuration of one run.

A configuration is a list of digits, each of which selects a setting, such as how often links fail.
Hypothesis draws a few configurations for each block of `BLOCK_SEEDS` consecutive seeds. It sees no
result of a run, so it learns nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from operator import ne
from random import Random

from roamcheck.checker.hunts.sampling.swarm import DIGIT_BITS
lazy from roamcheck.checker.hunts.sampling import hypothesis_guide

BLOCK_EXAMPLES = 32  # the examples that Hypothesis draws for one block
BLOCK_SEEDS = 128 * BLOCK_EXAMPLES  # drawing an example costs a few runs, so seeds share them


def swarm_digits(strategy: str, seed: int, length: int, rng: Random) -> Sequence[int] | None:
    """Return the `length` digits of a seed's configuration, or None if the strategy uses none.

    The digits depend only on the seed and its generator `rng`, so any process can take any seed.
    Consecutive seeds take the block's configurations in turn, so one poor configuration cannot
    waste many seeds in a row. In a reused configuration, about half of the digits are random.
    """
    if strategy == "random":
        return None
    random_digits = [rng.getrandbits(DIGIT_BITS) for _ in range(length)]
    if strategy == "swarm":
        return random_digits
    block_number, position = divmod(seed, BLOCK_SEEDS)
    configs = block_configs(block_number, length)
    turn, index = divmod(position, len(configs))
    if not turn:
        return configs[index]
    # Use a second generator, so that "hypothesis" and "swarm" runs differ only in these digits.
    chooser = Random(f"digits of {seed}")
    return [chooser.choice(pair) for pair in zip(configs[index], random_digits, strict=True)]


@lru_cache(64)
def block_configs(block_number: int, length: int) -> list[Sequence[int]]:
    """Return the configurations of a block, without any that closely resembles an earlier one."""
    configs: list[Sequence[int]] = []

    def keep_if_new(digits: Sequence[int]) -> None:
        if all(sum(map(ne, digits, earlier)) > length // 2 for earlier in configs):
            configs.append(digits)

    hypothesis_guide.draw_configs(keep_if_new, Random(block_number), length, BLOCK_EXAMPLES)
    return configs
