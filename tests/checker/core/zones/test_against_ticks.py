"""Zones reach the states of the reference explorer on exact ticks, and give its verdicts."""

from dataclasses import replace

import pytest

from roamcheck import check, load
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.zones import check as timed
from roamcheck.checker.core.zones import joining, paths, places, search
from roamcheck.checker.core.zones.cycles import ZoneCycles
from roamcheck.checker.counterexamples.traces.countdowns import without_countdowns
from roamcheck.checker.engines.reference import PER_STATE_KINDS, ReferenceSearch
from roamcheck.checker.verdicts.verdict import LIVENESS_KINDS
from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.values.identity import identity
from support.tables import sample
from support.timed_networks import random_timed_network

MAX_TICKS = 1_500  # states; a larger network is skipped


def places_of(model, states):
    plain = (without_countdowns(model, tuple(map(unmarked, state))) for state in states)
    return {tuple(map(identity, state.values())) for state in plain}


def by_ticks(system):
    """Return the reference explorer's states without countdowns, and the properties with a path."""

    def explore(model):
        ticks = ReferenceSearch(model, MAX_TICKS, None, first=False)
        found = ticks.explore(None)
        if found.failed:
            raise found.failed.cause
        return found.complete and (places_of(model, ticks.states), {*found.paths})

    return system.builder().with_model(explore)


def by_zones(system, uses_hulls, counts_to_deadlines):
    """Return the places that zones reach, and the properties that they do not prove."""
    builder = NetworkBuilder(system.with_learned(joining.FOR_ZONES))

    def explore(model):
        zones = search.ZoneSearch(model, uses_hulls, counts_to_deadlines)
        while zones.queue.waiting:
            zones.queue.expand_next()
        for prop in model.properties if not uses_hulls else ():
            if finding := zones.findings.get(prop.name):
                path = paths.counterexample(zones, finding, prop.kind not in PER_STATE_KINDS)
                build_trace(builder.system, model, path, prop.name, engine="")  # finds real times
        cycles = ZoneCycles(zones)
        lasting = [prop for prop in model.properties if prop.kind in LIVENESS_KINDS]
        doubted = {p.name for p in lasting if cycles.refutation(p)}
        doubted |= {p.name for p in lasting if p.traps and cycles.may_be_trapped(p)}
        states = (zones.places.state(zone.place.row) for zone in zones.zones())
        return places_of(model, states), {*zones.findings}, doubted

    try:
        return builder.with_model(explore)
    except Exception as error:
        if not isinstance(error.__cause__, places.NeedsDeadlines):
            raise
        return by_zones(system, uses_hulls, True)


def compare(seed):
    """Compare zones with ticks on one network. Return False if it is too large."""
    system = load(random_timed_network(seed))
    if not (ticks := by_ticks(system)):
        return False
    states, traced = ticks
    for counts_to_deadlines in (False, True):
        reached, found, doubted = by_zones(system, False, counts_to_deadlines)
        assert reached == states, f"seed {seed}"
        assert found <= traced <= found | doubted, f"seed {seed}"
        reached, found, doubted = by_zones(system, True, counts_to_deadlines)
        assert reached >= states, f"seed {seed}"
        assert traced <= found | doubted, f"seed {seed}"
    return True


@pytest.mark.parametrize("first", sample(range(0, 600, 20), rows=3))
def test_zones_reach_the_states_of_ticks_and_miss_no_violation(first):
    assert sum(map(compare, range(first, first + 20))) >= 5


def summary(result):
    doubts = {each.label for each in result.warnings if each.is_doubt}
    return {name: result[name].status for name in result}, doubts


@pytest.mark.parametrize("first", sample(range(0, 300, 15), rows=2))
def test_a_check_with_zones_has_the_verdicts_and_doubts_of_ticks(first, monkeypatch):
    monkeypatch.setattr(timed, "TRIAL_STATES", 1)
    by_zones_alone = 0
    for seed in range(first, first + 15):
        network = random_timed_network(seed)
        network = replace(network, eventually_always=network.eventually_always[-2:])
        ticks = check(network, reduce=False, max_states=20_000, strict=False)
        if ticks.stats.complete:
            zones = check(network, strict=False)
            assert summary(zones) == summary(ticks), f"seed {seed}"
            by_zones_alone += zones.stats.reductions == ("zones",)
    assert by_zones_alone >= 5
