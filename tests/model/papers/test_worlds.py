"""The real and ideal worlds: precedence of assumptions, and behaviour that only one has."""

from __future__ import annotations

from typing import Any

import pytest

from roamcheck import check, load
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.verdicts.vacuity import explore_with_vacuity
from roamcheck.checker.verdicts.verdict import Exploration, Holds, Unknown, Violated
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.model.papers.scenario import from_data
from support.runs import Run
from support.toys import ping_pong


def config_with(assume: dict[str, Any], **options: Any) -> Any:
    """Return the configuration of a scenario whose file has these assumptions."""
    data: dict[str, Any] = {
        "format": "roamcheck-scenario/1",
        "name": "mine",
        "network": {"brokers": ["b1", "b2"], "leaders": ["b1"], "links": [["b1", "b2"]]},
        "filters": {"f1": {"x": 1}},
        "subscribers": {"s1": {"at": "b2", "filters": ["f1"]}},
        "assume": assume,
    }
    return make_config(from_data(data, "mine"), **options)


@pytest.mark.parametrize(
    ("assume", "options", "expected"),
    [
        ({}, {}, "real"),
        ({"world": "ideal"}, {}, "ideal"),
        ({"world": "ideal"}, {"world": "real"}, "real"),
        ({"bounce": "atomic"}, {}, "real, but bounce = atomic"),
        ({"bounce": "atomic"}, {"world": "ideal"}, "ideal"),
        ({"bounce": "later"}, {"world": "ideal"}, "ideal, but bounce = later"),
        ({"bounce": "later"}, {"world": "ideal", "assumptions": {"bounce": "atomic"}}, "ideal"),
        (
            {"world": "ideal"},
            {"assumptions": {"notice": "apart", "bounce": "later"}},
            "ideal, but notice = apart, bounce = later",
        ),
    ],
)
def test_explicit_assumption_overrides_preset_and_option_overrides_scenario_file(
    assume: Any, options: Any, expected: str
) -> None:
    assert config_with(assume, **options).assume.world_text() == expected


# ---- clients that leave --------------------------------------------------------------------------

ROAMS = ("a: publish e1", "b: detach s1", "c: attach s1 b1 after b", "d: attach s1 b2 after c")
REAL = {"notice": "apart", "bounce": "later"}


def roaming(client_links: str, **options: Any) -> Run:
    """s1 is at b2, two events are published at b1, and s1 goes away."""
    subscribers = {"s1": {"at": "b2", "filters": ["f1"]}}
    return Run(
        [["b1", "b2"]], subscribers, ROAMS, assume={**REAL, "client-links": client_links}, **options
    )


@pytest.mark.parametrize("client_links", ["queued", "instant"])
def test_broker_sends_to_a_departed_subscriber_until_it_detects_the_disconnect(
    client_links: str,
) -> None:
    run = roaming(client_links).do("detach s1")
    assert not run["s1"].attached
    assert run["b2"].is_up("s1")
    run.do(
        "publish p1 e1", *(["deliver p1 b1"] if client_links == "queued" else []), "deliver b1 b2"
    )
    assert run["b2"].queue("s1") == ()
    assert not run.quiescent
    run.do("notice b2 s1", "return s1 b2")
    assert (run["b2"].is_up("s1"), run["b2"].queue("s1"), run["s1"].received) == (
        False,
        ("e1",),
        (),
    )


def test_reattach_waits_for_the_broker_to_detect_the_detach() -> None:
    run = Run(
        [["b1", "b2"]],
        {"s1": {"at": "b2", "filters": ["f1"]}},
        ("b: detach s1", "c: attach s1 b2 after b"),
        assume=REAL,
    ).do("detach s1")
    assert run.refused("attach s1 b2") == "b2 has detected that its link to s1 is down"
    assert run.do("notice b2 s1", "attach s1 b2")["s1"].attached


def test_crash_clears_the_brokers_pending_disconnect_notifications() -> None:
    moves = ("b: detach s1", "c: crash b2 durable", "d: attach s1 b2 after c")
    run = Run([["b1", "b2"]], {"s1": {"at": "b2", "filters": ["f1"]}}, moves, assume=REAL).do(
        "detach s1", "crash b2"
    )
    assert run.offered("notice") == ["notice b1 b2"]
    assert run.do("attach s1 b2")["b2"].is_up("s1")


CRASH = ("a: publish e1 after b", "b: crash b1 durable", "c: detach p1", "d: attach p1 b1 after b")


@pytest.mark.parametrize("client_links", ["queued", "instant"])
def test_client_sends_to_a_crashed_broker_until_it_detects_the_crash(client_links: str) -> None:
    assume = {**REAL, "client-links": client_links}
    run = Run([["b1", "b2"]], {"s1": {"at": "b2", "filters": ["f1"]}}, CRASH, assume=assume).do(
        "crash b1", "publish p1 e1", "notice b2 b1"
    )
    assert (run["p1"].attached, run["p1"].published, run.offered("deliver"), run.quiescent) == (
        True,
        ("e1",),
        [],
        False,
    )
    run.do("notice p1 b1")
    assert (run["p1"].attached, run.quiescent) == (False, True)
    assert run.do("attach p1 b1").offered("deliver") == []


@pytest.mark.parametrize("client_links", ["queued", "instant"])
def test_detach_from_a_crashed_broker_clears_the_pending_disconnect_notification(
    client_links: str,
) -> None:
    assume = {**REAL, "client-links": client_links}
    run = Run([["b1", "b2"]], {"s1": {"at": "b2", "filters": ["f1"]}}, CRASH, assume=assume).do(
        "crash b1", "publish p1 e1", "detach p1"
    )
    assert (run.offered("notice"), run.offered("deliver")) == (["notice b2 b1"], [])


def test_unsubscribe_does_not_reach_a_crashed_broker() -> None:
    for client_links in ("queued", "instant"):
        moves = ("a: crash b2 durable", "b: unsubscribe s1 f1", "c: attach s1 b2 after b")
        run = Run(
            [["b1", "b2"]],
            {"s1": {"at": "b2", "filters": ["f1"]}},
            moves,
            assume={**REAL, "client-links": client_links},
        )
        run.do("crash b2", "unsubscribe s1 f1")
        assert (run["s1"].wants, run.offered("deliver")) == ((), [])
        assert [f for f, _, _ in run["b2"].routing] == ["f1"]
        assert run.do("notice s1 b2", "attach s1 b2")["b2"].is_up("s1")


def test_broker_detects_a_publishers_detach_separately() -> None:
    run = Run(
        [["b1", "b2"]],
        {"s1": {"at": "b2", "filters": ["f1"]}},
        ("b: detach p1", "c: attach p1 b1 after b"),
        assume=REAL,
    ).do("detach p1")
    assert run.refused("attach p1 b1") == "b1 has detected that its link to p1 is down"
    assert run.do("notice b1 p1", "attach p1 b1").quiescent


# ---- what only a real network shows --------------------------------------------------------------


def lengths(exploration: Exploration) -> dict[str, int]:
    """Return the counterexample length of each violated property."""
    return {
        name: len(verdict.counterexample.steps)
        for name, verdict in exploration.verdicts.items()
        if isinstance(verdict, Violated)
    }


@pytest.mark.parametrize(
    ("scenario", "protocol", "readings", "expected"),
    [
        ("client-migration-publish", "phoenix", "printed", {"delivered": 10}),
        ("client-migration-publish", "phoenix", "amended", {}),
        ("client-migration-publish", "mft-pubsub-r", "printed", {}),
        ("broker-migration-publish", "mft-pubsub", "printed", {"delivered": 6}),
    ],
)
def test_half_open_links_cause_losses_that_ideal_link_assumptions_hide(
    scenario: str, protocol: str, readings: str, expected: dict[str, int]
) -> None:
    options: dict[str, Any] = {
        "protocol": protocol,
        "readings": readings,
        "properties": ("delivered",),
    }
    apart = make_config(
        load_scenario(scenario), assumptions={"notice": "apart", "bounce": "atomic"}, **options
    )
    assert (
        lengths(reference.explore(apart.model()))
        == lengths(compiled.explore(apart.model()))
        == expected
    )
    assert (
        lengths(
            reference.explore(
                make_config(load_scenario(scenario), world="ideal", **options).model()
            )
        )
        == {}
    )


def test_livelock_that_only_disconnect_detection_would_end_is_a_violation() -> None:
    """Two brokers exchange stale TURNs until one detects that the subscriber has left."""
    storm = "eventual-quiescence"
    mutated = load("client-migration", protocol="mft-pubsub-r", mutant="mftr-1-l3-old-news")
    result = check(mutated, properties=storm)
    assert isinstance(result.verdicts[storm], Violated)
    trace = result.traces[storm]
    cycle = trace.steps[trace.loop_start :]
    assert {type(step.message).__name__ for step in cycle} == {"Turn"}
    assert check(load("client-migration", protocol="mft-pubsub-r"), properties=storm).traces == {}


# ---- in-flight = doubtful ------------------------------------------------------------------------

DOUBTFUL = {"in-flight": "doubtful"}


def test_delivered_message_returns_to_sender_on_link_failure_unless_acknowledged() -> None:
    run = Run(
        [["b1", "b2"]],
        {"s1": {"at": "b2", "filters": ["f1"]}},
        ("a: publish e1", "b: publish e2", "c: link-down b1 b2"),
        assume=DOUBTFUL,
    )
    run.do(
        "publish p1 e1",
        "publish p1 e2",
        "deliver p1 b1",
        "deliver p1 b1",
        "deliver b1 b2",
        "deliver b1 b2",
    )
    assert run.refused("doubt b2 b1") == "b1 has lost its link to b2"
    run.do("link-down b1–b2")
    before = run.state
    assert run.do("doubt b2 b1")["b1"].queue("s1") == ("e2",)
    run.state = before
    assert run.do("acknowledge b2 b1")["b1"].queue("s1") == ()


def test_crash_with_state_loss_clears_unacknowledged_messages() -> None:
    run = Run(
        [["b1", "b2"]],
        {"s1": {"at": "b2", "filters": ["f1"]}},
        ("a: publish e1", "b: crash b1 volatile"),
        assume=DOUBTFUL,
    )
    run.do("publish p1 e1", "deliver p1 b1", "deliver b1 b2", "crash b1")
    assert run.offered("doubt", "acknowledge") == []


def test_returning_delivered_but_unacknowledged_messages_causes_duplicates() -> None:
    for protocol in ("phoenix", "mft-pubsub-r"):
        model = make_config(
            load_scenario("client-migration-publish"), protocol=protocol, assumptions=DOUBTFUL
        ).model()
        slow, fast = reference.explore(model), compiled.explore(model)
        assert slow.counts == fast.counts
        assert lengths(slow) == lengths(fast)
        assert "no-duplicate" in lengths(slow)


# ---- vacuity -------------------------------------------------------------------------------------


def test_vacuously_true_property_is_reported_with_a_note() -> None:
    assert check(ScenarioSystem(config_with({}))).verdicts["delivered"] == Holds(
        "no event was due to an attached subscriber"
    )


def test_quiescent_property_is_unknown_without_quiescent_states() -> None:
    """Ping-pong never terminates, so no state is quiescent."""
    quiet = Property("quiet", PropertyKind.QUIESCENT, (Predicate((0,), lambda _: None),))
    assert explore_with_vacuity(reference.explore, ping_pong(quiet)).verdicts["quiet"] == Unknown(
        "not checked: no state is quiescent"
    )
