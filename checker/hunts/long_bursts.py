"""Choose the seeds and the lengths of long bursts, in hunts of variants and of networks.

A *long burst* repeats one kind of move about a thousand times, which is the usual limit of a real
queue. It costs as much as a hundred usual runs. So a hunt makes one for each pattern of burst, and
not for each limit, and ends it as soon as more repeats could show nothing new.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from roamcheck.nodes.limits.growth import Growth
from roamcheck.nodes.limits.reading import Limit

from .bursts import MAX_LIMIT, USUAL_LIMITS, longest_burst

MAX_LONG_LIMIT = 1_100  # the largest limit that a long burst passes
LENGTH = MAX_LONG_LIMIT + 2  # `len(queue) > LIMIT` lets one more in
# One seed for each pattern. All lie within a hunt of 20 runs, and none makes a usual burst.
SEEDS = 3, 8, 11, 13, 16, 18
# `--seed` jumps far ahead, so the seeds recur: in any 200 runs if the code shows a large limit, and
# otherwise once in a hunt of the default length. Primes keep clear of the other kinds of run.
PERIOD = 199
PERIOD_WITHOUT_LIMITS = 1_999
STEPS_PER_REPEAT = 20  # on average; a burst that takes more is cut short
FIRST_LOOK = 16  # repeats, before the nodes are first measured


def long_limits(limits: Iterable[Limit]) -> list[int]:
    """Return the values of the limits that only a long burst passes, in ascending order.

    A constant that bounds nothing is left out, since it is mostly a port, a size or a time.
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
    """Counts the repeats of a long burst, while a node grows or a known limit lies ahead."""

    def __init__(self, limits: Iterable[Limit], grown: Callable[[Growth], Sequence[str]]) -> None:
        """`grown` shows the nodes to a `Growth`, and returns its answer."""
        self.needed = min(max(map(longest_burst, long_limits(limits)), default=0), LENGTH)
        self.grown = grown
        self.still_growing: Sequence[str] = ()  # the attributes that grew in the last repeats

    def __iter__(self) -> Iterator[int]:
        growth = Growth()
        # To measure a node walks all of it, so the gaps double. The last gap is short, or else a
        # table that has just filled would count as growing.
        looks = {FIRST_LOOK << doublings for doublings in range(7)} | {LENGTH - 2}
        for count in range(LENGTH):
            if count in looks and not self.grown(growth) and count >= self.needed:
                return
            yield count
        self.still_growing = self.grown(growth)


def least_repeats(fails: Callable[[int], bool], repeats: int, limits: Iterable[Limit]) -> int:
    """Return a number of repeats with which a burst fails, while it does not with one fewer.

    The burst is known to fail with `repeats`. The answer is mostly a limit plus one, so two tries
    spare the ten of a bisection. The search ends early at a number that is not long, since the
    usual shrinkers take over from there.
    """
    values = long_limits(limits)[::-1]
    guesses = [USUAL_LIMITS[-1], *(value + more for value in values for more in (1, 0, 2, -1))]
    passing = 0
    while passing + 1 < repeats and is_long(repeats):
        tried = next((n for n in guesses if passing < n < repeats), (passing + repeats) // 2)
        if fails(tried):
            repeats = tried
        else:
            passing = tried
    return repeats
