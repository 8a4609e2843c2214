"""When the default engine leaves Python, and what survives a rebuild of the model."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from roamcheck import ALL, Network, check
from roamcheck.checker.engines import handover
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from support.toys import TwoPhase, counter


@dataclass(frozen=True)
class Sender:
    """Sends more messages, with more alternatives, as it counts."""

    count: int = 0

    def timers(self):
        return {"tick": 1} if self.count < 3 else {}

    def timeout(self, _):
        for number in range(self.count + 1):
            yield Sender(self.count + 1), [("receiver", number)]


@dataclass(frozen=True)
class Receiver:
    last: int = -1

    def receive(self, _, number):
        return Receiver(number)


def untouched(receiver):
    return receiver.last < 0


def low(receiver):
    return receiver.last < 2


@pytest.mark.parametrize("order", ["fifo", "any"])
@pytest.mark.parametrize("losses", [0, 1, ALL])
@pytest.mark.parametrize("max_states", [None, 17])
def test_search_continues_when_a_branch_limit_grows(order, losses, max_states, monkeypatch):
    nodes = {"sender": Sender(), "receiver": Receiver()}
    network = Network(nodes, order=order, losses=losses, always=[untouched], at_last=[low])
    runs, run = [], MemoizedSearch.run
    monkeypatch.setattr(MemoizedSearch, "run", lambda *args: runs.append(args[0]) or run(*args))
    result = check(network, max_states=max_states)
    expected = check(network, engine="reference", max_states=max_states)
    runs = [search for search in runs if search.model.properties]  # not those of the diagnosis
    assert len(runs) > len(set(runs)) == 1
    for count in ("states", "transitions", "depth", "unfired"):
        assert getattr(result.stats, count) == getattr(expected.stats, count)
    for name, prop in expected.properties.items():
        assert result.properties[name].verdict == prop.verdict


def states_at_hand_over(model):
    """Return the number of states at which the search hands over, or None if it does not."""
    search = MemoizedSearch(model, None, None, False)
    search.milestone = 100
    search.on_milestone = handover.hand_over_if_wide
    search.explore(None)
    return len(search.states) if search.hands_over else None


@pytest.fixture
def toy_rule(monkeypatch):
    """Scale the rule down to toy models."""
    monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 50_000)
    monkeypatch.setattr(handover, "DECISION_INTERVAL", 100)


def test_wide_search_hands_over_at_a_fixed_count(toy_rule):
    assert states_at_hand_over(TwoPhase(4).model()) == 400


def test_deep_narrow_search_stays_in_python(toy_rule):
    assert states_at_hand_over(counter(1000)) is None


@pytest.mark.integration
def test_checking_paxos_imports_neither_the_kernels_nor_the_published_protocols(tmp_path):
    model = Path(__file__).parents[3] / "examples" / "paxos.py"
    command = [sys.executable, "-X", "importtime", "-m", "roamcheck", "check", model]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    imported = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "roamcheck.checker.loading.networks" in imported
    assert not imported & {"numpy", "rich", "roamcheck.spec.messages", "roamcheck.model.scenario"}
