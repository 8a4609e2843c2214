"""Draw runs whose moves and races depend on the seed, and not on what the protocol sends.

The usual driver draws each step from the pending ones, so one more message changes all that
follows. Here time passes in *rounds*, and a hash decides which links are slow in each round. The
other links deliver all that they held when the round began. So two protocols meet the same races.

A protocol that sends more is at rest less often, and would be judged less often. So the properties
of a state at rest are judged only where the seed orders a rest.
"""

from __future__ import annotations

from hashlib import blake2b
from itertools import count
from random import Random

from .drawing import ScenarioDriver, draw_setup
from .hunt import Hunt
from .hunter import Hunter
from .network import RunningBrokers
from .plans import RunPlan, plan_of
from .runs import BrokerRun

RACE_ROUNDS = (0, 0, 1, 1, 2, 4)  # between two moves that no rest separates
REST_CHANCES = (0.15, 0.4, 0.4, 1)  # that a rest follows a move; a run draws one of them
SLOW_CHANCE = 0.3  # that a link delivers nothing in a round


class LockstepDriver(ScenarioDriver):
    def __init__(
        self, hunt: Hunt, plan: RunPlan, rng: Random, network: RunningBrokers, seed: int
    ) -> None:
        super().__init__(hunt, plan, rng, network)
        network.judges_every_rest = False
        self.seed = seed
        self.rest_chance = self.pick(REST_CHANCES)
        self.gaps = 0  # between moves, so far
        self.survived_rests = 0

    def advance(self) -> None:
        """Let some rounds pass, or let the network come to rest and judge it."""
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
        network.settle()  # which gives up on a network that stays busy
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
        """Return a broker for a move, without aiming at the protocol's pending messages."""
        return self.pick(self.recent[-4:] if self.is_aimed() else self.brokers)

    def flap(self, action: str, u: str, v: str) -> None:
        """Do nothing, since flapping counts the protocol's messages."""


class LockstepHunter(Hunter):
    latest: LockstepDriver  # the driver of the latest run

    def run(self, seed: int, waived: frozenset[str] = frozenset()) -> BrokerRun:
        rng = Random(seed)
        # The plans that Hypothesis draws repeat, so their seeds would not be independent samples.
        plan = plan_of("swarm", seed, rng)
        network = self.start(draw_setup(self.hunt, plan, rng))
        self.latest = LockstepDriver(self.hunt, plan, rng, network, seed)
        self.latest.run()
        return network.run()
