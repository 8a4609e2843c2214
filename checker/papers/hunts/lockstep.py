"""Make random test runs in which different protocols face the same situations.

This is the method of common random numbers: one seed gives every protocol the same races and the
same moves. A usual run cannot do that. It picks each step at random, so one more message changes
all that follows. Here messages travel in synchronous rounds. In each round, the seed makes some
links slow, and the other links deliver their waiting messages.

Some properties apply only when the network is quiescent, which is rarer if a protocol sends more.
To be fair, they are checked only at pauses that the seed chooses.
"""

from __future__ import annotations

from hashlib import blake2b
from itertools import count
from random import Random

from roamcheck.checker.papers.families.hunt import Hunt
from roamcheck.checker.papers.families.network import RunningBrokers
from roamcheck.checker.papers.families.runs import BrokerRun
from roamcheck.model.papers.scenario.data import Free

from .drawing import ScenarioDriver, draw_setup
from .hunter import Hunter
from .swarm import SwarmConfig, swarm_config

RACE_ROUNDS = (0, 0, 1, 1, 2, 4)  # the choices for the number of rounds between two racing moves
REST_CHANCES = (0.15, 0.4, 0.4, 1)  # each run draws its probability of a rest after a move
SLOW_CHANCE = 0.3  # the probability that a link delivers nothing in a round


class LockstepDriver(ScenarioDriver):
    def __init__(
        self, hunt: Hunt, swarm: SwarmConfig, rng: Random, network: RunningBrokers, seed: int
    ) -> None:
        super().__init__(hunt, swarm, rng, network)
        network.judges_every_rest = False
        self.seed = seed
        self.rest_chance = self.pick(REST_CHANCES)
        self.gaps = 0  # the number of calls of `advance` so far
        self.survived_rests = 0

    def draw_faults(self, free: Free) -> dict[str, list[int]]:
        """Draw none. A budget of early timeouts that one protocol has would change its moves."""
        return {}

    def advance(self) -> None:
        """After a move, play a few rounds, or else run to quiescence and check the properties."""
        network = self.network
        self.gaps += 1
        rounds = self.pick(RACE_ROUNDS)
        if self.random() >= self.rest_chance and (self.moves_left or network.away):
            for number in range(rounds):
                self.play_round(number)
            return
        limit = len(network.steps) + network.patience()
        for number in count(1):
            if network.is_over or not network.enabled or len(network.steps) >= limit:
                break
            self.play_round(number)
        network.settle()  # this ends the run if the network stays busy
        if not network.is_over:
            network.monitor.at_rest()
            network.is_over = bool(network.failures)
            self.survived_rests += not network.is_over

    def play_round(self, number: int) -> None:
        network = self.network
        due = []
        for step in sorted(network.enabled):
            coin = blake2b(f"{self.seed} {self.gaps} {number} {step}".encode(), digest_size=1)
            if coin.digest()[0] >= 256 * SLOW_CHANCE:
                due += [step] * (len(network.value(step[1:])) if step[0] == "deliver" else 1)
        for step in due:
            if not network.is_over:
                network.take(step)

    def broker(self) -> str:
        """Choose a broker for a move. Ignore pending messages, since they differ by protocol."""
        return self.pick(self.recent[-4:] if self.is_aimed() else self.brokers)

    def flap(self, action: str, u: str, v: str) -> None:
        """Do nothing. Cutting a new link after a few messages would depend on the protocol."""


class LockstepHunter(Hunter):
    latest: LockstepDriver  # the driver of the latest run

    def run(self, seed: int, waived: frozenset[str] = frozenset()) -> BrokerRun:
        rng = Random(seed)
        # Draw each run's probabilities with the "swarm" strategy. Hypothesis would repeat its
        # choices, so the seeds would not be independent samples.
        swarm = swarm_config("swarm", seed, rng)
        network = self.start(draw_setup(self.hunt, swarm, rng))
        self.latest = LockstepDriver(self.hunt, swarm, rng, network, seed)
        self.latest.run()
        return network.run()
