"""Estimate the size of the state space from the sizes of the completed BFS levels."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from math import exp, log

FITTED_LEVELS = 8
MAX_PROJECTED_LEVELS = 10_000
MAX_LOG_GROWTH = 50.0  # per level; keeps `exp` from overflowing
# Give no estimate above this multiple of the states so far. If growth barely slows, the
# extrapolation can reach billions of times as many, which says nothing about the model.
MAX_PROJECTED_FACTOR = 100


def estimate_total_states(sizes: Sequence[int]) -> int | None:
    """Estimate the total number of states from `sizes`, the number in each completed BFS level.

    A line is fitted to the logarithms of the recent levels' growth rates, and extrapolated. Returns
    None if there are too few levels, or if growth is slowing too little.
    """
    recent = sizes[-FITTED_LEVELS - 1 :]
    if len(recent) <= FITTED_LEVELS or min(recent) <= 0:
        return None
    growth = [log(after / before) for before, after in pairwise(recent)]
    middle = (FITTED_LEVELS - 1) / 2
    mean = sum(growth) / FITTED_LEVELS
    covariance = sum((i - middle) * (g - mean) for i, g in enumerate(growth))
    variance = sum((i - middle) ** 2 for i in range(FITTED_LEVELS))
    slope = covariance / variance
    if slope >= 0:
        return None
    total = float(sum(sizes))
    most = MAX_PROJECTED_FACTOR * total
    size = float(recent[-1])
    rate = mean + slope * (FITTED_LEVELS - middle)  # the line's value at the next level
    for _ in range(MAX_PROJECTED_LEVELS):
        size *= exp(min(rate, MAX_LOG_GROWTH))
        rate += slope
        if size < 1:
            break
        total += size
        if total > most:
            return None
    return int(total)
