"""Two strategies for testing a model with random runs: uniform walks and swarm testing.

Neither strategy learns from earlier runs.
"""

from __future__ import annotations

from functools import partial
from random import Random

from .weights import LazyWeights, Periods, Weigh, constant, weight_groups
lazy from .strategy import Runs


def uniform(runs: Runs, seed: int) -> None:
    """Sample runs that choose uniformly among the enabled steps. Raises StopSampling."""
    sample_forever(runs, seed, lambda _: constant(None))


def swarm(runs: Runs, seed: int) -> None:
    """Sample runs that each use their own random step weights. Raises StopSampling.

    A step of weight 0 is taken only when nothing else is enabled, because some bugs need an event
    to be late or absent (Groce et al., "Swarm Testing", ISSTA 2012).
    """

    def weigh(rng: Random) -> Periods:
        groups = weight_groups(runs.model, rng.choice)
        weights = LazyWeights(groups, partial(swarm_weight, rng))
        return runs.planner.swarm_periods(weights, rng)

    sample_forever(runs, seed, weigh)


def sample_forever(runs: Runs, seed: int, weigh: Weigh) -> None:
    seeds = Random(seed)
    while True:
        runs.sample(seeds.getrandbits(64), weigh)


def swarm_weight(rng: Random) -> float:
    """Return a random weight: 0 with probability 1/4, otherwise log-uniform from 1/16 to 16."""
    return 0.0 if rng.random() < 0.25 else 4.0 ** rng.uniform(-2, 2)
