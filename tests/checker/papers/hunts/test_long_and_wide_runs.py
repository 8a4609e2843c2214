"""Some runs of a hunt are long or wide, and find slips that need much data."""

from dataclasses import replace

import pytest

from roamcheck import variant
from roamcheck.checker.papers.families.hunt import LONG_PERIOD, WIDE_PERIOD
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.families.scenarios import config_of
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.spec.filters import matches
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.state import Send

REPAIR = "mft-pubsub-r"
LONG = range(LONG_PERIOD - 1, 7 * LONG_PERIOD, LONG_PERIOD)  # one for each of REPEATED_KINDS
WIDE = range(WIDE_PERIOD - 1, 30 * WIDE_PERIOD, WIDE_PERIOD)


def hunter_of(protocol=REPAIR, brokers="2-3", **options):
    return Hunter(load_hunt(protocol=protocol, brokers=brokers, strategy="swarm", **options).hunt)


def short_flush(i, s):
    if i.is_up(i.direction(s)):
        i = i.with_queue(s, i.queue(s)[:256])
    return turns.flush(i, s)


def short_version(i, z, m, rules):
    return filters.on_change(i, z, replace(m, t=m.t & 0xFF), rules)


def short_frame(i, s, z, c):
    to, m = filters.send_filters(i, s, z, c)
    return Send(to, replace(m, filters=m.filters[:4]))


def short_match(i, e, rules):
    return [s for s in i.known() if any(rules.matches(f, e) for f in i.filters(s)[:16])]


@pytest.mark.parametrize(
    ("function", "slip", "seeds"),
    [
        (turns.flush, short_flush, LONG[::3]),
        (filters.on_change, short_version, [seed + 7 * LONG_PERIOD for seed in LONG[1:]]),
        (filters.send_filters, short_frame, WIDE),
        (events.matched, short_match, WIDE),
    ],
)
def test_a_slip_of_size_is_found(function, slip, seeds):
    hunter = hunter_of(variant(REPAIR, name="slip", replace={function: slip}))
    with hunter.guarded():
        assert any(not each.is_suspected for seed in seeds for each in hunter.run(seed).failures)


def halving_retain(i, e, s, z, y, rules):
    if len(i.queue(s)) >= 100:
        i = i.with_queue(s, i.queue(s)[50:])
    return events.retain(i, e, s, z, y, rules)


def test_the_oldest_events_of_a_long_queue_stay_owed():
    slip = variant(REPAIR, name="slip", replace={events.retain: halving_retain})
    hunter = hunter_of(slip)
    with hunter.guarded():
        failed = [{each.property for each in hunter.run(seed).failures} for seed in LONG[::3]]
    assert ["delivered" in names for names in failed] == [True] * 3


def test_emptying_a_long_queue_is_no_livelock():
    setup = Setup({"b1": None, "b2": "b1"}, {"s1": Placement("b1", ("f1", "f2"))}, {"p1": "b1"})
    network = hunter_of().start(setup)
    publications = [("publish", "p1", f"e{number}") for number in range(1, 301)]
    for move in [("detach", "s1", ""), *publications, ("attach", "s1", "b2")]:
        assert network.take(move)
        network.settle()
    assert not network.failures


def test_stated_moves_leave_out_the_long_and_wide_runs():
    default, stated = hunter_of(), hunter_of(moves="10-30")
    seeds = [*range(20), LONG[1]]
    # Compare only the first moves, since a stated bound changes how a run ends.
    differing = [s for s in seeds if default.run(s).moves[:8] != stated.run(s).moves[:8]]
    assert differing == [WIDE[0], LONG[1]]
    assert default.hunt.settings() != stated.hunt.settings()
    assert set(default.hunt.describe()) - set(stated.hunt.describe()) == {
        "but 1 run in 83 has 400 moves, and 1 in 17 up to 20 filters",
        "then the trees merge, and wanted events are published",
    }


@pytest.mark.parametrize("seed", [LONG[0], LONG[5], WIDE[0]])
def test_stated_bounds_are_kept(seed):
    run = hunter_of(brokers=4, subscribers=1, kinds="migrate").run(seed)
    assert (len(run.setup.parents), len(run.setup.subscribers)) == (4, 1)
    assert {action for action, _, _ in run.moves} <= {"publish", "migrate"}


def test_a_long_run_gives_way_to_a_limit_of_steps():
    assert hunter_of(max_steps=500).run(LONG[0]) == hunter_of(moves="10-30").run(LONG[0])


def test_the_scenario_of_a_wide_run_matches_as_the_run_did():
    hunter = hunter_of()
    scenario = config_of(hunter.hunt.config, hunter.run(WIDE[0]), "wide").scenario
    assert scenario.events
    assert len(scenario.filters) > 3
    for event in scenario.events:
        for name, rule in scenario.filters:
            assert matches(rule, event.attributes) == hunter.checks.rules.matches(name, event.name)
