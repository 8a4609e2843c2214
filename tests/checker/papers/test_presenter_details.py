"""The presenter names the right delayed heartbeat and the right fault of a timestamp."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from roamcheck import replay
from roamcheck.checker.counterexamples.traces.fates import DELIVERED, DROPPED
from roamcheck.checker.papers.presenter.explanations import explain_violation
from roamcheck.checker.papers.presenter.trace import config_of, track_heartbeats
from roamcheck.spec.heartbeats import Heartbeat
from roamcheck.spec.properties import timestamp_bound

TRACES = Path(__file__).parents[3] / "traces"


def test_a_delayed_heartbeat_can_overtake_another_which_is_then_dropped_with_the_link():
    overlay = replay(TRACES / "late-heartbeat.jsonl").steps[0].before[0]
    channel = ("b3", "b2")
    ends = (("from", "b3"), ("to", "b2"))
    first, second = Heartbeat("b3", 0), Heartbeat("b1", 0)
    steps = []
    for action, arguments, air, late in (
        ("beat", (), (first, second), ()),
        ("delay", ends, (second,), (first,)),
        ("delay", ends, (), (second, first)),
        ("hear", (*ends, ("late", "1")), (), (first,)),
        ("link-down", (), (), ()),
    ):
        after = replace(overlay, air=((channel, air),), late=tuple((channel, b) for b in late))
        step = SimpleNamespace(action=action, arguments=arguments)
        steps.append(
            SimpleNamespace(number=len(steps) + 1, step=step, before=[overlay], after=[after])
        )
        overlay = after
    messages = list(track_heartbeats(SimpleNamespace(steps=steps)))
    assert [(m.payload, m.fate, m.ended_at) for m in messages] == [
        (first, DROPPED, 5),
        (second, DELIVERED, 4),
    ]


def test_a_hop_count_below_one_is_not_explained_as_a_timestamp_that_was_never_sent():
    trace = replay(TRACES / "figure-3.jsonl")
    state, index = trace.vectors[0], trace.model.layout.index
    broker, subscriber = state[index("b3")], state[index("s3")]

    def sentence(t, h):
        violation = timestamp_bound(broker.with_stamp("s3", t, h), subscriber)
        broken = SimpleNamespace(violation=violation, property="timestamp-bound", loop_start=None)
        return explain_violation(broken, [], config_of(trace)).sentence

    assert sentence(1, 0) == "b3 stores a hop count below 1 for s3."
    assert sentence(9, 1) == "b3 has a timestamp that s3 never sent."
