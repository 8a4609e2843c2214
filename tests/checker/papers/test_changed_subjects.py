"""Calling a variant's invariants only where a step has changed something hides no fault."""

from dataclasses import dataclass
from itertools import combinations, product

import pytest

import roamcheck
from roamcheck import Link, ModelError, variant
from roamcheck.checker.papers.families.monitor import Monitor
from roamcheck.checker.papers.variants.supervision import storable
from roamcheck.model.papers.own_properties import arguments_of, touching
from roamcheck.spec.messages import PubFor
from roamcheck.spec.state import Broker, Subscriber
from support.runs import without_rests

FLAG = [False]
is_open = False


def hunt(*always, **options):
    protocol = variant("mft-pubsub-r", always=always)
    sizes = {"brokers": 3, "moves": 8, "examples": 60} | options
    return roamcheck.hunt(protocol=protocol, strategy="swarm", workers=1, first=True, **sizes)


def scope(*always):
    protocol = variant("mft-pubsub-r", always=always)
    return roamcheck.check(protocol=protocol, brokers=2, concurrent_moves=1, kinds=["client-move"])


def flips_item(link: Link):
    FLAG[0] = not FLAG[0]
    return True


def flips_global(link: Link):
    global is_open
    is_open = not is_open
    return True


@pytest.mark.parametrize("run", [hunt, scope])
@pytest.mark.parametrize(("flips", "name"), [(flips_item, "FLAG"), (flips_global, "is_open")])
def test_a_change_that_the_next_call_undoes_is_refused(run, flips, name):
    with pytest.raises(ModelError, match=name):
        run(flips)


@pytest.mark.parametrize("run", [hunt, scope])
def test_a_channel_changes_while_its_brokers_do_not(run):
    def no_event(link: Link):
        return not any(isinstance(m, PubFor) for m in link.backward)

    assert run(no_event).exit_code == 1


def test_only_repeated_calls_are_skipped(monkeypatch):
    def of_link(link: Link):
        return True

    def of_nodes(i: Broker, s: Subscriber):
        return True

    def record(self, own, batch):
        for chosen in batch:
            arguments = arguments_of(self.checks.layout, chosen, self.value, self.net)
            calls.append(arguments and tuple(map(without_rests, arguments)))

    monkeypatch.setattr(Monitor, "check_calls", record)
    calls = some = []
    hunt(of_link, of_nodes, brokers=5, examples=4)
    monkeypatch.setattr(Monitor, "changed_subjects", lambda *_: None)
    calls = every = []
    hunt(of_link, of_nodes, brokers=5, examples=4)
    assert [*dict.fromkeys(filter(None, some))] == [*dict.fromkeys(filter(None, every))]
    assert 0 < len(some) < len(every) / 2


@pytest.mark.parametrize("ranges", [[], ["ab"], ["ab", ""], ["ba", "cd"], ["abc", "d", "cba"]])
def test_calls_keep_their_order(ranges):
    for changed in map(set, combinations("abcdxy", 2)):
        assert touching(ranges, changed) == [c for c in product(*ranges) if changed & {*c}]


def test_one_walk_restores_sets_finds_strings_and_refuses_lists():
    @dataclass(frozen=True)
    class Box:
        content: object

    texts = []
    stored = storable(Box(("e1", 1, Box(type("Events", (frozenset,), {})({"e2"})))), "Box", texts)
    assert type(stored.content[2].content) is frozenset
    assert texts == ["e1", "e2"]
    assert storable(stored, "Box") is stored
    with pytest.raises(ModelError, match="Box holds a list"):
        storable(Box((Box([]),)), "Box")
