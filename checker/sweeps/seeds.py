"""Validates random seeds and keeps them as ranges, so that even 100 million take little memory."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from itertools import groupby

from roamcheck.nodes.errors import UsageError

Seeds = range | tuple[int, ...]
MAX_SEEDS = 100_000_000
MAX_LISTED_SEEDS = 1_000_000  # seeds that are not one consecutive range each take driver memory


def is_consecutive(seeds: Seeds) -> bool:
    return isinstance(seeds, range) and abs(seeds.step) == 1


def validate_seeds(seeds: Seeds) -> None:
    """Raise UsageError for too many seeds, or for one that the column `seed` cannot hold."""
    if is_consecutive(seeds):
        if seeds[MAX_SEEDS:]:
            raise UsageError(f"at most {MAX_SEEDS:,} seeds are allowed")
        seeds = (*seeds[:1], *seeds[-1:])
    elif seeds[MAX_LISTED_SEEDS:]:
        raise UsageError(
            f"at most {MAX_LISTED_SEEDS:,} seeds can be listed; for more, pass range(FIRST, STOP)"
        )
    for seed in seeds:
        if type(seed) is not int or not 0 <= seed < 2**63:
            raise UsageError(f"a seed must be an integer from 0 to 2**63 - 1, got {seed!r}")


def seed_ranges(seeds: Seeds) -> list[range]:
    """Return the distinct seeds as ascending ranges."""
    if seeds and is_consecutive(seeds):
        first, last = sorted([seeds[0], seeds[-1]])
        return [range(first, last + 1)]
    # Within a run of consecutive seeds, seed minus index is constant.
    groups = groupby(enumerate(sorted({*seeds})), lambda entry: entry[1] - entry[0])
    neighbours = ([seed for _, seed in group] for _, group in groups)
    return [range(group[0], group[-1] + 1) for group in neighbours]


class RangeSet:
    """A set of integers that is stored as ranges."""

    __slots__ = ("bounds",)

    def __init__(self, ranges: Iterable[range] = ()) -> None:
        self.bounds: list[int] = []  # ascending: a start, its stop, the next start, and so on
        for numbers in ranges:
            self.add(numbers)

    def add(self, numbers: range) -> None:
        """Add a range that is not empty."""
        low = bisect_left(self.bounds, numbers.start)
        high = bisect_right(self.bounds, numbers.stop)
        self.bounds[low:high] = [
            *bound_if_outside(numbers.start, low),
            *bound_if_outside(numbers.stop, high),
        ]

    def missing(self, numbers: range) -> list[range]:
        """Return the parts of a range that are not in the set. The range is not empty."""
        low = bisect_right(self.bounds, numbers.start)
        high = bisect_left(self.bounds, numbers.stop)
        ends = [
            *bound_if_outside(numbers.start, low),
            *self.bounds[low:high],
            *bound_if_outside(numbers.stop, high),
        ]
        return [*map(range, ends[::2], ends[1::2])]


def bound_if_outside(number: int, position: int) -> list[int]:
    """Return [number] if its `position` in `RangeSet.bounds` is outside all ranges, or else []."""
    return [] if position % 2 else [number]
