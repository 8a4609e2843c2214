"""Runs in time: durations are kept, shares are right, and nothing goes wrong that cannot."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from roamcheck import Network, Tell
from roamcheck.app.commands.simulate import Simulated, play, play_network
from roamcheck.checker.files import bundled, load_scenario
from roamcheck.checker.question import question
from roamcheck.simulator.pace import Timing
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


def simulated(net: Network, runs: int, pace: Timing = ALIKE) -> Simulated:
    """So many runs of a network."""
    return play_network(net, "network", runs, 0, pace)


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
    found = simulated(Network(nodes, [("a", "c"), ("b", "c")], always=[a_is_first]), 2000)
    _, low, high = found.share(*found.times)
    assert low < 0.5 < high
    assert high - low < 0.05


def test_messages_of_one_link_do_not_overtake_each_other_unless_they_may() -> None:
    nodes = {"a": Sender("a", 3), "c": Hearer()}
    for order, wrong in (("fifo", False), ("any", True)):
        net = Network(nodes, [("a", "c")], always=[in_order], order=order)
        assert bool(simulated(net, 100).times) == wrong


def test_so_many_messages_are_lost_as_are_said_to_be() -> None:
    nodes = {"a": Sender("a"), "c": Hearer()}
    net = Network(nodes, [("a", "c")], at_rest=[all_there], losses=1)
    assert simulated(net, 100).times == {}
    found = simulated(net, 2000, replace(ALIKE, loss=0.2))
    _, low, high = found.share(*found.times)
    assert low < 0.2 < high


def test_timers_take_as_long_as_they_say() -> None:
    found = simulated(Network({"w": Waiter()}, sometimes=[has_rung_twice]), 1)
    ((number, after, run),) = found.first.values()
    assert (number, after, run.length) == (1, 4.0, 2)


def test_a_run_is_looked_at_only_so_long() -> None:
    net = Network({"w": Waiter()}, sometimes=[has_rung_twice])
    assert simulated(net, 1, replace(ALIKE, most=3.9)).times == {}


def test_moves_come_at_any_time() -> None:
    net = Network({"c": Hearer()}, moves=[Tell("c", "x")], sometimes=[all_there])
    found = simulated(net, 200, replace(ALIKE, moves=10.0))
    first = [after for _, after, _ in found.first.values()]
    assert 0 < first[0] < 10
    assert [*found.times.values()] == [200]


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
@pytest.mark.integration
def test_nothing_goes_wrong_that_check_does_not_find(protocol: str) -> None:
    """With moves close together, so that they meet."""
    seen = set()
    for name in bundled():
        row = TABLE.get(f"{name} {protocol} printed")
        if row is not None and row["states"] < 3_000:
            asked = question(load_scenario(name), protocol=protocol, readings="printed")
            found = play(asked.model(), 5, 0, Timing(moves=0.1, loss=0.3))
            assert found.times.keys() <= row["violated"].keys(), name
            seen |= found.times.keys()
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
