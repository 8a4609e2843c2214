"""A scenario's counterexample ends with its moves and its failure, in sentences."""

import re
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from roamcheck import check, hunt, load, replay, variant
from roamcheck.model.papers.scenario.parser import parse_scenario
from roamcheck.spec.repaired import mftr_alg2_events

TRACES = Path(__file__).parents[3] / "traces"
TWO_SUBSCRIBERS = """
format = "roamcheck-scenario/1"
name = "two"
network = { brokers = ["b1", "b2"], leaders = ["b1"], links = [["b1", "b2"]] }
filters.f1 = { f1 = 1 }
subscribers.s1 = { at = "b2", filters = ["f1"] }
subscribers.s2 = { at = "b1", filters = ["f1"] }
publishers.p1 = { at = "b1" }
events.e1 = { from = "p1", attributes = { f1 = 1 } }
start.subscriptions = "settled"
moves = [{ id = "e1", do = "publish", event = "e1" }]
"""


def story(trace):
    """Return the last two lines, as if the trace were long enough to have its moves summed up."""
    with patch("roamcheck.checker.papers.presenter.trace.MAX_STEPS_WITHOUT_STORY", 0):
        lines = str(trace).splitlines()[-2:]
    return [line.partition(": ")[2] for line in lines if re.match(r"   (in short|\S+ is v)", line)]


@pytest.fixture(scope="module")
def lost_event():
    return check(load("client-then-broker"), properties=["delivered"])["delivered"].trace


def keep_newest(i, e, s, z, y, rules):
    return mftr_alg2_events.retain(i.with_queue(s, ()), e, s, z, y, rules)


def test_an_overflow_is_blamed_on_the_step_that_drops_the_event():
    bounded = variant(
        "mft-pubsub-r", name="bounded", replace={mftr_alg2_events.retain: keep_newest}
    )
    result = hunt(protocol=bounded, brokers=1, subscribers=1, kinds="client-move", first=True)
    trace = result["delivered"].trace
    (number,) = re.findall(
        r"In step (\d+), b1 drops the event from `queues`", " ".join(str(trace).split())
    )
    event = dict(trace.violation.values)["event"]
    around = trace.vectors[int(number) - 1 : int(number) + 1]
    slot = trace.model.layout.index("b1")
    assert [event in state[slot].queue("s1") for state in around] == [True, False]


@pytest.mark.parametrize(
    ("name", "moves"),
    [
        (
            "phoenix.eventual-delivery",
            "Subscriber s1 detaches from b1 (step 1). Publisher p1 publishes e1 at b2 (step 2)."
            " Subscriber s1 resumes at b1 (step 6).",
        ),
        (
            "mft-pubsub-r.no-routing-loop",
            "Subscriber s1 leaves b1 and returns (steps 1–3)."
            " The radio loses news of s1's move (MIG) from s1 to b1 (step 4).",
        ),
        (
            "late-heartbeat",
            "b1's round from b3 to b2 is delayed (step 5). The link b1–b2 goes down (step 6).",
        ),
    ],
)
def test_moves_and_faults_are_told_in_their_order(name, moves):
    assert story(replay(TRACES / f"{name}.jsonl"))[0] == moves


def test_a_long_story_counts_its_first_moves(lost_event, monkeypatch):
    monkeypatch.setattr("roamcheck.checker.counterexamples.traces.story.MAX_SENTENCES", 1)
    assert story(lost_event)[0] == (
        "First come 2 moves, publications or faults. Publisher p3 publishes e1 at b3 (step 13)."
    )


def test_an_execution_without_a_violation_has_no_story(lost_event):
    assert story(replace(lost_event, property=None, violation=None)) == []


def test_a_copy_for_another_subscriber_is_not_where_the_event_was_lost():
    scenario = parse_scenario(TWO_SUBSCRIBERS, where="two.toml")
    lossy = load(scenario, assumptions={"radio": "silent"}, losses=1)
    trace = check(lossy, properties=["delivered"])["delivered"].trace
    subscriber = dict(trace.violation.values)["subscriber"]
    (other,) = {"s1", "s2"} - {subscriber}
    assert other not in story(trace)[-1]
    assert story(trace)[-1].endswith(" is lost.")
