"""A few runs of a variant's hunt repeat a move about a thousand times."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck.checker.families.long_bursts import Threshold
from roamcheck.checker.papers.families.hunt import LONG_PATTERNS
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.scenario_hunter import ScenarioHunter
from roamcheck.model.papers.encoding import Digester, digest
from roamcheck.spec.messages import Pub
from support.commands import roamcheck as command

VARIANTS = """
from dataclasses import dataclass, replace

from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker

REPAIR = "mft-pubsub-r"


@dataclass(frozen=True)
class Counting(ArrowBroker):
    count: int = 0


def queue(limit):
    def retain(i, e, s, z, y, rules):
        i = events.retain(i, e, s, z, y, rules)
        return i.with_queue(s, i.queue(s)[1:]) if len(i.queue(s)) > limit else i

    return variant(REPAIR, name="queue", replace={events.retain: retain})


def returned(limit):
    def on_return(i, y, m, rules):
        if len(i.queue("s1")) >= limit:
            return events.Reaction(i)
        return events.on_return(i, y, m, rules)

    return variant(REPAIR, name="returned", replace={events.on_return: on_return})


def version(limit):
    def on_mig(i, s, m, rules):
        return filters.on_mig(i, s, replace(m, t=m.t % limit), rules)

    return variant(REPAIR, name="version", replace={filters.on_mig: on_mig})


def counter(digits, step=1):
    def route(i, e, S, z, rules):
        targets = () if str(i.count) == digits else S  # no reader of limits sees this one
        return events.route(replace(i, count=i.count + step), e, targets, z, rules)

    return variant(REPAIR, name="counter", broker=Counting, replace={events.route: route})


def arrivals(digits):
    def on_mig(i, s, m, rules):
        assert str(i.count) != digits
        return filters.on_mig(replace(i, count=i.count + (s == "s1")), s, m, rules)

    return variant(REPAIR, name="arrivals", broker=Counting, replace={filters.on_mig: on_mig})


def links(digits):
    @dataclass(frozen=True)
    class Leaky(Counting):
        def unlinked(self, z):
            assert str(self.count) != digits
            return replace(ArrowBroker.unlinked(self, z), count=self.count + (z in self.neighbours))

    return variant(REPAIR, name="links", broker=Leaky)
"""
OPTIONS = "--protocol=mine.py", "--brokers=2-3", "--workers=1", "--json=-"
slow = pytest.mark.slow


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def hunt_of(call, **options):
    Path("mine.py").write_text(f"{VARIANTS}\nprotocol = {call}\n")
    return load_hunt(protocol="mine.py", brokers="2-3", strategy="swarm", **options).hunt


def test_a_queue_overflows_within_a_few_runs():
    hunter = Hunter(hunt_of("queue(301)"))
    with hunter.guarded():
        assert hunter.run(3).failure.property == "delivered"


@slow
@pytest.mark.parametrize(
    ("call", "seed", "length"),
    [
        ("queue(400)", 11, 401),
        ("returned(400)", 10, 401),
        ("version(512)", 8, 511),
        ("counter('400')", 4, 401),
        ("arrivals('600')", 8, 1201),
        ("links('400')", 13, 401),
    ],
)
def test_a_long_burst_shrinks_to_the_length_at_which_it_fails(call, seed, length):
    hunter = ScenarioHunter(Hunter(hunt_of(call)))
    with hunter.guarded():
        shrunk = hunter.shrink(hunter.run(seed))
    assert shrunk.threshold == Threshold(length, length - 1)


def test_a_seed_keeps_its_run_unless_a_field_of_the_variant_grows():
    hunt = hunt_of("counter('never', step=0)")
    hunter = Hunter(hunt)
    with hunter.guarded():
        assert all(hunter.run(seed) == hunter.draw(hunt, seed) for seed in LONG_PATTERNS)


def test_long_bursts_keep_to_the_stated_bounds():
    assert not load_hunt(protocol="mft-pubsub-r", brokers=2).hunt.long_patterns
    assert not hunt_of("queue(8)").long_patterns
    assert not hunt_of("queue(1000)", moves=20).long_patterns
    patterns = hunt_of("queue(1000)", kinds="migrate").long_patterns.values()
    assert {each.kind for each in patterns} == {"publish", "migrate"}
    hunter = Hunter(replace(hunt_of("queue(1000)"), max_steps=500))
    with hunter.guarded():
        assert hunter.run(3).long_burst is None


@slow
def test_a_finding_is_blamed_on_the_variant_and_replays():
    hunt_of("queue(400)")
    done = command("hunt", *OPTIONS, "--regressions", "--first", "--traces=out")
    [finding] = json.loads(done.stdout)["findings"]
    assert (finding["blame"], finding["base"]) == ("own", "survives")
    assert finding["burst"] == {"fails_with": 401, "passes_with": 400}
    paths = [*Path("out").glob("*.jsonl")]
    assert len(paths) == 2
    for path in paths:
        assert "e1 never reaches" in command("replay", str(path), "--protocol=mine.py").stdout


@slow
def test_a_pass_names_a_field_that_still_grew():
    hunt_of("counter('never')")
    hunt = json.loads(command("hunt", *OPTIONS, "--seeds=5").stdout)
    assert (hunt["findings"], hunt["still_growing"]) == ([], ["Counting.count"])


def test_reused_work_changes_no_digest():
    digester = Digester()
    messages = tuple(Pub(f"e{k}") for k in range(40))
    names = tuple(each.event for each in messages)
    for state in [(), (messages, names, 1), (messages[1:], (names, (1, True) * 9), True)]:
        assert digester(state) == digest(state)
