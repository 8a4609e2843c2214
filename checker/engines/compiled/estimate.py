"""Estimate the size of the state space from the sizes of the completed BFS levels."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from math import exp, log

FITTED_LEVELS = 8
MAX_PROJECTED_LEVELS = 10_000


def estimate_total_states(sizes: Sequence[int]) -> int | None:
    """Extrapolate the total by a least-squares line through the levels' log growth rates.

    Returns None if there are too few levels or the growth is not slowing down.
    """
    recent = sizes[-FITTED_LEVELS - 1 :]
    if len(recent) <= FITTED_LEVELS or min(recent) <= 0:
        return None
    growth = [log(after / before) for before, after in pairwise(recent)]
    middle, mean = (FITTED_LEVELS - 1) / 2, sum(growth) / FITTED_LEVELS
    slope = sum((i - middle) * (g - mean) for i, g in enumerate(growth)) / sum(
        (i - middle) ** 2 for i in range(FITTED_LEVELS)
    )
    if slope >= 0:
        return None
    total, size, rate = (
        float(sum(sizes)),
        float(recent[-1]),
        mean + slope * (FITTED_LEVELS - middle),
    )
    for _ in range(MAX_PROJECTED_LEVELS):
        size *= exp(min(rate, 50.0))
        rate += slope
        if size < 1:
            break
        total += size
        if total > 1e15:
            return None
    return int(total)
