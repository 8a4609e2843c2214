"""When the default engine leaves Python, and what survives a rebuild of the model."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from roamcheck import ALL, Network, check
from roamcheck.checker.engines import auto, handover
from roamcheck.checker.engines.compiled import cache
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


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """Return an empty kernel cache, with the costs scaled down to toy models."""
    monkeypatch.setattr(cache, "cache_folder", lambda: tmp_path)
    monkeypatch.setattr(handover, "LOAD_SECONDS", 0.001)
    return tmp_path


def hands_over(model, **options):
    search = MemoizedSearch(model, None, None, False)
    search.milestone, search.on_milestone = 500, handover.Handover(**options)
    search.explore(None)
    search.on_milestone.finish(search)
    return search.hands_over


def test_wide_search_loads_cached_kernels_but_does_not_compile_them(folder):
    model = TwoPhase(4).model()
    assert not hands_over(model)
    assert hands_over(model, always_compiles=True)
    (folder / "complete-here").touch()
    assert hands_over(model)


def test_deep_narrow_search_stays_in_python(folder):
    assert not hands_over(counter(1000), always_compiles=True)


def test_time_lost_by_earlier_searches_justifies_compiling(folder):
    assert not hands_over(TwoPhase(4).model())
    assert cache.lost_seconds() > 0
    cache.add_lost_seconds(handover.COMPILE_SECONDS)
    assert hands_over(TwoPhase(4).model())


def test_search_that_needs_much_memory_compiles(folder, monkeypatch):
    monkeypatch.setattr(handover, "MAX_BYTES", 1000)
    assert hands_over(TwoPhase(4).model())


@pytest.mark.parametrize("content", [b"", b"nan", b"-5", b"\xff", b"9" * 400], ids=len)
def test_damaged_record_of_lost_time_counts_as_zero(folder, content):
    (folder / cache.LOST_TIME_FILE).write_bytes(content)
    assert cache.lost_seconds() == 0


@pytest.mark.integration
def test_counts_do_not_depend_on_the_kernel_cache(folder, monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 3)
    monkeypatch.setattr(handover, "STATE_SECONDS", 0.01)
    network = Network({"sender": Sender(), "receiver": Receiver()}, order="any", always=[low])
    cold = check(network).stats
    (folder / "complete-here").touch()
    warm = check(network).stats
    assert warm.collision_bound
    assert not cold.collision_bound
    assert (cold.states, cold.transitions) == (warm.states, warm.transitions)


@pytest.mark.integration
def test_checking_paxos_imports_neither_the_kernels_nor_the_published_protocols(tmp_path):
    model = Path(__file__).parents[3] / "examples" / "paxos.py"
    command = [sys.executable, "-X", "importtime", "-m", "roamcheck", "check", model]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    imported = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "roamcheck.checker.loading.networks" in imported
    assert not imported & {"numpy", "rich", "roamcheck.spec.messages", "roamcheck.model.scenario"}
