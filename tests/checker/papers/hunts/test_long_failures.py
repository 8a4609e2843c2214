"""A failure that needs many moves is shrunk, blamed and told briefly, and saved whole."""

from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import hunt
from roamcheck.app.pages.export import write_page
from roamcheck.checker.papers.families import shrinking
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.scenario_hunter import ScenarioHunter
from roamcheck.checker.support.halving import blocks
from support.commands import roamcheck as command

VARIANTS = """\
from dataclasses import replace
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as alg2, mftr_alg3_filters as alg3
def retain(i, e, s, z, y, rules):
    if len(i.queue(s)) >= 40:
        i = i.with_queue(s, i.queue(s)[1:])
    return alg2.retain(i, e, s, z, y, rules)
def matched(i, e, rules):
    return i.routes
def on_change(i, z, m, rules):
    return alg3.on_change(i, z, replace(m, t=m.t % 16), rules)
spill = variant("mft-pubsub-r", name="spill", replace={alg2.retain: retain})
typo = variant("mft-pubsub-r", name="typo", replace={alg2.matched: matched})
short = variant("mft-pubsub-r", name="short", replace={alg3.on_change: on_change})
"""
AWAY, BACK = ("detach", "s1", ""), ("attach", "s1", "b1")


@pytest.fixture(autouse=True)
def variants(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "sized.py").write_text(VARIANTS)
    monkeypatch.chdir(tmp_path)


def finding_after(name, moves, shrinks):
    hunter = Hunter(load_hunt(protocol=f"sized.py:{name}", brokers=2, moves=50).hunt)
    subscribers = {"s1": Placement("b1", ("f1", "f2", "f3"))}
    with hunter.guarded():
        network = hunter.start(Setup({"b1": None, "b2": "b1"}, subscribers, {"p1": "b1"}))
        for move in moves:
            if not network.is_over:
                network.take(move)
                network.settle()
        run = network.run()
        run = replace(run, at_rest=tuple(range(run.length)))
        examiner = ScenarioHunter(hunter)
        return examiner.examine(run) if shrinks else examiner.confirm(run)


def test_a_long_trace_shows_the_step_that_drops_the_event_and_is_saved_whole() -> None:
    events = [("publish", "p1", f"e{number}") for number in range(1, 42)]
    finding = finding_after("spill", [AWAY, *events, BACK], shrinks=False)
    text = str(finding.trace)
    assert text.count("\n") < 150
    assert "b1 now queues 40 events for s1: the queue loses [e1] and gains [e41]" in text
    assert "steps not shown" in text
    finding.trace.save("long.jsonl")
    whole = command("replay", "long.jsonl", "--protocol", "sized.py:spill", "--to", "steps")
    assert whole.stdout.count("p1 sends event") == 41


def test_an_overflow_leads_to_its_line_and_its_step(tmp_path) -> None:
    events = [("publish", "p1", f"e{number}") for number in range(1, 42)]
    trace = finding_after("spill", [AWAY, *events, BACK], shrinks=False).trace
    overflow = next(s.number for s in trace.steps if getattr(s.message, "event", "") == "e41")
    assert trace.clues[0].step == overflow
    cited = [line.place for line in trace.clues[0].lines]
    assert "sized.py:6" in cited
    story = " ".join(str(trace).split())
    assert "in short: Subscriber s1 " in story
    assert "Then come 39 more like it" in story
    trace.save("long.jsonl")
    assert f'"opensAt":{overflow},' in write_page(trace, tmp_path / "long.jsonl").read_text()


def test_a_counter_that_several_kinds_of_move_raise_shrinks_to_one_kind(monkeypatch) -> None:
    monkeypatch.setattr(shrinking, "LONG", 8)
    moves = [AWAY, BACK, ("unsubscribe", "s1", "f2"), ("subscribe", "s1", "f2")] * 9
    finding = finding_after("short", moves, shrinks=True)
    assert (len(finding.scenario.moves), finding.blame) == (13, "own")  # from version 3


def test_a_list_that_needs_its_length_takes_few_cuts() -> None:
    assert len([*blocks(lambda: range(256), sampled_above=64)]) == 23


def test_an_exception_is_worded_once_and_its_step_cites_the_variant() -> None:
    result = hunt(protocol="sized.py:typo", brokers=2, moves=10, examples=5, first=True)
    finding = result.findings[0]
    assert finding.cause_sentence().startswith("a handler raises AttributeError ")
    assert "  sized.py:9\n" in str(finding.trace)
    problems = {finding.name: "alas"}
    assert "[network]" in result.assertion_text(problems, is_verbose=True)
    assert "[network]" not in result.assertion_text(problems)
