"""The weights of the long runs of programs.

A fault or an overlap is possible at nearly every step. If it were as likely as any other step, its
budget would be spent before a cluster has even formed. So each run draws the pace of its faults.

No weights for the nodes' steps suit all bugs. In raftos, uniform runs elect two leaders most often,
but commands are committed only while messages are faster than timers, and they differ only if a
node has stalled meanwhile. So runs mix these with the weights of swarm testing.

A run draws each step among the enabled ones, in proportion to its *weight*. A *period* is a part of
a run: the length at which it ends, and its weights by step. A *plan* is the list of digits that
Hypothesis has drawn for a run.

*Swarm testing* gives each run its own random weights, so that some runs nearly lack a kind of step.
A *node step* is the nodes' own work, such as a delivery or a timeout, unlike a fault or a move.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from random import Random

from roamcheck.checker.explorer.plans import Planner
from roamcheck.checker.explorer.weights import LazyWeights, Periods, constant
from roamcheck.model.compiler.durations import WAIT
from roamcheck.model.interface import Model
from roamcheck.nodes.support.overriding import override

# By the first digit of a plan.
STRATEGIES = ("uniform", "uniform", "uniform", "stalls", "stalls", "stalls", "swarm", "swarm")
USUAL_CHOICES = 4  # about so many steps of the nodes are enabled at once
STALLED = 1e-4  # a factor that leaves a step until little else is enabled
LONGEST_STALL = 64  # steps; likewise for a node that is down, and for a partition


class ProgramPlanner(Planner):
    """Turns plans into the weights of runs of at most `length` steps."""

    def __init__(self, model: Model, length: int) -> None:
        """Count the steps of each kind for `paced`, and find the node of each step for `stalls`."""
        super().__init__(model)
        self.steps = model.steps
        self.length = length
        self.sizes = Counter(step.action for step in model.steps)
        arguments = [dict(step.arguments) for step in model.steps]
        self.nodes = [each.get("to", each.get("node")) for each in arguments]  # whose input it is

    @override
    def periods(self, plan: Sequence[int], rng: Random) -> Periods:
        """Yield the periods of the run that has this plan.

        Only its first digit counts. Without stalls there is one period, in which the node steps
        weigh the same ("uniform") or each get a random factor ("swarm").
        """
        strategy = STRATEGIES[plan[0]]
        if strategy == "stalls":
            return self.stalls(rng)
        factors = [1.0 if strategy == "uniform" else log_uniform(rng, 1 / 8, 8) for _ in self.steps]
        return constant(dict(enumerate(self.paced(factors, rng))))

    @override
    def swarm_periods(self, weights: LazyWeights, rng: Random) -> Periods:
        """Keep the weights that swarm testing has drawn for the nodes, but pace the faults."""
        drawn = [weights[index] for index in range(len(self.steps))]
        return constant(dict(enumerate(self.paced(drawn, rng))))

    def paced(self, weights: Sequence[float], rng: Random) -> list[float]:
        """Return the weights with new ones for faults and moves.

        Each kind, such as "crash", draws after about how many steps it happens, and its steps share
        that weight. A fair step, such as a restart, ends a fault, and waits at most LONGEST_STALL.
        """
        rates: dict[str, float] = {}
        paced = [*weights]
        for index, step in enumerate(self.steps):
            if step.kind.is_node_step:
                continue
            if step.action not in rates:
                longest = LONGEST_STALL if step.kind.is_fair else self.length
                # Beside USUAL_CHOICES steps of weight 1, this is drawn about once in so many steps.
                rates[step.action] = USUAL_CHOICES / log_uniform(rng, 1, longest)
            # A fair step keeps the whole weight, since few of its kind are enabled at once.
            paced[index] = rates[step.action] / (
                1 if step.kind.is_fair else self.sizes[step.action]
            )
        return paced

    def stalls(self, rng: Random) -> Periods:
        """Let messages outrun timers, and now and then hold back one node or some links."""
        # The weight of the steps that move clocks, where a delivery has 1.
        patience = log_uniform(rng, 1 / 64, 1 / 2)
        moving = WAIT if WAIT in self.sizes else "timeout"
        usual = self.paced([patience if s.action == moving else 1.0 for s in self.steps], rng)
        # Few steps are enabled when timers wait, so the faults would come sooner than was drawn.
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
    """Draw how often a run's choices are random: those of the runtime, and the user's.

    The others take the usual option. A run in which every dial or write meets its rare case would
    not get far.

    The runtime is the virtual loop and kernel. Its rate lies between every choice and one in
    `length`, the most steps of a run. The user's choices are all random in half of the runs.
    """
    return 1 / log_uniform(rng, 1, length), rng.choice((1, 1, 1 / 4, 1 / 16))


def log_uniform(rng: Random, low: float, high: float) -> float:
    """Draw a number such that each order of magnitude is as likely: 1 to 10 as 10 to 100."""
    return float(low * (high / low) ** rng.random())
