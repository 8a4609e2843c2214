"""Choose the next step of a random run, with a probability proportional to the step's weight."""

from __future__ import annotations

import sys
from bisect import bisect
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import accumulate
from random import Random

from roamcheck.model.interface import Model

Weights = Mapping[int, float] | None  # by step; None if all are equally likely
# The phases of a run, as (step count at which the phase ends, weights). The counts strictly rise.
Periods = Iterator[tuple[int, Weights]]
Weigh = Callable[[Random], Periods]  # makes a run's periods from its random generator
NEVER = sys.maxsize  # the end of a run's last period


class LazyWeights(dict[int, float]):
    """One run's weights by step. A group of steps shares a weight, which is drawn on first use.

    Unused steps thus consume no random numbers, so adding them to the model does not change the
    run.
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


def weight_groups(model: Model, choose: Callable[[Sequence[bool]], bool]) -> Sequence[Hashable]:
    """Return, for each step, the group whose weight it shares during one run.

    The bundled protocols (scenarios) group steps by action. In most runs of a user's network, each
    step has its own weight, which makes single links and timers slow or fast. `choose` decides that
    for each run.
    """
    # Three in four runs of a network weight each step.
    if model.is_scenario or not choose((True, True, True, False)):
        return [step.action for step in model.steps]
    return range(len(model.steps))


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
