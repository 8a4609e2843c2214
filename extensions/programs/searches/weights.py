"""Choose how likely each step is in a random run of asyncio programs.

A run picks among the enabled steps in proportion to their weights. The weights stay fixed for a
period of the run. They depend on its swarm configuration, a list of digits drawn by Hypothesis.

A fault is possible at nearly every step. With an ordinary weight, all allowed faults would happen
before a cluster has even formed. So each run draws how often its faults happen.

For the nodes' own steps, such as deliveries and timeouts, no weights suit all bugs. In the Raft
library raftos, equal weights are best at electing two leaders. But conflicting commits need fast
messages and a stalled node. So each run uses one of three strategies:

* "uniform" gives equal weights.
* "stalls" favours messages over timers, and holds up a node or some steps.
* "swarm" gives random weights, which nearly remove some kinds of step.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from random import Random
from typing import override

from roamcheck.checker.hunts.sampling.swarm import Planner
from roamcheck.checker.hunts.sampling.weights import LazyWeights, Periods, constant
from roamcheck.model.compiler.durations import WAIT
from roamcheck.model.interface import Model

# The first digit of a swarm configuration is an index into this tuple.
STRATEGIES = ("uniform", "uniform", "uniform", "stalls", "stalls", "stalls", "swarm", "swarm")
USUAL_CHOICES = 4  # the typical number of node steps that are enabled at once
STALLED = 1e-4  # a weight factor that postpones a step until little else is enabled
LONGEST_STALL = 64  # in steps; also sets how soon a restart or heal typically comes


class ProgramPlanner(Planner):
    """Turns swarm configurations into the weights of runs of at most `length` steps."""

    def __init__(self, model: Model, length: int) -> None:
        """Count the steps of each kind for `paced`, and find the node of each step for `stalls`."""
        super().__init__(model)
        self.steps = model.steps
        self.length = length
        self.sizes = Counter(step.action for step in model.steps)
        arguments = [dict(step.arguments) for step in model.steps]
        # For each step, the node that receives its input, or None.
        self.nodes = [each.get("to", each.get("node")) for each in arguments]

    @override
    def periods(self, digits: Sequence[int], rng: Random) -> Periods:
        """Yield the periods of a run, by the strategy that `digits[0]` selects.

        Without stalls there is one period, in which the node steps weigh the same ("uniform") or
        each get a random factor ("swarm").
        """
        strategy = STRATEGIES[digits[0]]
        if strategy == "stalls":
            return self.stalls(rng)
        factors = [1.0 if strategy == "uniform" else log_uniform(rng, 1 / 8, 8) for _ in self.steps]
        return constant(dict(enumerate(self.paced(factors, rng))))

    @override
    def swarm_periods(self, weights: LazyWeights, rng: Random) -> Periods:
        """Return one period with the given weights for node steps, and `paced` ones for faults."""
        drawn = [weights[index] for index in range(len(self.steps))]
        return constant(dict(enumerate(self.paced(drawn, rng))))

    def paced(self, weights: Sequence[float], rng: Random) -> list[float]:
        """Return a copy of `weights` with new random weights for faults and other environment
        steps.

        Each action, such as "crash", gets one weight, which its steps share. A *fair* step is one
        that must happen eventually, such as a restart. It gets the whole weight, and comes within
        LONGEST_STALL steps on average.
        """
        rates: dict[str, float] = {}
        paced = [*weights]
        for index, step in enumerate(self.steps):
            if step.kind.is_node_step:
                continue
            if step.action not in rates:
                longest = LONGEST_STALL if step.kind.is_fair else self.length
                # A weight of USUAL_CHOICES / n is drawn about once in n steps.
                rates[step.action] = USUAL_CHOICES / log_uniform(rng, 1, longest)
            # Do not divide a fair step's weight, since few steps of its action are enabled at once.
            paced[index] = rates[step.action] / (
                1 if step.kind.is_fair else self.sizes[step.action]
            )
        return paced

    def stalls(self, rng: Random) -> Periods:
        """Yield periods in which messages outrun timers, and one node or some steps may stall."""
        # The weight of a step that advances a clock. A delivery weighs 1.
        patience = log_uniform(rng, 1 / 64, 1 / 2)
        moving = WAIT if WAIT in self.sizes else "timeout"
        usual = self.paced([patience if s.action == moving else 1.0 for s in self.steps], rng)
        # Scale the weights of faults down like those of timers. Otherwise faults would come too
        # soon, since often little but a timer competes with them.
        usual = [
            w if s.kind.is_node_step else w * patience
            for s, w in zip(self.steps, usual, strict=True)
        ]
        names = [*dict.fromkeys(self.nodes)]
        end = 0
        while True:
            end += round(log_uniform(rng, 2, LONGEST_STALL))
            name = rng.choice(names)
            # One period in three stalls a random third of all steps. The others stall the inputs of
            # `name`, or nothing if that is None.
            share = rng.choice((0, 0, 1 / 3))
            weights = dict(enumerate(usual))
            for index, node in enumerate(self.nodes):
                is_stalled = rng.random() < share if share else node is not None and node == name
                if is_stalled:
                    weights[index] *= STALLED
            yield end, weights


def choice_rates(rng: Random, length: int) -> tuple[float, float]:
    """Draw two probabilities of making a random choice, not the default one, within a step.

    The first is for the simulated loop and kernel, such as whether to split a write. It may be as
    low as 1 / `length`, since a run that splits every write would not get far. The second is for
    choices in the user's code, and is 1 in half of the runs.
    """
    return 1 / log_uniform(rng, 1, length), rng.choice((1, 1, 1 / 4, 1 / 16))


def log_uniform(rng: Random, low: float, high: float) -> float:
    """Draw a number on a logarithmic scale: the range 1-10 is as likely as 10-100."""
    return float(low * (high / low) ** rng.random())
