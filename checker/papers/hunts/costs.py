"""Estimate how much more traffic a changed protocol sends than the original, with error margins.

The data are pairs. The relative change is the ratio of the two totals, since a mean of ratios would
overweight tiny runs. Its confidence interval comes from the jackknife, which leaves out one pair at
a time. The usual formula (the delta method) is too narrow for a few pairs of skewed data.

The summary is JSON, so that `compare` and the report of a sweep print the same figures.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cache
from math import cos, pi, sin, sqrt, tan
from statistics import fmean, pstdev, stdev
from typing import Any

from .pairs import Pair, Traffic

CONFIDENCE = 0.95
UNITS = ("messages", "bytes")  # in the order of `Traffic`
# Results are also grouped by the number of brokers: up to this many, then up to 8, 16 and so on.
SMALLEST_BAND = 4
MAX_FREEDOM = 1_000  # with more degrees of freedom, Student's t falls by only 0.1%


def summarize_costs(pairs: Sequence[Pair]) -> dict[str, Any]:
    """Return the comparison of traffic over all pairs, and for each range of network sizes."""
    bands: dict[int, list[Pair]] = {}
    for pair in sorted(pairs, key=lambda pair: pair.brokers):
        bands.setdefault((max(pair.brokers, SMALLEST_BAND) - 1).bit_length(), []).append(pair)
    sizes = [
        {"brokers": [band[0].brokers, band[-1].brokers], **compare_group(band)}
        for band in bands.values()
    ]
    return {"confidence": CONFIDENCE, **compare_group(pairs), "sizes": sizes}


def compare_group(pairs: Sequence[Pair]) -> dict[str, Any]:
    kept = [pair for pair in pairs if pair.dropout is None]
    dropouts = Counter(pair.dropout for pair in pairs if pair.dropout is not None)
    kinds = sorted({name for pair in kept for name in (*pair.base, *pair.variant)})
    return {
        "seeds": len(pairs),
        "pairs": len(kept),
        "dropped": dict(sorted(dropouts.items())),
        **compare_kinds(kept, kinds),
        "kinds": [{"kind": name, **compare_kinds(kept, [name])} for name in kinds],
    }


def compare_kinds(pairs: Sequence[Pair], kinds: Sequence[str]) -> dict[str, Any]:
    """Return the estimates for "messages" and "bytes", summed over these kinds of message.

    Both are None if there are no pairs.
    """

    def total(traffic: Traffic, unit: int) -> int:
        return sum(traffic[name][unit] for name in kinds if name in traffic)

    if not pairs:
        return dict.fromkeys(UNITS)
    return {
        name: estimate([(total(pair.base, unit), total(pair.variant, unit)) for pair in pairs])
        for unit, name in enumerate(UNITS)
    }


def estimate(amounts: Sequence[tuple[int, int]]) -> dict[str, Any]:
    """Return the means of the (base, variant) amounts, and their absolute and relative difference.

    Each margin is half the width of a confidence interval, or None if there are too few data.
    """
    base = sum(amount for amount, _ in amounts)
    variant = sum(amount for _, amount in amounts)
    differences = [after - before for before, after in amounts]
    count = len(amounts)
    margin = student_t(count - 1) * stdev(differences) / sqrt(count) if count > 1 else None
    return {
        "base": base / count,
        "variant": variant / count,
        "differing_pairs": sum(map(bool, differences)),
        "difference": fmean(differences),
        "difference_margin": margin,
        "change": variant / base - 1 if base else None,
        "change_margin": ratio_margin(Counter(amounts)),
    }


def ratio_margin(amounts: Counter[tuple[int, int]]) -> float | None:
    """Return the jackknife's margin of error for the variant's total divided by the base's.

    `amounts` counts how often each (base, variant) pair occurred. None means too few data.
    """
    # A pair of zeros tells nothing of the ratio.
    telling = Counter({pair: n for pair, n in amounts.items() if any(pair)})
    if sum(n for (before, _), n in telling.items() if before) < 2:
        return None
    base = sum(before * n for (before, _), n in telling.items())
    variant = sum(after * n for (_, after), n in telling.items())
    without_each = ((variant - after) / (base - before) for before, after in telling.elements())
    freedom = telling.total() - 1
    return student_t(freedom) * sqrt(freedom) * pstdev(without_each)


@cache
def student_t(freedom: int) -> float:
    """Return the t for which P(|T| < t) is CONFIDENCE, with these degrees of freedom."""
    if freedom > MAX_FREEDOM:
        return student_t(MAX_FREEDOM)
    low, high = 0.0, pi / 2
    for _ in range(40):
        angle = (low + high) / 2
        if central_probability(angle, freedom) < CONFIDENCE:
            low = angle
        else:
            high = angle
    return sqrt(freedom) * tan(high)


def central_probability(angle: float, freedom: int) -> float:
    """Return P(|T| < t) for t = sqrt(freedom) tan(angle), which is a finite series in cosines."""
    is_odd = freedom % 2 == 1
    term = cos(angle) if is_odd else 1.0
    series = 0.0
    for power in range(freedom % 2, freedom - 1, 2):
        series += term
        term *= cos(angle) ** 2 * (power + 1) / (power + 2)
    return (angle + sin(angle) * series) * 2 / pi if is_odd else sin(angle) * series
