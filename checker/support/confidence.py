"""The confidence interval of a rate that was measured in random runs."""

from math import sqrt

Z_95 = 1.959964  # z-score of a two-sided 95% confidence interval


def wilson_interval(count: int, runs: int) -> tuple[float, float]:
    """Return the 95% Wilson score interval for an event that `count` of the `runs` showed."""
    rate = count / runs
    centre = rate + Z_95 * Z_95 / 2 / runs
    radius = Z_95 * sqrt(rate * (1 - rate) / runs + Z_95 * Z_95 / 4 / runs**2)
    scale = 1 + Z_95 * Z_95 / runs
    return max(0.0, (centre - radius) / scale), min(1.0, (centre + radius) / scale)
