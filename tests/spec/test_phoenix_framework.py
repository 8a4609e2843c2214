"""What the framework of 2012 adds (PF12): a subscriber that comes back without replay, and single
matching.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from roamcheck import check, load, replay
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.verdict import Holds, Violated
from roamcheck.model.scenario import ScenarioError, parse_scenario, to_toml
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import clients
from roamcheck.spec.errors import UsageError
from roamcheck.spec.messages import Entry, Filters, Mig, Pub, Rep
from roamcheck.spec.properties import no_replay, same_matching
from roamcheck.spec.readings import PHOENIX, PRINTED
from roamcheck.spec.rules import Rules
from roamcheck.spec.state import Broker, Subscriber

MATCHING: Any = {"e1": frozenset({"f1"})}
RULES = Rules(PRINTED, MATCHING)
ONCE = Rules(PRINTED.with_values({"matching": "first-broker"}), MATCHING)
TABLE: Any = tuple(
    sorted([Entry("f1", "b2", "s1"), Entry("f2", "b2", "s1"), Entry("f2", "s2", "s2")])
)
B: Any = Broker("b1", ("b2", "b3"), ("s2",), ("p1",), TABLE)
S: Any = Subscriber("s1", "b1", False, ("f1",), 1, ("f1",), ("e1", "e2"), ("e1",))


def ask(scenario: str, prop: str = "", protocol: str = "phoenix", **reading: str) -> Any:
    """The verdicts on a bundled scenario, and the traces."""
    system = load(scenario, protocol=protocol, reading=reading)
    return check(system, properties=prop or (), reduce=False)


# ---- migrate(replay), resume(replay) -------------------------------------------------------------


def test_a_subscriber_says_that_it_does_not_want_what_it_missed() -> None:
    s, sends = clients.attach(S, "b2", RULES, anew=True)
    assert sends == (Mig("s1", "b1", 2, anew=True),)
    assert (s.owed, s.unwanted) == (("e1",), ("e2",))
    assert clients.attach(S, "b2", RULES).subscriber.owed == ("e1", "e2")


@pytest.mark.parametrize("on_mig", [alg1.on_mig, alg4.on_mig])
def test_a_broker_throws_away_what_it_kept(on_mig: Any) -> None:
    i = B.with_queue("s1", ["e1"])
    for anew in (False, True):
        after, sends = on_mig(i, "b3", Mig("s1", "b9", 2, 0, anew), RULES)
        assert after.queue("s1") == ()
        assert (("b3", Rep("e1", "s1")) in sends) == (not anew)
        (mig,) = [m for _, m in sends if isinstance(m, Mig)]
        assert mig.anew == anew


def test_what_arrives_all_the_same_is_a_breach() -> None:
    back, _ = clients.attach(S, "b2", RULES, anew=True)
    assert no_replay(back) is None
    assert no_replay(replace(back, received=("e1", "e2"))) is not None


def test_the_scenario_says_it_of_one_move() -> None:
    scenario = load_scenario("overlap-queue")
    moves = tuple(
        replace(move, replay=False) if move.do == "attach" else move for move in scenario.moves
    )
    one = replace(scenario, moves=moves)
    found = check(load(one, protocol="phoenix"), reduce=False)
    other = ask("overlap-queue", replay="unwanted")
    for count in ("states", "transitions", "depth", "quiescent", "unfair_cycles"):
        assert getattr(found.stats, count) == getattr(other.stats, count)
    assert isinstance(found.verdicts["no-replay"], Violated)
    why = make_config(one, protocol="modular").why_not_applicable()
    assert why == "modular does not support attach-without-replay"


def test_a_file_says_it_with_replay() -> None:
    text = to_toml(load_scenario("overlap-queue"))
    back = 'do = "attach"\n'
    said = parse_scenario(text.replace(back, back + "replay = false\n"), where="a file")
    assert [move.replay for move in said.moves if move.do == "attach"] == [False]
    assert parse_scenario(to_toml(said), where="again") == said
    for wrong, says in (
        (text.replace(back, back + 'replay = "no"\n'), 'replay = "no": not a truth value'),
        (text.replace('do = "detach"\n', 'do = "detach"\nreplay = false\n'), "unknown key"),
    ):
        with pytest.raises(ScenarioError, match=says):
            parse_scenario(wrong, where="a file")


def test_what_was_queued_does_not_arrive_but_what_was_on_its_way_does(tmp_path: Path) -> None:
    """PUB(e1) is between two brokers when s1 comes back, and nothing tells it from a new event."""
    given = ask("overlap-queue", "no-replay", replay="unwanted")
    trace = given.traces["no-replay"]
    assert trace.length == 7
    trace.save(tmp_path / "trace.jsonl")
    replayed = replay(tmp_path / "trace.jsonl")
    assert replayed.dumps() == trace.dumps()
    told = str(replayed)
    assert "s1 resumes at b1" in told
    assert "MIG(s1, b1, no replay)" in told


# ---- single matching -----------------------------------------------------------------------------


def test_the_first_broker_matches_and_names_all_subscribers() -> None:
    _, sends = alg1.on_pub(B, "p1", Pub("e1"), ONCE)
    assert sends == (("b2", Pub("e1", matched=("s1",))),)


def test_the_others_ask_for_names_alone() -> None:
    m: Any = Pub("e1", matched=("s2",))
    assert alg1.on_pub(B, "b3", m, ONCE).sends == (("s2", m),)
    assert alg1.on_pub(B, "b3", m, RULES).sends != (("s2", m),)


def test_what_is_kept_is_for_those_who_are_named() -> None:
    cut = replace(B, neighbours=())
    after, _ = alg1.on_pub(cut, "s2", Pub("e1", matched=("s1", "s2")), ONCE)
    assert after.queues == (("s1", ("e1",)),)


def test_a_table_that_matches_others_is_a_breach() -> None:
    assert same_matching(B, "b3", Pub("e1", matched=("s1",)), ONCE) is None
    found = same_matching(B, "b3", Pub("e1", matched=("s1", "s2")), ONCE)
    assert dict(found.values)["named"] == "s1, s2"
    assert same_matching(B, "b3", Filters(()), ONCE) is None


@pytest.mark.parametrize("protocol", PHOENIX)
@pytest.mark.parametrize("scenario", ["client-migration-publish", "hot-and-cold", "late-joiner"])
def test_it_matches_alike_wherever_no_sub_or_uns_is_under_way(scenario: str, protocol: str) -> None:
    found = ask(scenario, "same-matching", protocol, matching="first-broker")
    assert isinstance(found.verdicts["same-matching"], Holds)


def test_a_filter_that_is_under_way_makes_the_difference() -> None:
    found = ask("filters-change-while-away", "same-matching", matching="first-broker")
    trace = found.traces["same-matching"]
    assert trace.length == 11
    told = str(trace)
    assert "b3 sends UNS(f1, s1) to b2" in told
    assert "b2 receives UNS" not in told


def test_its_property_is_refused_where_every_broker_matches() -> None:
    with pytest.raises(UsageError, match="add --reading matching=first-broker"):
        ask("client-migration", "same-matching")
