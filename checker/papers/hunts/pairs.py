"""Let a variant and its base make the same moves on the same network, and count what each sends.

The same seed does not give the same moves. A hunt draws moves and schedule from one generator, and
aims moves at pending messages, so one more message changes all that follows. So here every move
waits until the network is at rest. The base draws the moves, and the variant repeats them. Nothing
is in flight when a move is made, so what races and losses cost is not measured.

Losing events is cheap. So a pair counts only if both sides keep their promises; otherwise it *drops
out*.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from random import Random
from typing import Any, Literal, NamedTuple

from roamcheck.spec.messages import Frame, kind

from .drawing import DriverAtRest, draw_setup
from .hunt import Hunt
from .hunter import Hunter
from .network import RunningBrokers
from .payloads import Payloads
from .plans import plan_of
from .runs import RunStep, Setup
from .steps import InPlace, Slots, StepRules

# The bytes of a message that carries so many events. The radio simulator knows them, and `app`
# passes that in.
MessageSize = Callable[[Any, int], int]
Traffic = dict[str, tuple[int, int]]  # messages and bytes, by kind
Dropout = Literal["base_fails", "variant_fails", "both_fail", "other_moves", "step_limit"]


class Pair(NamedTuple):
    """What both sides have sent in one seed. If the pair has dropped out, that is left empty."""

    seed: int
    brokers: int
    dropout: Dropout | None
    base: Traffic
    variant: Traffic


class Metered(InPlace):
    """Keeps each message that a node puts on a link, once for each link that it crosses."""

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
        if event == "receive" and arguments[0] is not None:  # or else from the application
            self.payloads.before_receipt(self.value(node), arguments[1])

    def send(self, node: str, sends: Sequence[Any]) -> None:
        self.payloads.after_call(self.value(node), sends)
        super().send(node, sends)

    def transmit(self, node: str, to: str, message: Any, connection: int | None = None) -> None:
        if to != node and self.values[node].linked(to):
            self.transmitted.append(message)
        super().transmit(node, to, message, connection)

    def fire(self, step: RunStep) -> bool:
        """A compiled step has an execution of its own, so its sends show only in the queues."""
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
        plan = plan_of(hunt.strategy, seed, rng)
        setup = draw_setup(hunt, plan, rng)
        base = metered(self.base, setup)
        DriverAtRest(hunt, plan, rng, base).run()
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
            # The radio's size of a message includes a sequence number already.
            message = sent.message if isinstance(sent, Frame) else sent
            name = kind(message)
            count, size = traffic.get(name, (0, 0))
            events = network.execution.payloads.count(message)
            traffic[name] = count + 1, size + self.size(message, events)
        return traffic


def metered(hunter: Hunter, setup: Setup) -> RunningBrokers:
    return RunningBrokers(hunter.rules, hunter.checks, setup, hunter.hunt.max_steps, Metered)


def repeat(moves: Sequence[RunStep], network: RunningBrokers) -> None:
    """Make each move at rest, until one is not enabled."""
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
