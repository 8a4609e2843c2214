"""Computes failure rates with their intervals, and compares the rates of a variant and its base.

The rates come from random runs. Only totals are compared, since one seed gives the two protocols
different runs. A difference counts if its 95% confidence interval excludes zero. That test is
conservative: it assumes independent samples, though both protocols run on the same networks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from math import hypot
from typing import Any

from roamcheck.checker.support.confidence import wilson_interval
from roamcheck.checker.sweeps.schema import Row

ANY = "any failure"  # no property has a space in its name


def with_rate(row: Row) -> dict[str, Any]:
    """Return `row` with its violation rate and the 95% Wilson confidence interval."""
    low, high = wilson_interval(row["violated"], row["searches"])
    return {**row, "rate": row["violated"] / row["searches"], "low": low, "high": high}


def compare_failures(variant: Row, base: Row) -> dict[str, Any] | None:
    """Return the variant's and the base's counts of failing seeds, in total and by property.

    Return None if either has no seed that ran without an error.
    """
    seeds = {
        "base": base["seeds"] - base["errors"],
        "variant": variant["seeds"] - variant["errors"],
    }
    if not all(seeds.values()):
        return None

    def compared(before: int, after: int) -> dict[str, Any]:
        change = trend(before, seeds["base"], after, seeds["variant"])
        return {"base": before, "variant": after, "trend": change}

    before, after = seeds_by_property(base), seeds_by_property(variant)
    return {
        "seeds": seeds,
        "failing": compared(base["cut_short"], variant["cut_short"]),
        "properties": {
            name: compared(before[name], after[name]) for name, _ in (before + after).most_common()
        },
    }


def seeds_by_property(hunt: Row) -> Counter[str]:
    seeds = Counter[str]()
    for kind in hunt["failures"]:
        seeds[kind["property"]] += kind["seeds"]
    return seeds


def failure_rates(hunt: Row, checked: Sequence[str]) -> dict[str, Row]:
    """Return the share of runs with ANY failure, and with a failure of each checked property."""
    runs = hunt["seeds"] - hunt["errors"]
    if not runs:
        return {}
    counts = {ANY: hunt["cut_short"], **dict.fromkeys(checked, 0), **seeds_by_property(hunt)}
    return {name: with_rate({"violated": n, "searches": runs}) for name, n in counts.items()}


def trend(before: int, seeds_before: int, after: int, seeds_after: int) -> str:
    """Return whether `after` is "fewer" or "more" failures per seed than `before`, or "unclear".

    The test is Newcombe's interval, which combines the two rates' Wilson intervals.
    """
    old = with_rate({"violated": before, "searches": seeds_before})
    new = with_rate({"violated": after, "searches": seeds_after})
    lower, higher = sorted((old, new), key=lambda row: row["rate"])
    margin = hypot(lower["high"] - lower["rate"], higher["rate"] - higher["low"])
    if higher["rate"] - lower["rate"] <= margin:
        return "unclear"
    return "fewer" if lower is new else "more"
