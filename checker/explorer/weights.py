"""The weights by which a run draws its steps, on the graph or on live objects."""

from __future__ import annotations

import sys
from bisect import bisect
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import accumulate
from random import Random

Weights = Mapping[int, float] | None  # by step; None if all are equally likely
# The parts of a run: the length at which each ends, in strictly ascending order, and its weights.
Periods = Iterator[tuple[int, Weights]]
Weigh = Callable[[Random], Periods]  # starts a run's weights, given its random numbers
NEVER = sys.maxsize  # the end of a run's last period


class LazyWeights(dict[int, float]):
    """The weights of one run, by step. That of a group is drawn when the run first meets it.

    So a run stays the same when a rebuild of the model adds steps that it never meets.
    """

    def __init__(self, groups: Sequence[Hashable], draw: Callable[[], float]) -> None:
        self.groups = groups
        self.draw = draw
        self.by_group: dict[Hashable, float] = {}

    def __missing__(self, step: int) -> float:
        group = self.groups[step]
        if group not in self.by_group:
            self.by_group[group] = self.draw()
        return self.setdefault(step, self.by_group[group])


def constant(weights: Weights) -> Periods:
    """Return the periods of a run whose weights never change."""
    return iter([(NEVER, weights)])


def draw(steps: Sequence[int], weights: Weights, fraction: float) -> int:
    """Return one of `steps`, given a random number below 1.

    A step of weight 0 is drawn only if all have that weight.
    """
    if weights is not None and len(steps) > 1:
        sums = [*accumulate(map(weights.__getitem__, steps))]
        if sums[-1]:
            return steps[bisect(sums, fraction * sums[-1], 0, len(steps) - 1)]
    return steps[int(fraction * len(steps))]
