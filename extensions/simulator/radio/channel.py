"""Simulate a radio channel that all nodes share, with CSMA and additive interference.

A frame is received if it has no bit error. The error rate depends on the
signal-to-interference-plus-noise ratio (SINR). A node that senses an idle channel transmits its
whole queue.

As in the Castalia simulator, carrier sensing measures the mean power over the recent past. A frame
that has just ended still counts. So a node that wants to answer or relay that frame finds the
channel busy, and backs off for a random time. Otherwise all relays of a broadcast would start at
once.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from math import erfc, exp, log1p, sqrt
from random import Random
from typing import Any

from .parameters import RadioParameters

MIN_LOG_PROBABILITY = -20.0  # below this, a reception is abandoned
NEGLIGIBLE_ERROR_SINR = 25  # linear; above this, bit errors are ignored


@dataclass(slots=True)
class RadioFrame:
    sender: int
    to: int | None  # None for a broadcast
    size: int  # bytes
    payload: Any


@dataclass(slots=True, eq=False)
class Transmission:
    """A frame that is being transmitted."""

    frame: RadioFrame
    start: float
    log_probability: dict[int, float]  # of reception, by receiver


def bit_error_rate(sinr: float, world: RadioParameters) -> float:
    """Return the probability of a bit error at a linear SINR.

    SINR is the ratio of signal to interference plus noise. Multiplying it by the noise bandwidth
    (`width`) over the bit rate (`bits`) gives the energy per bit over the noise density.
    """
    return 0.5 * erfc(sqrt(sinr * world.width / world.bits))


class RadioChannel:
    """The medium, and the MAC state of every node. Nodes are identified by index."""

    def __init__(
        self,
        nodes: int,
        world: RadioParameters,
        rng: Random,
        schedule: Callable[..., None],
        on_received: Callable[[int, RadioFrame], None],
        on_transmitted: Callable[[RadioFrame], None],
    ) -> None:
        """Create an idle channel for the given number of nodes.

        `schedule(seconds, callback, *arguments)` runs a call later in simulated time. `on_received`
        gets a receiver and its frame. `on_transmitted` gets each frame that has left its sender.
        The owner keeps `power` and `now` up to date.
        """
        self.world = world
        self.rng = rng
        self.schedule = schedule
        self.on_received = on_received
        self.on_transmitted = on_transmitted
        self.power: Sequence[Sequence[float]] = [[0.0] * nodes] * nodes  # mW, [sender][receiver]
        self.noise = 10 ** (world.noise / 10)  # from dBm to mW
        self.sensitivity = 10 ** (world.hears / 10)
        # Cache the log probability that a bit survives, by SINR. Positions are rounded to a grid,
        # so the same few ratios recur.
        self.log_bit_success = lru_cache(10_000)(lambda sinr: log1p(-bit_error_rate(sinr, world)))
        self.queues: list[deque[RadioFrame]] = [deque() for _ in range(nodes)]
        self.attempts = [0] * nodes  # consecutive times that a node found the channel busy
        self.busy = [False] * nodes  # contending or transmitting
        self.is_transmitting = [False] * nodes
        self.transmissions: list[Transmission] = []
        # For each recent frame: when it leaves the window of carrier sensing, and its sender.
        self.ended = deque[tuple[float, int]]()
        self.updated_at = 0.0  # the time up to which bit errors are accounted for
        self.sent = [0] * nodes
        self.dropped = 0
        self.now = 0.0

    def send(self, frame: RadioFrame) -> None:
        """Queue a frame for transmission, or drop it if the sender's buffer is full."""
        sender = frame.sender
        if len(self.queues[sender]) >= self.world.buffer:
            self.dropped += 1
            # Report the dropped frame as transmitted, as if it were lost in the air. Otherwise its
            # sender would wait forever, and neither retransmit nor send its next message.
            self.schedule(frame.size * 8 / self.world.bits, self.on_transmitted, frame)
            return
        self.queues[sender].append(frame)
        if not self.busy[sender]:
            self.busy[sender] = True
            self.sense(sender)

    def sense(self, sender: int) -> None:
        """Transmit if the channel has been idle; otherwise back off and sense again."""
        now = self.now
        window = self.world.senses
        level = self.noise  # the mean power in the window, in mW
        for forgotten_at, other in self.ended:
            if forgotten_at <= now:
                continue
            if other == sender:  # the sender could not listen while it transmitted
                self.schedule(window, self.sense, sender)
                return
            level += self.power[other][sender] * (forgotten_at - now) / window
        for ongoing in self.transmissions:
            age = now - ongoing.start
            share = age / window if age < window else 1.0
            level += self.power[ongoing.frame.sender][sender] * share
        if level <= self.sensitivity:
            self.attempts[sender] = 0
            self.schedule(self.world.turns, self.start_transmission, sender)
        else:
            self.attempts[sender] += 1
            backoff = self.rng.random() * self.world.backs_off * self.attempts[sender]
            self.schedule(backoff + window, self.sense, sender)

    def start_transmission(self, sender: int) -> None:
        """Start to transmit the sender's next frame. Only nodes that hear its start can receive
        it.
        """
        if self.transmissions:
            self.accumulate_errors()
            for other in self.transmissions:
                other.log_probability.pop(sender, None)  # the radio is half duplex
        self.updated_at = self.now
        self.is_transmitting[sender] = True
        self.sent[sender] += 1
        frame = self.queues[sender].popleft()
        power = self.power[sender]
        transmission = Transmission(frame, self.now, {})
        for receiver in range(len(power)) if frame.to is None else (frame.to,):
            if power[receiver] >= self.sensitivity and not self.is_transmitting[receiver]:
                transmission.log_probability[receiver] = 0.0  # log(1): no bit error so far
        self.transmissions.append(transmission)
        self.schedule(frame.size * 8 / self.world.bits, self.end_transmission, transmission)

    def end_transmission(self, transmission: Transmission) -> None:
        """End a transmission, and deliver its frame to each receiver that had no bit error.

        If the sender has another frame queued, that frame starts at once.
        """
        self.accumulate_errors()
        self.transmissions.remove(transmission)
        sender = transmission.frame.sender
        self.is_transmitting[sender] = False
        self.ended.append((self.now + self.world.senses, sender))
        while self.ended[0][0] < self.now:
            self.ended.popleft()
        if self.queues[sender]:
            self.start_transmission(sender)
        else:
            self.busy[sender] = False
        self.on_transmitted(transmission.frame)
        for receiver, log_probability in transmission.log_probability.items():
            # Draw no random number if the loss rate is 0, as that would change every seed's run.
            if self.world.loss and self.rng.random() < self.world.loss:
                continue
            # The logarithm 0 means certain reception, which needs no random number.
            if log_probability == 0.0 or self.rng.random() < exp(log_probability):
                self.on_received(receiver, transmission.frame)

    def accumulate_errors(self) -> None:
        """Update each frame's probability of reception for the bits sent since the last update.

        Call this before a transmission starts or ends, since that changes the interference. A
        reception is abandoned when its log probability falls to `MIN_LOG_PROBABILITY`.
        """
        bits = (self.now - self.updated_at) * self.world.bits
        self.updated_at = self.now
        if not bits:
            return
        for transmission in self.transmissions:
            strength = self.power[transmission.frame.sender]
            for receiver in [*transmission.log_probability]:
                interference = self.noise
                for other in self.transmissions:
                    if other is not transmission:
                        interference += self.power[other.frame.sender][receiver]
                sinr = strength[receiver] / interference
                if sinr > NEGLIGIBLE_ERROR_SINR:
                    continue
                transmission.log_probability[receiver] += bits * self.log_bit_success(sinr)
                if transmission.log_probability[receiver] <= MIN_LOG_PROBABILITY:
                    del transmission.log_probability[receiver]
