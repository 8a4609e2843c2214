"""Runs in time: durations are kept, shares are right, and nothing goes wrong that cannot."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from roamcheck import Network, Tell, load, simulate
from roamcheck.app.simulation import simulate_system
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios
from roamcheck.simulator.timing import Timing
from support.commands import roamcheck

TABLE = json.loads((Path(__file__).parents[1] / "agreement" / "real.json").read_text())
ALIKE = Timing(latency=(0.0, 1.0), moves=0.0, most=100.0)


@dataclass(frozen=True)
class Sender:
    """Tells c something at the beginning."""

    word: str
    times: int = 1

    def start(self) -> Any:
        return self, [("c", f"{self.word}{n}") for n in range(self.times)]


@dataclass(frozen=True)
class Hearer:
    """Remembers what it hears, in order."""

    heard: tuple[str, ...] = ()

    def receive(self, sender: str | None, word: str) -> Any:
        return replace(self, heard=(*self.heard, word))


@dataclass(frozen=True)
class Waiter:
    """Waits two seconds, and then once more."""

    rang: int = 0

    def timers(self) -> dict[str, float]:
        return {f"ring {self.rang}": 2.0} if self.rang < 2 else {}

    def timeout(self, name: str) -> Any:
        return Waiter(self.rang + 1)


def a_is_first(c: Hearer) -> bool:
    return c.heard[:1] != ("b0",)


def in_order(c: Hearer) -> bool:
    return list(c.heard) == sorted(c.heard)


def all_there(c: Hearer) -> bool:
    return len(c.heard) == 1


def has_rung_twice(w: Waiter) -> bool:
    return w.rang == 2


def test_of_two_messages_either_is_first_in_half_of_the_runs() -> None:
    nodes = {"a": Sender("a"), "b": Sender("b"), "c": Hearer()}
    net = Network(nodes, [("a", "c"), ("b", "c")], always=[a_is_first])
    low, high = simulate(net, runs=2000, timing=ALIKE).interval(a_is_first)
    assert low < 0.5 < high
    assert high - low < 0.05


def test_messages_of_one_link_do_not_overtake_each_other_unless_they_may() -> None:
    nodes = {"a": Sender("a", 3), "c": Hearer()}
    for order, wrong in (("fifo", False), ("any", True)):
        net = Network(nodes, [("a", "c")], always=[in_order], order=order)
        assert bool(simulate(net, runs=100, timing=ALIKE)[in_order].runs) == wrong


def test_so_many_messages_are_lost_as_are_said_to_be() -> None:
    nodes = {"a": Sender("a"), "c": Hearer()}
    net = Network(nodes, [("a", "c")], at_rest=[all_there], losses=1)
    assert simulate(net, runs=100, timing=ALIKE).ok
    low, high = simulate(net, runs=2000, timing=replace(ALIKE, loss=0.2)).interval(all_there)
    assert low < 0.2 < high


def test_timers_take_as_long_as_they_say() -> None:
    net = Network({"w": Waiter()}, sometimes=[has_rung_twice])
    seen = simulate(net, runs=1, timing=ALIKE)[has_rung_twice]
    assert (seen.first_run, seen.first_time, seen.path.length) == (1, 4.0, 2)


def test_a_run_is_looked_at_only_so_long() -> None:
    net = Network({"w": Waiter()}, sometimes=[has_rung_twice])
    assert simulate(net, runs=1, timing=replace(ALIKE, most=3.9))[has_rung_twice].runs == 0


def test_moves_come_at_any_time() -> None:
    net = Network({"c": Hearer()}, moves=[Tell("c", "x")], sometimes=[all_there])
    seen = simulate(net, runs=200, timing=replace(ALIKE, moves=10.0))[all_there]
    assert 0 < seen.first_time < 10
    assert seen.runs == 200


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
@pytest.mark.integration
def test_nothing_goes_wrong_that_check_does_not_find(protocol: str) -> None:
    """With moves close together, so that they meet."""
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


@pytest.mark.integration
def test_the_same_seed_gives_the_same_answer_and_its_runs_replay(tmp_path: Path) -> None:
    words = ("simulate", "child-above-parent", "--moves", "1", "--runs", "50", "--traces", "t")
    one, other = (roamcheck(*words, cwd=tmp_path) for _ in range(2))
    assert one.stdout == other.stdout
    assert (one.returncode, one.stderr) == (1, "")
    traces = sorted((tmp_path / "t").iterdir())
    assert traces
    for trace in traces:
        assert roamcheck("replay", str(trace), cwd=tmp_path).returncode == 0
    assert roamcheck("simulate", "figure-1a", "--latency", "5", cwd=tmp_path).returncode == 2
