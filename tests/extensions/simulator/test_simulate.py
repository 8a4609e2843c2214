"""`simulate` honours delays and probabilities, and finds only violations that `check` finds."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from roamcheck import Inject, Network, load, simulate
from roamcheck.app.simulation import simulate_system
from roamcheck.checker.papers.scenario_files import bundled_scenarios
from roamcheck.simulator.timing import Timing
from support.commands import roamcheck
from support.stored_counts import TABLES

TABLE = TABLES["real"]
UNIFORM_TIMING = Timing(latency=(0.0, 1.0), moves=0.0, most=100.0)


@dataclass(frozen=True)
class Sender:
    """Sends numbered messages to c at the start."""

    prefix: str
    times: int = 1

    def start(self) -> Any:
        return self, [("c", f"{self.prefix}{n}") for n in range(self.times)]


@dataclass(frozen=True)
class Receiver:
    """Records its messages in order."""

    received: tuple[str, ...] = ()

    def receive(self, sender: str | None, message: str) -> Any:
        return replace(self, received=(*self.received, message))


@dataclass(frozen=True)
class Alarm:
    """Fires twice, two seconds apart."""

    fired: int = 0

    def timers(self) -> dict[str, float]:
        return {f"ring {self.fired}": 2.0} if self.fired < 2 else {}

    def timeout(self, name: str) -> Any:
        return Alarm(self.fired + 1)


def a_is_first(c: Receiver) -> bool:
    return c.received[:1] != ("b0",)


def in_order(c: Receiver) -> bool:
    return list(c.received) == sorted(c.received)


def has_received(c: Receiver) -> bool:
    return len(c.received) == 1


def has_rung_twice(w: Alarm) -> bool:
    return w.fired == 2


def test_each_of_two_racing_messages_arrives_first_in_half_of_the_simulations() -> None:
    nodes = {"a": Sender("a"), "b": Sender("b"), "c": Receiver()}
    net = Network(nodes, [("a", "c"), ("b", "c")], always=[a_is_first])
    low, high = simulate(net, runs=2000, timing=UNIFORM_TIMING).interval(a_is_first)
    assert low < 0.5 < high
    assert high - low < 0.05


def test_messages_are_reordered_only_on_unordered_channels() -> None:
    nodes = {"a": Sender("a", 3), "c": Receiver()}
    for order, is_violated in (("fifo", False), ("any", True)):
        net = Network(nodes, [("a", "c")], always=[in_order], order=order)
        assert bool(simulate(net, runs=100, timing=UNIFORM_TIMING)[in_order].runs) == is_violated


def test_observed_loss_rate_matches_the_configured_one() -> None:
    nodes = {"a": Sender("a"), "c": Receiver()}
    net = Network(nodes, [("a", "c")], when_quiescent=[has_received], losses=1)
    assert simulate(net, runs=100, timing=UNIFORM_TIMING).ok
    low, high = simulate(net, runs=2000, timing=replace(UNIFORM_TIMING, loss=0.2)).interval(
        has_received
    )
    assert low < 0.2 < high


def test_timers_fire_after_their_declared_duration() -> None:
    net = Network({"w": Alarm()}, sometimes=[has_rung_twice])
    seen = simulate(net, runs=1, timing=UNIFORM_TIMING)[has_rung_twice]
    assert (seen.first_run, seen.first_time, seen.path.length) == (1, 4.0, 2)


def test_simulation_is_cut_off_at_its_time_limit() -> None:
    net = Network({"w": Alarm()}, sometimes=[has_rung_twice])
    assert simulate(net, runs=1, timing=replace(UNIFORM_TIMING, most=3.9))[has_rung_twice].runs == 0


def test_simulated_environment_events_happen_within_the_configured_time() -> None:
    net = Network({"c": Receiver()}, moves=[Inject("c", "x")], sometimes=[has_received])
    seen = simulate(net, runs=200, timing=replace(UNIFORM_TIMING, moves=10.0))[has_received]
    assert 0 < seen.first_time < 10
    assert seen.runs == 200


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
def test_every_simulated_violation_is_in_the_stored_model_checking_results(protocol: str) -> None:
    """The moves are close together, so that they race."""
    seen = set()
    for name in bundled_scenarios():
        row = TABLE.get(f"{name} {protocol} printed")
        if row is not None and row["states"] < 3_000:
            system = load(name, protocol=protocol, readings="printed")
            # `simulate` would refuse the loss rate for the scenarios that allow no losses.
            result = simulate_system(system, 5, 0, Timing(moves=0.1, loss=0.3))
            violated = {prop for prop in result.properties if result[prop].runs}
            assert violated <= row["violated"].keys(), name
            seen |= violated
    assert len(seen) > 3


def test_simulating_with_the_same_seed_gives_the_same_output_and_replayable_traces(
    tmp_path: Path,
) -> None:
    args = ("simulate", "child-above-parent", "--moves", "1", "--seeds", "50", "--traces", "t")
    first, second = (roamcheck(*args, cwd=tmp_path) for _ in range(2))
    assert first.stdout == second.stdout
    assert (first.returncode, first.stderr) == (1, "")
    traces = sorted((tmp_path / "t").glob("[!.]*"))
    assert traces
    for trace in traces:
        assert roamcheck("replay", str(trace), cwd=tmp_path).returncode == 0
    assert roamcheck("simulate", "figure-1a", "--latency", "5", cwd=tmp_path).returncode == 2
