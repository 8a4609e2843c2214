"""Consecutive seeds get unlike plans, which come from Hypothesis and depend on the seed alone."""

from itertools import pairwise
from operator import eq
from random import Random
from statistics import mean

import pytest

from roamcheck.checker.hunts.plans import BLOCK_SEEDS, drawn_plans, plan_digits

LENGTH = 24


def digits_of(seeds, strategy="hypothesis"):
    return [plan_digits(strategy, seed, LENGTH, Random(seed)) for seed in seeds]


def likeness(pairs):
    return mean(sum(map(eq, first, second)) / LENGTH for first, second in pairs)


@pytest.mark.parametrize("start", [0, 1_000, BLOCK_SEEDS - 50])
def test_consecutive_seeds_are_about_as_unlike_as_random_ones(start):
    assert likeness(pairwise(digits_of(range(start, start + 100)))) < 0.2  # by chance, 1/8


def test_a_block_follows_the_plans_of_hypothesis_and_then_varies_them():
    plans = drawn_plans(1, LENGTH)
    digits = digits_of(range(BLOCK_SEEDS, BLOCK_SEEDS + 2 * len(plans)))
    assert digits[: len(plans)] == plans
    assert 0.4 < likeness(zip(digits[len(plans) :], plans, strict=True)) < 0.7


def test_a_plan_depends_on_no_other_run():
    seeds = [3, 700, 5 * BLOCK_SEEDS + 1]
    forwards = digits_of(seeds)
    drawn_plans.cache_clear()
    assert digits_of(reversed(seeds)) == forwards[::-1]


def test_uniform_runs_have_no_plan():
    assert digits_of([1], "random") == [None]
