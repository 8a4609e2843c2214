"""The ratios, intervals and medians of a measurement of delivery."""

import statistics
from collections import Counter

import pytest

from roamcheck.checker.papers.hunts.costs import ratio_margin
from roamcheck.checker.sweeps.report.summaries.delivery import gain, median, share


def floor_of(runs):
    """Return the share of runs that so many seeds miss with a probability of 5%."""
    return 1 - 0.05 ** (1 / runs)


@pytest.mark.parametrize("values", [[7], [1, 4], [1, 2, 9], [1, 1, 4, 9], [2, 2, 2, 5, 9, 9]])
def test_the_median_of_a_histogram(values):
    assert median(Counter(values))["median"] == statistics.median(values)


@pytest.mark.parametrize(
    ("runs", "ratio", "low", "high"),
    [
        ({(2, 2): 10, (0, 0): 5}, 1, 1 - floor_of(10), 1),
        ({(2, 0): 10}, 0, 0, floor_of(10)),
        ({(2, 1): 20}, 0.5, 0.5 - floor_of(20), 0.5 + floor_of(20)),
    ],
)
def test_equal_runs_have_the_floor_as_their_margin(runs, ratio, low, high):
    assert share(Counter(runs)) == pytest.approx({"ratio": ratio, "low": low, "high": high})


@pytest.mark.parametrize("unusual", [9, 10])
def test_ten_unusual_runs_are_enough_for_their_own_margin(unusual):
    runs = Counter({(100, 100): 40, (100, 99): unusual})
    margin = ratio_margin(runs) if unusual == 10 else floor_of(49)
    assert share(runs)["ratio"] - share(runs)["low"] == pytest.approx(margin)
    pairs = Counter({(100, 0): 40, (100, 1): unusual})
    assert gain(pairs) == pytest.approx({"difference": 1 - share(runs)["ratio"], "margin": margin})


def test_runs_without_events_have_no_share():
    assert share(Counter({(0, 0): 3})) is None
