"""Count the traffic of a variant and its base in pairs of equal runs.

The same seed would not give both the same moves, such as link failures, since one more message
changes all later random choices. So the base draws the moves, the variant repeats them, and each
move waits until the network is quiescent. The cost of races and losses is therefore not measured.

A pair is left out if either run violates a property, since a protocol that loses events would look
cheap.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from random import Random
from typing import Any, Literal, NamedTuple

from roamcheck.checker.papers.families.hunt import Hunt
from roamcheck.checker.papers.families.launcher import Launcher
from roamcheck.checker.papers.families.network import RunningBrokers
from roamcheck.checker.papers.families.runs import RunStep, Setup
from roamcheck.checker.papers.families.steps import InPlace, Slots, StepRules
from roamcheck.spec.messages import Frame, kind

from .drawing import DriverAtRest, draw_setup
from .hunter import Hunter
from .payloads import Payloads
from .swarm import swarm_config

# Maps (message, number of events in it) to a size in bytes. The radio simulator supplies it.
MessageSize = Callable[[Any, int], int]
Traffic = dict[str, tuple[int, int]]  # messages and bytes, by kind
Dropout = Literal["base_fails", "variant_fails", "both_fail", "other_moves", "step_limit"]


class Pair(NamedTuple):
    """The traffic of the base and the variant for one seed. Both are empty after a `dropout`."""

    seed: int
    brokers: int
    dropout: Dropout | None
    base: Traffic
    variant: Traffic


class Metered(InPlace):
    """An executor of steps that records each message, once for each link that it crosses."""

    def __init__(self, rules: StepRules, slots: Slots) -> None:
        super().__init__(rules, slots)
        self.transmitted: list[Any] = []
        self.payloads = Payloads(self.layout)

    def call_unrouted(
        self, node: str, event: str, *arguments: Any, connection: int | None = None
    ) -> Sequence[Any]:
        self.record(node, event, arguments, connection)
        return super().call_unrouted(node, event, *arguments, connection=connection)

    def record(
        self, node: str, event: str, arguments: tuple[Any, ...], connection: int | None
    ) -> None:
        super().record(node, event, arguments, connection)
        if event == "receive" and arguments[0] is not None:  # None: from the application
            self.payloads.before_receipt(self.value(node), arguments[1])

    def send(self, node: str, sends: Sequence[Any]) -> None:
        self.payloads.after_call(self.value(node), sends)
        super().send(node, sends)

    def transmit(self, node: str, to: str, message: Any, connection: int | None = None) -> None:
        if to != node and self.values[node].linked(to):
            self.transmitted.append(message)
        super().transmit(node, to, message, connection)

    def fire(self, step: RunStep) -> bool:
        """Fire a compiled step, and record its sends, which bypass `transmit`."""
        if not super().fire(step):
            return False
        queues: Iterable[tuple[Any, list[Any]]] = self.appended.items()
        for name, items in queues:
            if isinstance(name, tuple) and len(name) == 2:
                self.transmitted += items
        return True


class Pairing:
    """Turns the seeds of a variant's hunt into pairs."""

    def __init__(self, hunt: Hunt, size: MessageSize) -> None:
        self.variant = Hunter(hunt)
        self.base = self.variant.base
        self.size = size

    def pair(self, seed: int) -> Pair:
        """Return a seed's pair. Call it within `variant.guarded()`."""
        hunt = self.base.hunt
        rng = Random(seed)
        swarm = swarm_config(hunt.strategy, seed, rng)
        setup = draw_setup(hunt, swarm, rng)
        base = metered(self.base, setup)
        DriverAtRest(hunt, swarm, rng, base).run()
        variant = metered(self.variant, setup)
        repeat(base.run().moves, variant)
        brokers = len(setup.parents)
        if dropout := why_dropped(base, variant):
            return Pair(seed, brokers, dropout, {}, {})
        return Pair(seed, brokers, None, self.traffic(base), self.traffic(variant))

    def traffic(self, network: RunningBrokers) -> Traffic:
        assert isinstance(network.execution, Metered)
        traffic: Traffic = {}
        for sent in network.execution.transmitted:
            # Ignore the frame: `size` already includes a sequence number.
            message = sent.message if isinstance(sent, Frame) else sent
            name = kind(message)
            count, size = traffic.get(name, (0, 0))
            events = network.execution.payloads.count(message)
            traffic[name] = count + 1, size + self.size(message, events)
        return traffic


def metered(launcher: Launcher, setup: Setup) -> RunningBrokers:
    return RunningBrokers(launcher.rules, launcher.checks, setup, launcher.hunt.max_steps, Metered)


def repeat(moves: Sequence[RunStep], network: RunningBrokers) -> None:
    """Make each move and run to quiescence after it. Stop at a move that is not enabled."""
    network.settle()  # a timer may run from the start
    for move in moves:
        if network.is_over or not network.take(move):
            return
        network.settle()


def why_dropped(base: RunningBrokers, variant: RunningBrokers) -> Dropout | None:
    if base.failures and not variant.failures:
        return "base_fails"
    if variant.failures:
        is_same_move = base.failures and base.run().moves == variant.run().moves
        return "both_fail" if is_same_move else "variant_fails"
    if base.is_over or variant.is_over:
        return "step_limit"
    return None if base.run().moves == variant.run().moves else "other_moves"
