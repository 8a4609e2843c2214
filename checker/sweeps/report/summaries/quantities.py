"""Estimate means, shares and quantiles from random runs, with 95% intervals and paired differences.

A run gives each quantity a weight and a sum, such as its deliveries and their total delay. The
estimate is the quotient of the totals. Runs are independent, but the values within a run are not,
so the intervals come from the jackknife over runs.

Runs are added up in `GROUPS` groups by seed, and the jackknife leaves out one group at a time. So
memory does not grow with the seeds, and two cells are paired group by group, without a join.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from itertools import accumulate
from math import hypot, sqrt, sumprod
from typing import TypedDict

from roamcheck.checker.papers.hunts.costs import CONFIDENCE, student_t

GROUPS = 101  # a prime, since seeds take mobility logs in turn, and a group should mix them
FEW_RUNS = 10
# Quantiles move in whole hops, so the errors of two cancel less than their correlation suggests.
# With this cap, the margin of their difference is about that of either quantile, or more.
MAX_CORRELATION = 0.5
QUANTILES = {"median": Fraction(1, 2), "95th percentile": Fraction(19, 20)}


class Interval(TypedDict):
    """An estimate and its 95% interval. The ends are None if one run cannot give them."""

    estimate: float
    low: float | None
    high: float | None


class Quantity(Interval):
    """One column of a cell. A share is in percent."""

    name: str
    unit: str  # "s", "%" or ""
    runs: int  # that had something to measure
    difference: Interval | None  # from the cell's baseline, on the same seeds


@dataclass
class Sums:
    """The totals of a group of runs. They are exact, so the order of the rows cannot matter."""

    runs: int = 0
    weight: Fraction | int = 0
    total: Fraction | int = 0

    def add(self, runs: int, weight: Fraction | int, total: Fraction | int) -> None:
        self.runs += runs
        self.weight += weight
        self.total += total


type Groups = Mapping[int, Sums]
type Samples = Mapping[int, Counter[float]]  # by group, how often each value occurred


@dataclass
class QuantityTally:
    """One cell's sums and samples, by a column's heading and then by group."""

    sums: dict[str, dict[int, Sums]] = field(default_factory=dict)
    samples: dict[str, dict[int, Counter[float]]] = field(default_factory=dict)

    def sums_of(self, heading: str) -> dict[int, Sums]:
        return self.sums.setdefault(heading, defaultdict(Sums))

    def samples_of(self, heading: str) -> dict[int, Counter[float]]:
        return self.samples.setdefault(heading, defaultdict(Counter))

    def add(
        self,
        seed: int,
        pairs: Mapping[str, Sequence[float]],
        samples: Mapping[str, Iterable[float]],
    ) -> None:
        for heading, (weight, total) in pairs.items():
            if weight:
                self.sums_of(heading)[seed % GROUPS].add(1, exact(weight), exact(total))
        for heading, values in samples.items():
            if values:
                self.samples_of(heading)[seed % GROUPS].update(values)

    def merge(self, other: QuantityTally) -> None:
        for heading, groups in other.sums.items():
            for group, each in groups.items():
                self.sums_of(heading)[group].add(each.runs, each.weight, each.total)
        for heading, samples in other.samples.items():
            for group, values in samples.items():
                self.samples_of(heading)[group].update(values)

    def quantity(self, heading: str, base: QuantityTally | None, step: float = 0) -> Quantity:
        """Return a mean or a share. A run that no seed drew may differ by at least `step`."""
        groups = self.sums[heading]
        is_share = heading.endswith(" (%)")
        if heading.endswith(" (s)") and heading not in self.samples and runs_of(groups) < FEW_RUNS:
            # Most hand-overs take a few hops, but a rare one waits as long as any event does.
            step = max((max(v) for s in self.samples.values() for v in s.values()), default=0)
        difference = None
        if base is not None:
            difference = mean_difference(groups, base.sums.get(heading, {}), is_share, step)
        return named(heading, mean_interval(groups, is_share, step), runs_of(groups), difference)

    def quantiles(self, heading: str, base: QuantityTally | None) -> dict[str, Quantity]:
        """Return the quantiles of the values of all runs together, by their headings."""
        samples = self.samples.get(heading, {})
        before = {} if base is None else base.samples.get(heading, {})
        runs = runs_of(self.sums[heading])
        return {
            f"{word} {heading}": named(
                f"{word} {heading}",
                quantile(samples, level)[0],
                runs,
                quantile_difference(samples, before, level),
            )
            for word, level in QUANTILES.items()
            if samples
        }


def exact(number: float) -> Fraction | int:
    return int(number) if number.is_integer() else Fraction(number)  # an int adds faster


def named(heading: str, interval: Interval, runs: int, difference: Interval | None) -> Quantity:
    name, _, unit = heading.removesuffix(")").partition(" (")
    return {"name": name, "unit": unit, **interval, "runs": runs, "difference": difference}


def runs_of(groups: Groups) -> int:
    return sum(each.runs for each in groups.values())


def unseen_share(runs: int) -> float:
    """Return how common a kind of run can be that no seed drew: about 3 / `runs`."""
    return float(1 - (1 - CONFIDENCE) ** (1 / runs))


def with_floor(margin: float, runs: int, unusual_runs: int, scale: float = 1) -> float:
    """Return the margin of error, raised to a minimum if the runs vary too little to estimate it.

    That is so if `margin` is 0, or if only a few runs (`unusual_runs`) differ from the rest. The
    minimum allows for runs that no seed drew, and that differ by `scale` (the rule of three).
    """
    if unusual_runs >= FEW_RUNS and margin:
        return margin
    return max(margin, scale * unseen_share(runs))


def jackknife(groups: Groups) -> tuple[float, list[float]]:
    """Return the estimate, and how far each group's pseudo-value lies from it, in order of group.

    With equal weights, a pseudo-value is simply the group's mean. A single group has none.
    """
    weight = sum(each.weight for each in groups.values())
    total = sum(each.total for each in groups.values())
    ratio = Fraction(total, weight)
    others = len(groups) - 1
    parts = [groups[group] for group in sorted(groups)] if others else []
    without = (Fraction(total - each.total, weight - each.weight) for each in parts)
    return float(ratio), [float(others * (ratio - each)) for each in without]


def margins(deviations: Collection[float]) -> tuple[float, float]:
    """Return the margins of error below and above a mean, from its sample's `deviations`.

    Student's margin is too small on the side of a long tail, which a small sample underrates. So
    each side also allows for unseen runs as extreme as the farthest one on that side, and the
    side of the longer tail gets its excess again. The tests simulate the coverage.
    """
    count = len(deviations)
    if count < 2:
        return 0, 0
    margin = student_t(count - 1) * hypot(*deviations) / sqrt(count * (count - 1))
    unseen = unseen_share(count)
    down, up = unseen * abs(min(deviations)), unseen * abs(max(deviations))
    return hypot(margin, down) + max(0, down - up), hypot(margin, up) + max(0, up - down)


def mean_interval(groups: Groups, is_share: bool, step: float) -> Interval:
    estimate, deviations = jackknife(groups)
    if not (deviations or is_share):
        return {"estimate": estimate, "low": None, "high": None}
    unusual = sum(each.total != 0 for each in groups.values())
    if is_share:
        unusual = min(unusual, sum(each.total < 100 * each.weight for each in groups.values()))
    scale = 100 if is_share else step
    below, above = (with_floor(m, runs_of(groups), unusual, scale) for m in margins(deviations))
    low, high = estimate - below, estimate + above
    if all(each.total >= 0 for each in groups.values()):
        low = max(low, 0.0)
    return {"estimate": estimate, "low": low, "high": min(high, 100.0) if is_share else high}


def mean_difference(after: Groups, before: Groups, is_share: bool, step: float) -> Interval | None:
    """Return how much one mean exceeds another, in the groups that both have."""
    after = {group: each for group, each in after.items() if group in before}
    before = {group: before[group] for group in after}
    if not after:
        return None
    (new, of_new), (old, of_old) = jackknife(after), jackknife(before)
    estimate = new - old
    if not of_new:
        return {"estimate": estimate, "low": None, "high": None}
    differing = sum(
        each.total * before[group].weight != before[group].total * each.weight
        for group, each in after.items()
    )
    # An unseen pair of runs may differ by as much as the runs of one cell do.
    scale = 100 if is_share else max(step, *map(abs, of_new + of_old))
    runs = min(runs_of(after), runs_of(before))
    paired = margins([a - b for a, b in zip(of_new, of_old, strict=True)])
    below, above = (with_floor(margin, runs, differing, scale) for margin in paired)
    low, high = estimate - below, estimate + above
    if is_share:
        low, high = max(low, -100.0), min(high, 100.0)
    return {"estimate": estimate, "low": low, "high": high}


def quantile(samples: Samples, level: Fraction) -> tuple[Interval, list[float]]:
    """Return a quantile with Woodruff's interval, and the deviations that the interval rests on.

    The share of the values up to the quantile has a margin of error. The interval's ends are the
    quantiles at `level` minus and plus that margin.
    """
    pooled = Counter[float]()
    for each in samples.values():
        pooled.update(each)
    values = sorted(pooled)
    ranks = [*accumulate(map(pooled.__getitem__, values))]

    def at(share: Fraction | float) -> float:
        return values[min(bisect_left(ranks, share * ranks[-1]), len(values) - 1)]

    estimate = at(level)

    def share_deviations(has_ties: bool) -> list[float]:
        groups = {}
        for group, each in samples.items():
            less = sum(n for value, n in each.items() if value < estimate)
            groups[group] = Sums(1, each.total(), less + has_ties * each[estimate])
        return jackknife(groups)[1]

    # Times are whole hops, so many values equal the quantile. Count them on either side.
    deviations = max(share_deviations(True), share_deviations(False), key=margins)
    if not deviations:
        return {"estimate": estimate, "low": None, "high": None}, []
    below, above = margins(deviations)
    return {"estimate": estimate, "low": at(level - above), "high": at(level + below)}, deviations


def quantile_difference(after: Samples, before: Samples, level: Fraction) -> Interval | None:
    """Return how much one quantile exceeds another, in the groups that both have.

    The two intervals are combined by Newcombe's method for paired samples.
    """
    if not (shared := after.keys() & before.keys()):
        return None
    (new, of_new), (old, of_old) = (
        quantile({group: side[group] for group in shared}, level) for side in (after, before)
    )
    estimate = new["estimate"] - old["estimate"]
    if new["low"] is None or new["high"] is None or old["low"] is None or old["high"] is None:
        return {"estimate": estimate, "low": None, "high": None}
    correlation = sumprod(of_new, of_old) / (hypot(*of_new) * hypot(*of_old) or 1)
    correlation = min(correlation, MAX_CORRELATION)

    def combined(a: float, b: float) -> float:
        return sqrt(a * a + b * b - 2 * correlation * a * b)

    below = combined(new["estimate"] - new["low"], old["high"] - old["estimate"])
    above = combined(new["high"] - new["estimate"], old["estimate"] - old["low"])
    return {"estimate": estimate, "low": estimate - below, "high": estimate + above}
