"""The features of the Phoenix framework (PF12): reattaching without replay, and single matching."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from roamcheck import check, load, replay
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Holds, Violated
from roamcheck.model.papers.scenario import ScenarioError, parse_scenario, to_toml
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import clients
from roamcheck.spec.messages import Entry, Filters, Mig, Pub, Rep
from roamcheck.spec.properties import no_replay, same_matching
from roamcheck.spec.readings import PHOENIX, PRINTED
from roamcheck.spec.rules import Rules
from roamcheck.spec.state import Broker, Subscriber

MATCHING: Any = {"e1": frozenset({"f1"})}
RULES = Rules(PRINTED, MATCHING)
SINGLE_MATCHING = Rules(PRINTED.with_values({"matching": "first-broker"}), MATCHING)
TABLE: Any = tuple(
    sorted([Entry("f1", "b2", "s1"), Entry("f2", "b2", "s1"), Entry("f2", "s2", "s2")])
)
B: Any = Broker("b1", ("b2", "b3"), ("s2",), ("p1",), TABLE)
S: Any = Subscriber("s1", "b1", False, ("f1",), 1, ("f1",), ("e1", "e2"), ("e1",))


def check_scenario(scenario: str, prop: str = "", protocol: str = "phoenix", **reading: str) -> Any:
    system = load(scenario, protocol=protocol, reading=reading)
    return check(system, properties=prop or (), reduce=False)


# ---- migrate(replay), resume(replay) -------------------------------------------------------------


def test_subscriber_that_reattaches_without_replay_declines_missed_events() -> None:
    s, sends = clients.attach(S, "b2", RULES, anew=True)
    assert sends == (Mig("s1", "b1", 2, anew=True),)
    assert (s.owed, s.unwanted) == (("e1",), ("e2",))
    assert clients.attach(S, "b2", RULES).subscriber.owed == ("e1", "e2")


@pytest.mark.parametrize("on_mig", [alg1.on_mig, alg4.on_mig])
def test_client_migration_without_replay_discards_queued_events(on_mig: Any) -> None:
    i = B.with_queue("s1", ["e1"])
    for anew in (False, True):
        after, sends = on_mig(i, "b3", Mig("s1", "b9", 2, 0, anew), RULES)
        assert after.queue("s1") == ()
        assert (("b3", Rep("e1", "s1")) in sends) == (not anew)
        (mig,) = [m for _, m in sends if isinstance(m, Mig)]
        assert mig.anew == anew


def test_receiving_a_declined_event_violates_the_no_replay_property() -> None:
    back, _ = clients.attach(S, "b2", RULES, anew=True)
    assert no_replay(back) is None
    assert no_replay(replace(back, received=("e1", "e2"))) is not None


def test_disabling_event_replay_per_attach_matches_disabling_it_globally() -> None:
    scenario = load_scenario("overlap-queue")
    moves = tuple(
        replace(move, replay=False) if move.do == "attach" else move for move in scenario.moves
    )
    without_replay = replace(scenario, moves=moves)
    result = check(load(without_replay, protocol="phoenix"), reduce=False)
    expected = check_scenario("overlap-queue", replay="unwanted")
    for count in ("states", "transitions", "depth", "quiescent", "unfair_cycles"):
        assert getattr(result.stats, count) == getattr(expected.stats, count)
    assert isinstance(result.verdicts["no-replay"], Violated)
    reason = make_config(without_replay, protocol="modular").why_not_applicable()
    assert reason == "modular does not support attach-without-replay"


def test_scenario_file_parses_and_validates_replay_flag() -> None:
    text = to_toml(load_scenario("overlap-queue"))
    back = 'do = "attach"\n'
    parsed = parse_scenario(text.replace(back, back + "replay = false\n"), where="a file")
    assert [move.replay for move in parsed.moves if move.do == "attach"] == [False]
    assert parse_scenario(to_toml(parsed), where="again") == parsed
    for wrong, message in (
        (text.replace(back, back + 'replay = "no"\n'), 'replay = "no": not a boolean'),
        (text.replace('do = "detach"\n', 'do = "detach"\nreplay = false\n'), "unknown key"),
    ):
        with pytest.raises(ScenarioError, match=message):
            parse_scenario(wrong, where="a file")


def test_event_in_flight_during_reattachment_violates_the_no_replay_property(
    tmp_path: Path,
) -> None:
    """PUB(e1) is between two brokers when s1 reattaches, and looks like a new event."""
    result = check_scenario("overlap-queue", "no-replay", replay="unwanted")
    trace = result.traces["no-replay"]
    assert trace.length == 7
    trace.save(tmp_path / "trace.jsonl")
    replayed = replay(tmp_path / "trace.jsonl")
    assert replayed.dumps() == trace.dumps()
    text = str(replayed)
    assert "s1 resumes at b1" in text
    assert "s1's move without replay (MIG)" in text


# ---- single matching -----------------------------------------------------------------------------


def test_publishers_broker_lists_all_matching_subscribers_in_the_event() -> None:
    _, sends = alg1.on_pub(B, "p1", Pub("e1"), SINGLE_MATCHING)
    assert sends == (("b2", Pub("e1", ("s1",), matched=("s1",))),)


def test_downstream_brokers_route_by_the_subscriber_list_in_the_event() -> None:
    m: Any = Pub("e1", ("s2",), matched=("s2",))
    assert alg1.on_pub(B, "b3", m, SINGLE_MATCHING).sends == (("s2", m),)
    assert alg1.on_pub(B, "b3", m, RULES).sends != (("s2", m),)


def test_event_with_a_subscriber_list_is_queued_only_for_those_subscribers() -> None:
    cut = replace(B, neighbours=())
    after, _ = alg1.on_pub(cut, "s2", Pub("e1", matched=("s1", "s2")), SINGLE_MATCHING)
    assert after.queues == (("s1", ("e1",)),)


def test_brokers_matching_an_event_to_different_subscribers_is_a_violation() -> None:
    assert same_matching(B, "b3", Pub("e1", matched=("s1",)), SINGLE_MATCHING) is None
    result = same_matching(B, "b3", Pub("e1", matched=("s1", "s2")), SINGLE_MATCHING)
    assert dict(result.values)["named"] == "s1, s2"
    assert same_matching(B, "b3", Filters(()), SINGLE_MATCHING) is None


@pytest.mark.parametrize("protocol", PHOENIX)
@pytest.mark.parametrize("scenario", ["client-migration-publish", "hot-and-cold", "late-joiner"])
def test_brokers_match_events_alike_if_no_subscription_change_is_in_flight(
    scenario: str, protocol: str
) -> None:
    result = check_scenario(scenario, "same-matching", protocol, matching="first-broker")
    assert isinstance(result.verdicts["same-matching"], Holds)


def test_unsubscribe_in_flight_makes_brokers_match_an_event_differently() -> None:
    result = check_scenario("filters-change-while-away", "same-matching", matching="first-broker")
    trace = result.traces["same-matching"]
    assert trace.length == 11
    text = str(trace)
    assert "b3 sends s1's cancellation of f1 (UNS) to b2" in text
    assert "b2 receives s1's cancellation" not in text


def test_same_matching_property_is_rejected_without_first_broker_matching() -> None:
    with pytest.raises(UsageError, match="add --reading matching=first-broker"):
        check_scenario("client-migration", "same-matching")
