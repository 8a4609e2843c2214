"""The intervals of means, shares and quantiles hold the truth in about 95% of simulated sweeps."""

from math import log
from random import Random
from statistics import fmean

import pytest

from roamcheck.checker.sweeps.comparison.verdict import count_margin
from roamcheck.checker.sweeps.report.summaries.quantities import QuantityTally

SWEEPS = 200
LEAST_COVERAGE = 0.9  # three standard errors below 95%, with so many sweeps


def tally_of(pairs, heading="x"):
    tally = QuantityTally()
    for seed, pair in enumerate(pairs):
        tally.add(seed, {heading: pair}, {})
    return tally


def sampled(runs):
    tally = QuantityTally()
    for seed, values in enumerate(runs):
        tally.add(seed, {"delay (s)": (len(values), sum(values))}, {"delay (s)": values})
    return tally


def coverage(truth, draw):
    rng = Random(1)
    intervals = [draw(rng) for _ in range(SWEEPS)]
    return fmean(each["low"] - 1e-9 <= truth <= each["high"] + 1e-9 for each in intervals)


def served(rng):
    """Most runs serve every hand-over, and one in ten serves none."""
    count = rng.randint(1, 6)
    return count, 100 * count * (rng.random() < 0.9)


def skewed(rng):
    count = rng.randint(1, 9)
    return count, count * rng.expovariate(1 / 3)


# By heading, the truth and a function that draws a run's weight and sum.
MEANS = {
    "symmetric": (5, lambda rng: (1, rng.gauss(5, 2))),
    "skewed": (3, skewed),
    "rare": (0.1, lambda rng: (1, rng.random() < 0.1)),
    "served (%)": (90, served),
    "even (%)": (50, lambda rng: (1, 100 * (rng.random() < 0.5))),
}


@pytest.mark.parametrize("runs", [10, 40])
@pytest.mark.parametrize("heading", MEANS)
def test_a_mean_is_covered(heading, runs):
    truth, run = MEANS[heading]

    def draw(rng):
        tally = tally_of([run(rng) for _ in range(runs)], heading)
        return tally.quantity(heading, None, step=heading == "rare")

    assert coverage(truth, draw) >= LEAST_COVERAGE


@pytest.mark.parametrize("runs", [10, 40])
@pytest.mark.parametrize("chance", [0.1, 1])
def test_a_paired_difference_is_covered(chance, runs):
    def draw(rng):
        before = [(1, rng.gauss(20, 3)) for _ in range(runs)]
        after = [(1, x + rng.expovariate(1) * (rng.random() < chance)) for _, x in before]
        return tally_of(after).quantity("x", tally_of(before))["difference"]

    assert coverage(chance, draw) >= LEAST_COVERAGE


def delays(rng):
    """Return a run's delays. Each is exponential with mean 1, and a run's are alike."""
    shared = rng.expovariate(1)
    return [shared if rng.random() < 0.3 else rng.expovariate(1) for _ in range(12)]


@pytest.mark.parametrize(("word", "level"), [("median", 0.5), ("95th percentile", 0.95)])
def test_a_quantile_and_its_difference_are_covered(word, level):
    heading, truth = f"{word} delay (s)", -log(1 - level)

    def draw(rng):
        before = [delays(rng) for _ in range(12)]
        after = [[2 * (x if rng.random() < 0.7 else rng.expovariate(1)) for x in r] for r in before]
        return sampled(after).quantiles("delay (s)", sampled(before))[heading]

    assert coverage(2 * truth, draw) >= LEAST_COVERAGE
    assert coverage(truth, lambda rng: draw(rng)["difference"]) >= LEAST_COVERAGE


@pytest.mark.parametrize("runs", [10, 40])
@pytest.mark.parametrize("chance", [0.03, 0.1, 0.5])
def test_the_margin_of_duplicates_in_compare_is_covered(chance, runs):
    def draw(rng):
        pairs = [(0, rng.randint(1, 3) * (rng.random() < chance)) for _ in range(runs)]
        difference = fmean(after for _, after in pairs)
        margin = count_margin(pairs, difference)
        assert margin > 0
        return {"low": difference - margin, "high": difference + margin}

    assert coverage(2 * chance, draw) >= LEAST_COVERAGE


@pytest.mark.parametrize("hits", [[100], [0, 0], [100] * 12, [0, 100, 100], [100] * 500])
def test_a_share_has_a_positive_width_within_its_range(hits):
    share = tally_of([(1, hit) for hit in hits], "x (%)").quantity("x (%)", None)
    assert share["estimate"] == pytest.approx(fmean(hits))
    assert 0 <= share["low"] < share["high"] <= 100
    assert (share["name"], share["unit"], share["runs"]) == ("x", "%", len(hits))


def test_a_few_equal_hand_overs_allow_for_one_as_long_as_the_longest_delay():
    tally = sampled([[0.1, 8.0]] * 12)
    for seed in range(12):
        tally.add(seed, {"hand-over (s)": (1, 0.1)}, {})
        high = tally.quantity("hand-over (s)", None)["high"]
        assert seed == 0 or (high > 2 if seed < 9 else high == 0.1)


def test_pairing_finds_a_difference_that_the_intervals_hide():
    rng = Random(0)
    before = [(1, rng.gauss(100, 30)) for _ in range(20)]
    after = [(1, x + rng.gauss(1, 0.1)) for _, x in before[:15]]  # five seeds are missing
    quantity = tally_of(after).quantity("x", tally_of(before))
    assert quantity["high"] - quantity["low"] > 10
    assert 0.9 < quantity["difference"]["low"] < quantity["difference"]["high"] < 1.1


def test_many_runs_give_the_plain_figures_however_they_are_merged():
    rng = Random(0)
    runs = [delays(rng) for _ in range(250)]  # more than there are groups
    whole, merged = sampled(runs), QuantityTally()
    for seed, values in reversed([*enumerate(runs)]):
        part = QuantityTally()
        part.add(seed, {"delay (s)": (len(values), sum(values))}, {"delay (s)": values})
        merged.merge(part)
    values = sorted(value for run in runs for value in run)
    assert whole.quantity("delay (s)", None)["estimate"] == pytest.approx(fmean(values))
    assert merged.quantity("delay (s)", None) == whole.quantity("delay (s)", None)
    quantiles = merged.quantiles("delay (s)", None)
    assert quantiles == whole.quantiles("delay (s)", None)
    assert [each["estimate"] for each in quantiles.values()] == [values[1499], values[2849]]
