"""Choose which random runs repeat one action about a thousand times, and when they stop.

Real queues often hold about a thousand items, so it takes a long burst to overflow one. A long
burst costs as much as a hundred usual runs, too much to try every size limit in the user's code.
Instead, bursts are planned by *pattern*, such as publishing while a peer is away. A burst ends
early once the nodes' data has stopped growing and all known limits are passed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from roamcheck.checker.support.interrupts import check_interrupt, never
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.nodes.limits.growth import Growth
from roamcheck.nodes.limits.reading import MAX_LIMIT, MAX_LONG_LIMIT, Limit

from .bursts import USUAL_LIMITS, longest_burst

LENGTH = MAX_LONG_LIMIT + 2  # a queue that tests `len(queue) > LIMIT` holds one extra item
# One seed for each pattern. All are among the first 20, and none is used by `bursts.py`.
SEEDS = 3, 8, 11, 13, 16, 18
# The number of seeds after which long bursts recur, since `--seed` may skip the low `SEEDS`.
# `PERIOD` applies if the code has a large limit. The longer period fits once into the default
# number of runs. Both are prime, to avoid coinciding with other special runs.
PERIOD = 199
PERIOD_WITHOUT_LIMITS = 1_999
STEPS_PER_REPEAT = 20  # on average; a burst that takes more is cut short
ROUND_LIMITS = 1_000, 1_024, 512, 500, 256  # guesses for a limit not found in the code
NAMED_ATTRIBUTES = 2  # in the note on growth, which should fit one row
FIRST_LOOK = 16  # the number of repeats before the nodes' sizes are first measured
# The number of repeats between the last two measurements of the nodes. It is small, or a table that
# has just filled up would seem to be still growing.
LAST_GAP = 2


def long_limits(limits: Iterable[Limit]) -> list[int]:
    """Return the values of the limits that only a long burst passes, in ascending order.

    Constants not used as bounds are left out, since most are ports, sizes or times.
    """
    values = {limit.value for limit in limits if limit.is_bound}
    return sorted(value for value in values if MAX_LIMIT < value <= MAX_LONG_LIMIT)


def period(limits: Iterable[Limit]) -> int:
    return PERIOD if long_limits(limits) else PERIOD_WITHOUT_LIMITS


def turn(seed: int, limits: Iterable[Limit]) -> int | None:
    """Return the index of the pattern of a seed's long burst, or None if the seed makes none."""
    phase = seed % period(limits)
    return SEEDS.index(phase) if phase in SEEDS else None


def is_long(repeats: int) -> bool:
    """Return whether a burst is too long for the usual shrinkers, which try to drop each move."""
    return repeats > MAX_LIMIT


class Repeats:
    """Counts a burst's repeats. Stops early once the nodes stop growing and all limits are
    passed.
    """

    def __init__(
        self,
        limits: Iterable[Limit],
        grown: Callable[[Growth], Sequence[str]],
        is_late: Callable[[], bool] = never,
    ) -> None:
        """Set up the iterator.

        `grown` measures the nodes, and returns the attributes that have reached a new size.
        `is_late` tells whether the burst has used up its steps.
        """
        self.needed = min(max(map(longest_burst, long_limits(limits)), default=0), LENGTH)
        self.grown = grown
        self.is_late = is_late
        self.growth = Growth()
        self.still_growing: Sequence[str] = ()  # the attributes that grew in the last repeats

    def __iter__(self) -> Iterator[int]:
        growth = self.growth
        looks = {FIRST_LOOK << doublings for doublings in range(7)}  # measuring is costly
        count = 0
        while count < LENGTH - LAST_GAP and not self.is_late():
            if count in looks and not self.grown(growth) and count >= self.needed:
                return
            yield count
            count += 1
        self.grown(growth)
        yield from range(count, count + LAST_GAP)
        self.grown(growth)
        self.still_growing = growth.rising


class Threshold(NamedTuple):
    """A failing and a passing length of one burst, both tested. JSON uses these field names."""

    fails_with: int
    passes_with: int | None  # None if shrinking was stopped before a shorter burst had passed

    def describe(self) -> str:
        text = f"fails with {self.fails_with:,} in a row"
        return f"{text}, and not with {self.passes_with:,}" if self.passes_with else text


def find_threshold(
    fails: Callable[[int], bool], repeats: int, limits: Iterable[Limit]
) -> Threshold | None:
    """Find the length at which a burst begins to fail, given that it fails with `repeats`.

    The last call of `fails` that returns true has the length `fails_with`. Return None if a short
    burst fails too, since the usual shrinkers then do better. An interrupt ends the search early.
    """
    short = USUAL_LIMITS[-1]
    # The threshold is usually next to a limit, so try those lengths first. Bisection would take ten
    # tries.
    values = [*long_limits(limits)[::-1], *ROUND_LIMITS]
    guesses = [value + more for value in values for more in (1, 0, -1, 2)]
    if repeats < LENGTH:  # the burst probably stopped as soon as it failed
        guesses.insert(0, repeats - 1)
    guesses.insert(0, short)
    passing = 0
    with shrinking():
        while repeats > max(short, passing + 1):
            check_interrupt()
            tried = next((n for n in guesses if passing < n < repeats), (passing + repeats) // 2)
            if fails(tried):
                repeats = tried
            else:
                passing = tried
    return Threshold(repeats, passing or None) if repeats > short else None


def growth_note(names: Iterable[str], repeats: int = LENGTH) -> str:
    """Return the report's note on attributes that were still growing when a burst ended."""
    shown = sorted(names)
    if len(shown) > NAMED_ATTRIBUTES:
        shown[NAMED_ATTRIBUTES - 1 :] = [f"{len(shown) - NAMED_ATTRIBUTES + 1} more"]
    subject = " and ".join(filter(None, (", ".join(shown[:-1]), shown[-1])))
    return f"{subject} still grew after {repeats:,} in a row"
