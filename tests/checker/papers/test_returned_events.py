"""An event that only our default return-to=table drops is not blamed on the papers."""

import pytest

from roamcheck import check, hunt, load, replay, variant
from roamcheck.checker.papers.presenter.clues import ScenarioInvestigation
from roamcheck.checker.papers.presenter.labels import changes_sentence
from roamcheck.checker.papers.presenter.trace import config_of
from roamcheck.model.interface import state_after
from roamcheck.spec.algorithms import returns
from roamcheck.spec.rules import Reaction

ADVICE = "`--reading return-to=original`"
MOVE = "broker-migration-publish"


def text_of(result):
    return " ".join(str(result).split())


def undelivered(scenario, **options):
    result = check(load(scenario, **options), properties=["delivered"])
    assert result["delivered"].status == "violated"
    return result


@pytest.mark.parametrize(
    ("scenario", "protocol", "reading"),
    [
        (MOVE, "mft-pubsub", {}),
        (MOVE, "mft-pubsub", {"matching": "first-broker"}),
        (MOVE, "mft-pubsub-2023", {}),
        ("client-migration-publish", "phoenix", {}),
        ("broker-moves-under-shared-filter", "modular", {}),
    ],
)
def test_the_advice_replaces_the_code_and_makes_the_same_run_store_the_event(
    scenario, protocol, reading
):
    result = undelivered(scenario, protocol=protocol, reading=reading)
    assert ADVICE in text_of(result)
    assert "returns.py" not in text_of(result)

    trace = result["delivered"].trace
    case = ScenarioInvestigation(trace, config_of(trace))
    ((number, broker),) = case.known_drops
    advised = load(scenario, protocol=protocol, reading=reading | {"return-to": "original"})
    model = advised.config.model()
    names = [(step.action, step.arguments) for step in model.steps]
    steps = [names.index((each.step.action, each.step.arguments)) for each in trace.steps[:number]]
    after = state_after(model, 0, steps)[model.layout.index(broker)]
    subscriber, event, *_ = case.subject
    assert event in after.queue(subscriber)
    assert event not in case.node(broker, number).queue(subscriber)


def drop(i, y, m, rules):
    returns.concerned(i, y, m, rules)
    return Reaction(i)


@pytest.mark.parametrize(
    ("scenario", "options"),
    [
        pytest.param(MOVE, {"reading": {"return-to": "original"}}, id="advice already taken"),
        pytest.param("client-then-broker", {"world": "ideal"}, id="a wrong route drops it"),
        pytest.param("loss-detected", {}, id="it comes back and is stored"),
        pytest.param(MOVE, {"protocol": "modular-2016"}, id="no queues"),
        pytest.param(
            MOVE,
            {"protocol": variant("mft-pubsub", replace={returns.on_return: drop})},
            id="the user's code drops it",
        ),
    ],
)
def test_no_advice_for_another_cause(scenario, options):
    assert ADVICE not in text_of(undelivered(scenario, **options))


def test_a_replay_gives_the_advice(tmp_path):
    path = tmp_path / "trace.jsonl"
    undelivered(MOVE)["delivered"].trace.save(path)
    assert ADVICE in text_of(replay(path))


def test_a_hunt_gives_the_advice():
    result = hunt(protocol="phoenix", brokers=3, examples=20, properties=["delivered"])
    # The hunt's own search for a cause is an independent witness of which findings need the advice.
    needs = ["return-to" in dict(finding.cause.readings) for finding in result.findings]
    assert [ADVICE in text_of(finding.trace) for finding in result.findings] == needs
    assert {*needs} == {True, False}


@pytest.mark.parametrize(
    ("settings", "start", "end"),
    [
        (["queue=per-subscriber"], "the paper's queueing", "per-subscriber`"),
        (["return-to=original"], "our choice of recipients", "original`"),
        (["on-return=reroute"], "the paper's queueing", "reroute` (our fix)"),
        (["return-to=original", "on-return=reroute"], "our choice", "` (our fix: on-return)"),
    ],
)
def test_a_cause_says_which_rules_and_remedies_are_ours(settings, start, end):
    sentence = changes_sentence(settings)
    assert sentence.startswith(start)
    assert sentence.endswith(end)
