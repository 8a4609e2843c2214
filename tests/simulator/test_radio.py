"""The papers' radio world against closed forms, and what its nodes deliver."""

from __future__ import annotations

from heapq import heappop, heappush
from itertools import count
from math import log10
from random import Random
from typing import Any

import pytest

from roamcheck.simulator.experiment import Experiment
from roamcheck.simulator.metrics import Metrics
from roamcheck.simulator.mobility import RandomWaypoint
from roamcheck.simulator.parameters import CONFIGURATIONS, RadioParameters
from roamcheck.simulator.radio import Frame, RadioChannel, bit_error_rate
from roamcheck.spec.readings import PRINTED

WORLD = RadioParameters(shadow=0.0)
SIZE = 130  # bytes of an event with all overhead


class Clock:
    """Air, and the time that it takes."""

    def __init__(self, power: list[list[float]]) -> None:
        self.heap: list[Any] = []
        self.order, self.heard = count(), list[tuple[int, Frame]]()
        arrived = lambda at, frame: self.heard.append((at, frame))  # noqa: E731
        self.air = RadioChannel(
            len(power), WORLD, Random(1), self.later, arrived, lambda frame: None
        )
        self.air.power = power

    def later(self, seconds: float, what: Any, *arguments: Any) -> None:
        heappush(self.heap, (self.air.now + seconds, next(self.order), what, arguments))

    def run(self) -> None:
        while self.heap:
            self.air.now, _, what, arguments = heappop(self.heap)
            what(*arguments)


def milliwatts(metres: float) -> float:
    """What is left of one milliwatt."""
    return float(10 ** (-(WORLD.near + 10 * WORLD.exponent * log10(metres)) / 10))


@pytest.mark.parametrize("metres", [20, 30, 33, 36, 40])
def test_a_link_loses_as_many_frames_as_its_distance_says(metres: float) -> None:
    strength, frames = milliwatts(metres), 4000
    clock = Clock([[0.0, strength], [strength, 0.0]])
    for k in range(frames):
        clock.later(k * 0.01, clock.air.send, Frame(0, 1, SIZE, k))
    clock.run()
    wrong = bit_error_rate(strength / 10 ** (WORLD.noise / 10), WORLD)
    assert len(clock.heard) / frames == pytest.approx((1 - wrong) ** (SIZE * 8), abs=0.02)


def test_two_equal_signals_destroy_each_other_and_a_much_stronger_one_survives() -> None:
    near, far = milliwatts(5), milliwatts(40)
    for one, heard in ((near, []), (far, [1])):  # of 0 and 1, who do not hear each other, at 2
        clock = Clock([[0, 0, one], [0, 0, near], [one, near, 0]])
        for u in (0, 1):
            clock.air.send(Frame(u, 2, SIZE, u))
        clock.run()
        assert [frame.sender for _, frame in clock.heard] == heard


def test_who_hears_another_waits() -> None:
    near = milliwatts(5)
    clock = Clock([[0, near, near], [near, 0, near], [near, near, 0]])
    clock.later(0.0, clock.air.send, Frame(0, 2, SIZE, "a"))
    clock.later(0.001, clock.air.send, Frame(1, 2, SIZE, "b"))
    clock.run()
    assert [frame.payload for _, frame in clock.heard] == ["a", "b"]


def test_nodes_walk_as_fast_as_they_should_and_stay_in_their_square() -> None:
    walkers = RandomWaypoint(5, 30.0, RadioParameters(speed=3.0), Random(2))
    for _ in range(100):
        before = walkers.positions[:]
        walkers.advance(1.0)
        for (x, y), (u, v) in zip(before, walkers.positions, strict=True):
            assert (x - u) ** 2 + (y - v) ** 2 <= 9.000001
            assert 0 <= u <= 30
            assert 0 <= v <= 30


def ran(name: str, protocol: str, seed: int = 0, **changes: float) -> Metrics:
    """A run of a minute, and what came of it."""
    world = RadioParameters(shadow=0.0, publishes=60.0, lasts=100.0, **changes)  # type: ignore[arg-type]
    run = Experiment(CONFIGURATIONS[name], protocol, PRINTED, world, seed)
    while run.advance(30.0):
        pass
    return run.metrics()


def test_in_the_smallest_field_everything_arrives_by_one_broker() -> None:
    of = ran("C2", "mft-pubsub")
    assert of.rate > 0.99
    assert 2.0 <= of.hops < 2.05
    assert ran("C2", "mft-pubsub") == of
    assert ran("C2", "mft-pubsub", seed=1) != of


@pytest.mark.parametrize(
    "protocol", ["phoenix-2016", "phoenix", "modular", "mft-pubsub-2023", "aodv"]
)
def test_every_protocol_runs_there(protocol: str) -> None:
    assert ran("C4", protocol).received > 0


@pytest.mark.integration
def test_the_repaired_protocol_delivers_what_the_printed_one_loses() -> None:
    printed, repaired = (
        sum(ran("C8", protocol, seed).rate for seed in range(3)) / 3
        for protocol in ("mft-pubsub", "mft-pubsub-r")
    )
    assert printed < 0.95 < repaired
