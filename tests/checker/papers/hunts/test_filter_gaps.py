"""Hunts find a protocol that forgets a wanted filter, or keeps a dropped one."""

from dataclasses import dataclass, replace

import pytest

from roamcheck import check, hunt, load, replay, variant
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.drawing import ScenarioDriver
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.spec.messages import LOST, Filters, Uns, UnsSince
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired import mftr_alg4_links as links
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send

REPAIR = "mft-pubsub-r"
# The mutants that restore the repair's old bugs, each with a seed of a default hunt that finds it.
OLD_BUGS = {"mftr-3-l39-no-other-filters": 20_180, "clients-on-filters-no-filters-version": 40_095}


def hunter_of(protocol=REPAIR, brokers="2-32", **options):
    return Hunter(load_hunt(protocol=protocol, brokers=brokers, **options).hunt)


@pytest.mark.parametrize(("mutant", "seed"), OLD_BUGS.items())
def test_a_default_hunt_finds_an_old_bug_and_its_scenario_keeps_the_rest(mutant, seed):
    result = hunt(protocol=REPAIR, brokers="2-32", mutant=mutant, seed=seed, examples=1)
    result.assert_violated("delivered")
    scenario = result.findings[0].scenario
    assert check(load(scenario, mutant=mutant))["delivered"].failed
    assert not check(load(scenario))["delivered"].failed


@pytest.mark.parametrize(("mutant", "seed"), OLD_BUGS.items())
def test_those_runs_need_the_aimed_publication(mutant, seed, monkeypatch):
    monkeypatch.setattr(ScenarioDriver, "publish_into_gap", lambda self: False)
    assert not hunter_of(mutant=mutant).run(seed).failures


def test_aimed_publications_keep_to_the_stated_moves():
    hunter = hunter_of(uns_clears_all(), brokers="2-3", moves=4, strategy="swarm")
    with hunter.guarded():
        runs = [hunter.run(seed) for seed in range(300)]
    assert any(run.failures for run in runs)
    assert max(sum(move[0] != "attach" for move in run.moves) for run in runs) == 4


@dataclass(frozen=True)
class Shelving(ArrowBroker):
    """A broker that reports the filters on its `shelf`, but matches no event against them."""

    shelf: frozenset = frozenset()  # of (subscriber, filter)

    def filters(self, s):
        return tuple(sorted({*ArrowBroker.filters(self, s), *(f for x, f in self.shelf if x == s)}))

    def with_filters(self, s, filters):
        others = frozenset(pair for pair in self.shelf if pair[0] != s)
        return ArrowBroker.with_filters(replace(self, shelf=others), s, filters)

    def with_direction(self, s, z, t=1):
        i = ArrowBroker.with_direction(self, s, z, t)
        return i if z == LOST else i.with_filters(s, i.filters(s))


def shelves_on_merge():
    def on_bmig(i, z, m, rules):
        i, sends = links.on_bmig(i, z, m, rules)
        for s in [s for s, hop in i.directions if hop == LOST]:
            for f in i.filters(s):
                i = replace(i.without_entry(f, s), shelf=i.shelf | {(s, f)})
        return Reaction(i, sends)

    return variant(REPAIR, name="cheat", broker=Shelving, replace={links.on_bmig: on_bmig})


def uns_clears_all():
    """An UNS deletes all filters, and the subscriber is then asked for the others again."""

    def apply_change(i, m):
        is_uns = isinstance(m, UnsSince)
        return i.with_filters(m.subscriber, ()) if is_uns else filters.apply_change(i, m)

    def on_change(i, s, m, rules):
        i, sends = filters.on_change_of_subscriber(i, s, m, rules)
        question = [Send(s, Filters(i.filters(s)))] if isinstance(m, Uns) and m.others else []
        return Reaction(i, (*sends, *question))

    changes = {filters.apply_change: apply_change, filters.on_change_of_subscriber: on_change}
    return variant(REPAIR, name="cheat", replace=changes)


@dataclass(frozen=True)
class Caching(ArrowBroker):
    former: frozenset = frozenset()  # every (subscriber, filter) that it has ever had

    def with_filters(self, s, filters):
        former = self.former | {(s, f) for f in self.filters(s)}
        return ArrowBroker.with_filters(replace(self, former=former), s, filters)


def matches_dropped_filters():
    def matched(i, e, rules):
        cached = {s for s, f in sorted(i.former) if rules.matches(f, e)}
        return sorted({*events.matched(i, e, rules), *cached})

    return variant(REPAIR, name="cheat", broker=Caching, replace={events.matched: matched})


def ignores_events_in_a_handshake():
    def on_pub(i, z, m, rules):
        is_busy = len(i.greeted) < len(i.neighbours)
        return Reaction(i) if is_busy else events.on_pub_of_publisher(i, z, m, rules)

    return variant(REPAIR, name="cheat", replace={events.on_pub_of_publisher: on_pub})


def drops_queues_with_a_link():
    def on_link_down(i, z, rules):
        return turns.on_link_down(replace(i, queues=()) if z.startswith("b") else i, z, rules)

    return variant(REPAIR, name="cheat", on_link_down=on_link_down)


@pytest.mark.parametrize(
    ("cheat", "name"),
    [
        (shelves_on_merge, "delivered"),
        (uns_clears_all, "delivered"),
        (matches_dropped_filters, "no-phantom"),
        (ignores_events_in_a_handshake, "delivered"),
        (drops_queues_with_a_link, "delivered"),
    ],
)
def test_a_hunt_catches_a_cheat_and_its_finding_stands_alone(cheat, name, tmp_path):
    protocol = cheat()
    options = {"brokers": "2-4", "moves": 30, "strategy": "swarm", "examples": 300, "first": True}
    result = hunt(protocol=protocol, properties=[name], **options)
    [finding] = result.findings
    assert (finding.name, finding.base) == (name, "holds")
    assert check(load(finding.scenario, protocol=protocol))[name].failed
    finding.trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", protocol=protocol).property == name
