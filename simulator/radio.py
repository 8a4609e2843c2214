"""Radios: who hears whom, what disturbs whom, and who waits for whom.

A frame arrives if none of its bits is wrong.  Whoever wants to send listens before, and if the air
is free sends all that waits.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from math import erfc, exp, log1p, sqrt
from random import Random
from typing import Any, NamedTuple

from .parameters import World

HOPELESS = -20.0  # logarithm of a chance that is none


class Frame(NamedTuple):
    """What is sent in one go."""

    sender: int
    to: int | None  # None: whoever hears it
    size: int  # bytes
    word: Any


@dataclass(slots=True)
class Sending:
    """A frame in the air."""

    frame: Frame
    chance: dict[int, float] = field(default_factory=dict)  # by hearer: the logarithm


def error_rate(ratio: float, world: World) -> float:
    """How likely a bit is wrong, where the signal is so many times as strong as all else."""
    return 0.5 * erfc(sqrt(ratio * world.width / world.bits))


class Air:
    """What the radios of a field share."""

    def __init__(
        self,
        nodes: int,
        world: World,
        draw: Random,
        later: Callable[..., None],
        arrived: Callable[[int, Frame], None],
        left: Callable[[Frame], None],
    ) -> None:
        self.world, self.draw, self.later = world, draw, later
        self.arrived, self.left = arrived, left
        self.power: Sequence[Sequence[float]] = [[0.0] * nodes] * nodes  # mW, from and to
        self.noise, self.least = 10 ** (world.noise / 10), 10 ** (world.hears / 10)
        self.waiting: list[deque[Frame]] = [deque() for _ in range(nodes)]
        self.attempts = [0] * nodes
        self.busy = [False] * nodes  # wants to send, or does
        self.talks = [False] * nodes
        self.there: list[Sending] = []
        self.settled = 0.0  # up to then the chances are worked out
        self.sent = [0] * nodes
        self.dropped = 0
        self.now = 0.0

    def send(self, frame: Frame) -> None:
        """Have a node send a frame when it can."""
        u = frame.sender
        if len(self.waiting[u]) >= self.world.buffer:
            self.dropped += 1
            return
        self.waiting[u].append(frame)
        if not self.busy[u]:
            self.busy[u] = True
            self.later(self.world.senses, self.sense, u)

    def sense(self, u: int) -> None:
        """The node has listened."""
        if sum([self.power[one.frame.sender][u] for one in self.there]) < self.least:
            self.attempts[u] = 0
            self.later(self.world.turns, self.begin, u)
        else:
            self.attempts[u] += 1
            wait = self.draw.uniform(0, self.world.backs_off * self.attempts[u])
            self.later(wait + self.world.senses, self.sense, u)

    def begin(self, u: int) -> None:
        """The next frame of a node goes into the air."""
        self.settle()
        frame, power = self.waiting[u].popleft(), self.power[u]
        hearers = range(len(power)) if frame.to is None else (frame.to,)
        sending = Sending(frame)
        for v in hearers:
            if v != u and not self.talks[v] and power[v] >= self.least:
                sending.chance[v] = 0.0
        for other in self.there:
            other.chance.pop(u, None)  # who sends hears nothing
        self.there.append(sending)
        self.talks[u] = True
        self.sent[u] += 1
        self.later(frame.size * 8 / self.world.bits, self.end, sending)

    def end(self, sending: Sending) -> None:
        """It has been sent, and arrives where no bit is wrong."""
        self.settle()
        self.there.remove(sending)
        u = sending.frame.sender
        self.talks[u] = False
        if self.waiting[u]:
            self.begin(u)
        else:
            self.busy[u] = False
        self.left(sending.frame)
        for v, chance in sending.chance.items():
            if chance == 0.0 or self.draw.random() < exp(chance):
                self.arrived(v, sending.frame)

    def settle(self) -> None:
        """Work out the chances up to now: from here on others disturb, or no longer."""
        bits, self.settled = (self.now - self.settled) * self.world.bits, self.now
        if not bits:
            return
        for one in self.there:
            strength = self.power[one.frame.sender]
            others = [self.power[other.frame.sender] for other in self.there if other is not one]
            for v, chance in [*one.chance.items()]:
                against = self.noise + sum([power[v] for power in others]) if others else self.noise
                ratio = strength[v] / against
                if ratio > 25:  # not one bit in 10^10 is wrong
                    continue
                chance += bits * log1p(-error_rate(ratio, self.world))
                if chance > HOPELESS:
                    one.chance[v] = chance
                else:
                    del one.chance[v]
