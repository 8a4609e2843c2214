"""Turn a swarm configuration into the step probabilities of one random run.

The weights may change at planned step counts, which divide the run into *periods*. A
configuration can also time the faults and the environment's moves. No single choice of weights
suits all bugs, so the configurations vary:

* A bug that needs many ordinary steps is found soonest with equal weights.
* A bug that needs a slow link is found with a weight for each link.
* A bug that needs a fault in the middle of an exchange is found by holding the fault back.

Each digit selects an entry of one of the tables below. The proportions in those tables were tuned
on six hunts for known bugs. If a run needs more digits than its configuration has, it draws them at
random.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import accumulate, chain, repeat
from random import Random

from roamcheck.model.interface import Model

from .weights import NEVER, LazyWeights, Periods, Weights, constant

DIGIT_BITS = 3
# The first digit selects which steps share a weight. A step is one action on one link or node.
GROUPINGS = ("all", "all", "action", "step", "step", "step", "step", "step")
# The second digit selects what happens at those step counts.
EVENTS = ("nothing", "nothing", "nothing", "new weights", "new weights", "move", "move", "move")
GAPS = (1, 2, 3, 4, 6, 8, 12, 18)  # the next digits select the steps in each period
PLANNED_GAPS = 6
# The remaining digits select weights, in the order in which the run meets the groups of steps. A
# weight of 1e-4 delays a step until little else is enabled.
WEIGHTS = (1e-4, 1e-4, 1 / 10, 1 / 4, 2 / 3, 3 / 2, 4, 10)
PLANNED_WEIGHTS = 8
DIGIT_COUNT = 2 + PLANNED_GAPS + PLANNED_WEIGHTS
PRIORITY = 1e12  # outweighs any ratio of `WEIGHTS`


class ScaledMoves(dict[int, float]):
    """Weights in which those of moves and faults are multiplied by `factor`."""

    def __init__(self, weights: Weights, is_move: Sequence[bool], factor: float) -> None:
        self.weights = weights
        self.is_move = is_move
        self.factor = factor

    def __missing__(self, step: int) -> float:
        weight = 1 if self.weights is None else self.weights[step]
        return self.setdefault(step, weight * self.factor if self.is_move[step] else weight)


class Planner:
    """Turns configurations into the weights of a model's runs."""

    def __init__(self, model: Model) -> None:
        self.is_move = [not step.kind.is_node_step for step in model.steps]
        self.groups = {
            "action": [step.action for step in model.steps],
            "step": range(len(model.steps)),
        }

    def swarm_periods(self, weights: LazyWeights, rng: Random) -> Periods:
        """Return a single period, in which the given random weights apply for the whole run."""
        return constant(weights)

    def periods(self, digits: Sequence[int], rng: Random) -> Periods:
        """Yield the periods of a run, as (step count at which the period ends, weights)."""
        groups = self.groups.get(GROUPINGS[digits[0]])
        event = EVENTS[digits[1]]
        gaps = entries(GAPS, digits[2:-PLANNED_WEIGHTS], rng)
        next_weight = entries(WEIGHTS, digits[-PLANNED_WEIGHTS:], rng).__next__

        def new_weights() -> Weights:
            return None if groups is None else LazyWeights(groups, next_weight)

        weights = new_weights()
        if event == "move":
            # Moves and faults get a huge weight at the planned positions, and a tiny one in
            # between. The tiny weight still lets them happen if no node has a step.
            held = ScaledMoves(weights, self.is_move, 1 / PRIORITY)
            due = ScaledMoves(weights, self.is_move, PRIORITY)
            start = 0
            for gap in gaps:
                if gap > 1:
                    yield start + gap - 1, held
                start += gap
                yield start, due
        elif event == "new weights" and groups is not None:
            for position in accumulate(gaps):
                # Periods are twice as long here, since weights need a few steps to have an effect.
                yield 2 * position, weights
                weights = new_weights()
        else:
            yield NEVER, weights


def entries[T](table: Sequence[T], digits: Sequence[int], rng: Random) -> Iterator[T]:
    """Yield the entries that `digits` select, and then random ones."""
    random_digits = map(rng.getrandbits, repeat(DIGIT_BITS))
    return map(table.__getitem__, chain(digits, random_digits))


def varied(digits: Sequence[int], rng: Random) -> list[int]:
    """Return a configuration in which about half of the digits are drawn anew."""
    return [digit if rng.getrandbits(1) else rng.getrandbits(DIGIT_BITS) for digit in digits]
