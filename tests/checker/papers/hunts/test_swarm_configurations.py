"""Consecutive seeds get unlike swarm configurations, which depend on the seed alone."""

from itertools import pairwise
from operator import eq
from random import Random
from statistics import mean

import pytest

from roamcheck.checker.hunts.swarm import BLOCK_SEEDS, block_configs, swarm_digits

LENGTH = 24


def digits_of(seeds, strategy="hypothesis"):
    return [swarm_digits(strategy, seed, LENGTH, Random(seed)) for seed in seeds]


def likeness(pairs):
    return mean(sum(map(eq, first, second)) / LENGTH for first, second in pairs)


@pytest.mark.parametrize("start", [0, 1_000, BLOCK_SEEDS - 50])
def test_consecutive_seeds_are_about_as_unlike_as_random_ones(start):
    assert likeness(pairwise(digits_of(range(start, start + 100)))) < 0.2  # by chance, 1/8


def test_a_block_follows_the_configurations_of_hypothesis_and_then_varies_them():
    configs = block_configs(1, LENGTH)
    digits = digits_of(range(BLOCK_SEEDS, BLOCK_SEEDS + 2 * len(configs)))
    assert digits[: len(configs)] == configs
    assert 0.4 < likeness(zip(digits[len(configs) :], configs, strict=True)) < 0.7


def test_a_configuration_depends_on_no_other_run():
    seeds = [3, 700, 5 * BLOCK_SEEDS + 1]
    forwards = digits_of(seeds)
    block_configs.cache_clear()
    assert digits_of(reversed(seeds)) == forwards[::-1]


def test_uniform_runs_have_no_configuration():
    assert digits_of([1], "random") == [None]
