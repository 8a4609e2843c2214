"""Under `--regressions`, a failure of the base neither hides a bug nor counts as a test."""

import json
import sys
from pathlib import Path

import pytest

from roamcheck import hunt
from roamcheck.checker.papers.families.hunt import LONG_MOVES, LONG_PERIOD
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.scenario_hunter import ScenarioHunter
from support.commands import roamcheck as command

VARIANTS = """
from dataclasses import dataclass

from roamcheck import variant
from roamcheck.spec.state import Broker, Subscriber


def when_full(room, change, **options):
    @dataclass(frozen=True)
    class Small(Broker):
        def enqueued(self, e, s):
            i = super().enqueued(e, s)
            if len(i.queue(s)) > room:
                return i.with_queue(s, change(i.queue(s)))
            return i

    return variant("mft-pubsub", broker=Small, **options)


def few_copies(subscriber: Subscriber):
    return len(subscriber.received) - len(set(subscriber.received)) < 5


dropping = when_full(8, lambda queue: queue[1:])
repeating = when_full(256, lambda queue: queue + queue[-1:])
harmless = when_full(400, tuple)
without_long_bursts = when_full(2000, tuple)
demanding = when_full(400, tuple, always=[few_copies])
"""
# In this seed, the base queues over 400 copies of events, and fails when it replays the first two.
SEED = LONG_PERIOD - 1
HUNT = {"brokers": "2-3", "regressions": True}


@pytest.fixture(autouse=True)
def beside_variants(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(VARIANTS)


def long_run(name):
    hunter = ScenarioHunter(Hunter(load_hunt(protocol=f"mine.py:{name}", **HUNT).hunt))
    with hunter.guarded():
        return hunter.run(SEED)


def test_a_run_goes_on_past_a_duplicate_of_the_base():
    [finding] = hunt(protocol="mine.py:dropping", **HUNT, seed=16, examples=1).findings
    assert (finding.name, finding.blame, finding.outcome.failed) == ("delivered", "own", True)
    assert finding.run.setup.waived == {"no-duplicate"}


def test_a_race_free_run_judges_the_property_that_the_base_has_violated():
    assert [each.property for each in long_run("repeating").failures] == ["no-duplicate"]


def test_what_follows_from_an_inherited_failure_is_no_regression():
    run = long_run("demanding")
    assert run.inherited
    assert not run.failures


@pytest.mark.skipif(sys.gettrace() is not None, reason="another tool is tracing")
def test_sizes_and_lines_count_only_as_far_as_they_were_judged():
    words = "--protocol=mine.py:harmless", "--brokers=2-3", "--regressions", f"--seed={SEED}"
    hunted = json.loads(command("hunt", *words, "--seeds=1", "--json=-").stdout)
    sweep = command("sweep", *words, "--seeds=1", "--master=none", "--out=out", "--json=-")
    [swept] = json.loads(sweep.stdout)["hunts"]
    for record in (hunted, swept):
        assert 256 < record["exercised"]["longest_queue"] < 400
        assert record["exercised"]["moves"] >= LONG_MOVES
        assert [each["line"] for each in record["unreached"]] == [13, 14]  # the limit, and beyond


def test_a_pass_without_a_judged_long_run_suggests_the_amended_readings():
    advice = "--readings amended"
    words = "--protocol=mine.py:without_long_bursts", "--brokers=2-3", "--regressions"
    sweep = "sweep", *words, "--seeds=9", "--master=none", "--out=out"
    for line in (sweep, ("report", "out"), ("hunt", *words, "--seeds=9")):
        assert advice in " ".join(command(*line).stdout.split())
    for readings in (None, "amended"):
        result = hunt(protocol="mine.py:without_long_bursts", **HUNT, examples=9, readings=readings)
        assert any(advice in line for line in result.omissions()) == (readings is None)
