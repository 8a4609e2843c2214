"""Turn a seed into the list of random digits that configures one test run.

The list is the run's *plan*. Each digit selects a setting, such as how often links fail. Hypothesis
draws a few plans for each block of `BLOCK_SEEDS` consecutive seeds. It sees no result of a run, so
it learns nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from operator import ne
from random import Random

from roamcheck.checker.explorer.plans import DIGIT_BITS
from roamcheck.checker.explorer.search import import_hypothesis_guide

BLOCK_EXAMPLES = 32  # the examples that Hypothesis draws for one block
BLOCK_SEEDS = 128 * BLOCK_EXAMPLES  # drawing an example costs a few runs, so seeds share them


def plan_digits(strategy: str, seed: int, length: int, rng: Random) -> Sequence[int] | None:
    """Return the `length` digits of a seed's plan, or None if the strategy has no plans.

    The digits depend only on the seed and its generator `rng`, so any process can take any seed.
    Consecutive seeds take the block's plans in turn, so one poor plan cannot waste many seeds in a
    row. A reused plan gets random digits mixed in.
    """
    if strategy == "random":
        return None
    random_digits = [rng.getrandbits(DIGIT_BITS) for _ in range(length)]
    if strategy == "swarm":
        return random_digits
    block_number, position = divmod(seed, BLOCK_SEEDS)
    plans = drawn_plans(block_number, length)
    turn, index = divmod(position, len(plans))
    if not turn:
        return plans[index]
    # Use a second generator, so that "hypothesis" and "swarm" runs differ only in their plans.
    chooser = Random(f"digits of {seed}")
    return [chooser.choice(pair) for pair in zip(plans[index], random_digits, strict=True)]


@lru_cache(64)
def drawn_plans(block_number: int, length: int) -> list[Sequence[int]]:
    """Return the plans of a block, without any that closely resembles an earlier one."""
    plans: list[Sequence[int]] = []

    def keep_if_new(plan: Sequence[int]) -> None:
        if all(sum(map(ne, plan, earlier)) > length // 2 for earlier in plans):
            plans.append(plan)

    guide = import_hypothesis_guide()
    guide.draw_plans(keep_if_new, Random(block_number), length, BLOCK_EXAMPLES)
    return plans
