"""A check searches acknowledged links as queues, and reports only what the frames confirm."""

from dataclasses import replace
from inspect import getsource

import pytest

from roamcheck import check, load
from roamcheck.checker.core.check_system import check_system
from roamcheck.checker.papers import queues
from roamcheck.checker.papers.coverage.conditions import ConditionCoverage
from roamcheck.checker.verdicts.verdict import QUEUES
from roamcheck.spec.repaired import frames

ACKED = {"reading": {"acknowledged-links": "on"}, "protocol": "mft-pubsub-r", "losses": 1}
ANY_NUMBER = "loses any number of messages"


def test_the_link_layer_is_the_one_that_was_proved():
    assert queues.layer_digest() == queues.PROVED_LAYER


def test_a_pass_on_queues_covers_any_number_of_losses():
    on_queues = check("loss-silent-event", **ACKED)
    on_frames = check("loss-silent-event", reduce=False, **ACKED)
    assert on_queues.ok
    assert on_queues.verdicts == on_frames.verdicts
    assert on_queues.stats.states < on_frames.stats.states
    assert on_frames.stats.transitions_by_action["lose"]
    assert ANY_NUMBER in " ".join(on_queues.heading())
    assert ANY_NUMBER not in " ".join(on_frames.heading())


def test_instrumented_algorithms_use_queues():
    system = replace(load("loss-silent-event", **ACKED), algorithms=ConditionCoverage().algorithms)
    assert QUEUES in check_system(system).stats.reductions


def test_a_violation_is_repeated_on_frames():
    result = check("client-then-broker", **ACKED | {"protocol": "mft-pubsub"})
    assert QUEUES in result.stats.reductions
    assert result["delivered"].failed
    assert "Ack(" in repr(result["delivered"].trace.vectors)


@pytest.mark.parametrize("is_noticed", [True, False], ids=["by its code", "by the audit"])
def test_a_fault_in_the_layer_fails_the_check(monkeypatch, is_noticed):
    source = getsource(frames).replace("(*line.unacknowledged, m)", "()")  # nothing is repeated
    faulty = {"__name__": frames.__name__}
    exec(compile(source, frames.__file__, "exec"), faulty)
    monkeypatch.setattr(frames.send, "__code__", faulty["send"].__code__)
    if not is_noticed:
        monkeypatch.setattr(queues, "layer_digest", lambda: queues.PROVED_LAYER)
    result = check("loss-silent-event", **ACKED)
    assert result["delivered"].failed
    assert QUEUES not in result.stats.reductions


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"reading": {"acknowledged-links": "on", "custody": "on"}}, "custody"),
        ({"engine": "reference"}, "reference"),
        ({"max_depth": 3}, "depth"),
    ],
)
def test_a_search_of_frames_names_its_reason(options, reason):
    result = check("loss-silent-event", **ACKED | options)
    assert QUEUES not in result.stats.reductions
    assert any(reason in note for note in result.stats.notes)


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
def test_the_frames_decide_a_violation_that_is_not_repeated(monkeypatch, protocol):
    failing = load("client-then-broker", **ACKED | {"protocol": "mft-pubsub"}).on_queues()
    system = load("client-then-broker", **ACKED | {"protocol": protocol}).select(["delivered"])
    monkeypatch.setattr(type(system), "on_frames", lambda *_: None)
    monkeypatch.setattr(type(system), "on_queues", lambda _: failing.select(system.selected))
    result = check_system(system)
    assert result.ok == (protocol == "mft-pubsub-r")
    assert bool(result.traces) != result.ok
    assert (ANY_NUMBER in " ".join(result.heading())) != result.ok
