"""Some runs of a variant's hunt repeat a move up to a limit in its code."""

import json
from pathlib import Path

import pytest

from roamcheck.checker.papers.families.hunt import with_same_runs
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.scenario_hunter import ScenarioHunter
from roamcheck.checker.sweeps.stores.parquet import read_rows
from support.commands import roamcheck as command

VARIANTS = """
from dataclasses import dataclass, replace

from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker

REPAIR = "mft-pubsub-r"


def targets(limit, is_faulty):
    def matched(i, e, rules):
        S = events.matched(i, e, rules)
        return S[:limit] if is_faulty else S

    return variant(REPAIR, name="targets", replace={events.matched: matched})


def table(limit, is_faulty):
    def matched(i, e, rules):
        kept = {s: i.filters(s)[:limit] if is_faulty else i.filters(s) for s in i.known()}
        return [s for s in kept if any(rules.matches(f, e) for f in kept[s])]

    return variant(REPAIR, name="table", replace={events.matched: matched})


def exact(limit, is_faulty):
    def flush(i, s):
        if len(i.queue(s)) == limit and is_faulty:
            i = i.with_queue(s, ())
        return turns.flush(i, s)

    return variant(REPAIR, name="exact", replace={turns.flush: flush})


def moves(limit, is_faulty):
    def on_mig(i, s, m, rules):
        return filters.on_mig(i, s, replace(m, t=min(m.t, limit)) if is_faulty else m, rules)

    return variant(REPAIR, name="moves", replace={filters.on_mig: on_mig})


def links(limit, is_faulty):
    @dataclass(frozen=True)
    class Leaky(ArrowBroker):
        leaked: int = 0

        def unlinked(self, z):
            leaked = self.leaked + (is_faulty and z in self.neighbours)
            return replace(ArrowBroker.unlinked(self, z), leaked=leaked)

    def matched(i, e, rules):
        return [] if i.leaked >= limit else events.matched(i, e, rules)

    return variant(REPAIR, name="links", broker=Leaky, replace={events.matched: matched})
"""
MINE = {"protocol": "mine.py", "brokers": "2-3", "strategy": "swarm"}
OPTIONS = [f"--{name}={value}" for name, value in MINE.items()]
SWEEP = "sweep", "--master=none", "--out=out", "--json=-"


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def hunt_of(call, **options):
    Path("mine.py").write_text(f"{VARIANTS}\nprotocol = {call}\n")
    return load_hunt(**MINE | options).hunt


def bursts_of(hunt, seeds=100):
    hunter = Hunter(hunt)
    for seed in filter(hunt.is_bursty, range(seeds)):
        with hunter.guarded():
            run = hunter.run(seed)
        yield run


@pytest.mark.parametrize("slip", ["targets", "table", "exact", "moves", "links"])
def test_a_burst_finds_a_slip_at_a_limit(slip):
    assert any(run.failures for run in bursts_of(hunt_of(f"{slip}(24, True)"), seeds=200))


def test_a_correct_variant_survives_each_pattern():
    assert not any(run.failures for run in bursts_of(hunt_of("links(6, False)")))


@pytest.mark.parametrize("slip", ["targets", "table"])
def test_a_failure_with_more_subscribers_or_filters_is_confirmed(slip):
    hunt = hunt_of(f"{slip}(4, True)")
    run = next(run for run in bursts_of(hunt) if run.failures)
    hunter = ScenarioHunter(Hunter(hunt))
    with hunter.guarded():
        assert hunter.examine(run).outcome.failed


def test_stated_bounds_are_kept():
    hunt = hunt_of("targets(6, True)", brokers=4, subscribers=2, kinds="migrate,unsubscribe")
    for run in bursts_of(hunt):
        assert (len(run.setup.parents), len(run.setup.subscribers)) == (4, 2)
        assert {action for action, _, _ in run.moves} <= {"publish", "migrate", "unsubscribe"}
    assert not load_hunt(**MINE, moves=30).hunt.has_bursts


def test_a_base_gets_bursts_only_beside_its_variant():
    base = load_hunt(**MINE | {"protocol": "mft-pubsub-r"}).hunt
    assert not base.has_bursts
    base, mine = with_same_runs([base, hunt_of("targets(6, False)")])
    assert [*bursts_of(base, 20)] == [*bursts_of(mine, 20)] != []


@pytest.mark.parametrize(("limit", "notes"), [(5, 0), (65_535, 1)])
def test_a_pass_names_a_limit_that_stayed_far(limit, notes):
    hunt_of(f"exact({limit}, False)")
    hunt = json.loads(command("hunt", *OPTIONS, "--seeds=8", "--json=-").stdout)
    [swept] = json.loads(command(*SWEEP, *OPTIONS, "--seeds=8").stdout)["hunts"]
    assert hunt["unreached"] == swept["unreached"]
    assert [each["kind"] for each in hunt["unreached"]].count("limit") == notes
    assert command("report", "out").stdout.count("65,535") == notes


def test_workers_and_a_sweep_agree_on_the_failing_seeds():
    hunt_of("targets(3, True)")
    command(*SWEEP, *OPTIONS, "--seeds=20")
    rows = [row for path in Path("out/jobs").glob("*.parquet") for row in read_rows(path)]
    seeds = [row["seed"] for row in rows if row["failed_property"] and row["seed"] is not None]
    for workers in (1, 2):
        done = command("hunt", *OPTIONS, "--seeds=20", f"--workers={workers}", "--json=-")
        hunt = json.loads(done.stdout)
        assert (hunt["cut_short_runs"], hunt["findings"][0]["seed"]) == (len(seeds), min(seeds))
