"""A scope in which something keeps growing stops early, and shows a run and an invariant."""

import re
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.papers.scopes import growth
from roamcheck.checker.papers.scopes.scopes import load_scopes
from roamcheck.checker.papers.scopes.search import ScopeSearch
from support import commands

VARIANTS = """
from dataclasses import dataclass, replace

from roamcheck import counter, variant
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired.mftr_alg1_turns import on_link_down
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Subscriber

@dataclass(frozen=True)
class Once(Subscriber):
    def accepted(self, e):
        return self if e in self.received else super().accepted(e)

@dataclass(frozen=True)
class Logging(Subscriber):
    log: tuple[bool, ...] = ()

    def accepted(self, e):
        return replace(super().accepted(e), log=(*self.log, True))

@dataclass(frozen=True)
class Plain(ArrowBroker):
    n: int = 0
    seen: frozenset[int] = frozenset()

@dataclass(frozen=True)
class Counting(ArrowBroker):
    epoch: int = counter(0)

def twice(i, y, m, rules):
    i, first = events.on_return(i, y, m, rules)
    i, second = events.on_return(i, y, m, rules)
    return Reaction(i, (*first, *second))

def after_link_down(broker, change):
    def changed(i, z, rules):
        return replace(on_link_down(i, z, rules), **change(i))

    return variant("mft-pubsub-r", broker=broker, replace={on_link_down: changed})

copies = variant("mft-pubsub-r", subscriber=Once, replace={events.on_return: twice})
counting = after_link_down(Counting, lambda i: {"epoch": i.epoch + 1})
copies_and_counter = variant(counting, subscriber=Once, replace={events.on_return: twice})
log = variant("mft-pubsub-r", subscriber=Logging)
number = after_link_down(Plain, lambda i: {"n": i.n + 1})
seen = after_link_down(Plain, lambda i: {"seen": i.seen | {len(i.seen)}})
capped = after_link_down(Plain, lambda i: {"n": min(i.n + 1, 25)})
"""
SCOPE = {"brokers": 1, "kinds": "client-move"}


@pytest.fixture(autouse=True)
def variants(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(growth, "HUGE", 10)  # saves time
    Path("mine.py").write_text(VARIANTS)


def searched(name, doubtful_states):
    system = load_scopes(protocol=f"mine.py:{name}", **SCOPE)
    search = ScopeSearch(system.hunt, lambda finding: None, doubtful_states=doubtful_states)
    for _ in search.close(system.scopes[0]):
        pass
    return search.results[0]


@pytest.mark.parametrize("name", ["copies", "copies_and_counter", "log", "number", "seen"])
def test_the_advised_invariant_makes_growth_a_failure(name):
    result = roamcheck.check(protocol=f"mine.py:{name}", max_states=200, **SCOPE)
    assert result.exit_code == 3
    assert result.warning_traces["growth"].violation is None
    advice = re.search("`(def bounded.*?)`", result.scopes[0].why_open)[1]
    imports = "from roamcheck.spec.state import Broker"
    bounded = f"{VARIANTS}{imports}\n{advice}\nprotocol = variant({name}, always=[bounded])"
    Path("bounded.py").write_text(bounded)
    result = roamcheck.check(protocol="bounded.py:protocol", max_states=200, first=True, **SCOPE)
    assert result["bounded"].failed


def test_endless_growth_stops_the_search_before_it_gets_there():
    scope = searched("number", doubtful_states=500)
    assert scope.growth is not None
    assert scope.states < 200


def test_a_bounded_number_does_not_stop_the_search(monkeypatch):
    climbs = []
    real = growth.ever_larger_states
    monkeypatch.setattr(growth, "ever_larger_states", lambda *a: climbs.append(a) or real(*a))
    scope = searched("capped", doubtful_states=1_000)
    assert climbs
    assert scope.is_closed
    assert scope.growth is None


@pytest.mark.parametrize("command", ["check", "sweep --out mine.d --master none"])
def test_the_saved_trace_replays(command):
    scope = "--brokers 1 --kinds client-move --max-states 200 --protocol mine.py:copies"
    scope += " --concurrent-moves 2"
    assert commands.roamcheck(*command.split(), *scope.split()).returncode == 3
    (trace,) = Path().rglob("*growth.jsonl")
    assert commands.roamcheck("replay", trace, "--protocol", "mine.py:copies").returncode == 0
    if "sweep" in command:
        assert "roamcheck replay" in commands.roamcheck("report", "mine.d").stdout


def test_copies_are_found_among_the_control_messages_of_all_moves():
    result = roamcheck.check(protocol="mine.py:copies", brokers=3, max_states=20_000)
    assert "keeps growing" in result.scopes[0].why_open
