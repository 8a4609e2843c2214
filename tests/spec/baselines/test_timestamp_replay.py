"""Phoenix's original replay from the last received timestamp (TR19 §5)."""

from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import check, load
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Holds, Violated
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.messages import Entry, Filters, Mig, Pub, Rep
from roamcheck.spec.pubsub import BrokerNode, SubscriberNode, family
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.state import Broker, Subscriber

SHARED_FILTER = Path(__file__).parents[3] / "examples" / "shared_filter.toml"
SINCE = {"replay": "since-timestamp"}
EVENTS = dict.fromkeys(("e1", "e2", "e3"), frozenset({"f1"}))


def phoenix(**reading):
    return family("phoenix", EVENTS, ["s1"], readings=PRINTED.with_values(SINCE | reading))


def abandoned_broker(**reading):
    """Return b1 after it has sent e1 and e2 to s1, and s1 has left."""
    state = Broker("b1", ("b2",), ("s1",), (), (Entry("f1", "s1", "s1"),))
    node = BrokerNode(state, phoenix(**reading))
    for t, event in enumerate(("e1", "e2"), 1):
        node, sends = node.receive("b2", Pub(event))
        assert [*sends] == [("s1", Pub(event, ("s1",), timestamp=t))]
    return node.link_down("s1")[0]


@pytest.mark.parametrize("since", [0, 1, 2])
def test_previous_broker_resends_exactly_the_newer_events(since):
    node, _ = abandoned_broker().receive("b2", Pub("e3"))
    _, sends = node.receive("b2", Mig("s1", "b1", since=since))
    assert [*sends] == [("b2", Rep(event, "s1")) for event in [*EVENTS][since:]]


@pytest.mark.parametrize(("stop", "count"), [("named-broker", 0), ("routing-table", 2)])
def test_broker_that_is_not_named_resends_only_if_the_routing_table_decides(stop, count):
    _, sends = abandoned_broker(**{"mig-stop": stop}).receive("b2", Mig("s1", "b3"))
    assert len(sends) == count


def test_resuming_subscriber_gets_no_event_before_it_states_its_timestamp():
    node, sends = abandoned_broker().link_up("s1").receive("b2", Pub("e3"))
    assert not sends
    _, sends = node.receive("s1", Mig("s1", "b1", since=1))
    assert [m for _, m in sends] == [Filters(("f1",)), Rep("e2", "s1", 3), Rep("e3", "s1", 4)]


def test_timestamps_keep_increasing_at_the_next_broker():
    node, _ = abandoned_broker().link_up("s1").receive("s1", Mig("s1", "b2", since=7))
    assert [*node.receive("b2", Pub("e3"))[1]] == [("s1", Pub("e3", ("s1",), timestamp=8))]


def test_broker_ignores_a_failed_delivery_to_a_subscriber():
    node = abandoned_broker()
    assert node.returned("s1", Pub("e2", timestamp=2)) == (node, ())


def test_migrating_subscriber_states_its_last_timestamp():
    node = SubscriberNode(Subscriber("s1", "b1", True, ("f1",), 0, ("f1",), (), ()), phoenix())
    node, _ = node.receive("b1", Pub("e1", timestamp=3))
    assert node.link_down("b1").opened("b2", None)[1] == [("b2", Mig("s1", "b1", since=3))]


def test_protocol_with_mobile_brokers_refuses_replay_by_timestamp():
    with pytest.raises(UsageError, match="replay=since-timestamp applies only to phoenix"):
        load("unseen-at-hand-off", protocol="mft-pubsub", reading=SINCE)


def verdict(scenario, prop, reading, **options):
    system = load(scenario, protocol="phoenix", reading=reading, **options)
    return check(system, properties=prop, reduce=False).verdicts[prop]


@pytest.mark.parametrize(
    ("scenario", "prop", "assumptions", "original"),
    [
        ("unseen-at-hand-off", "delivered", {}, Holds),
        ("unseen-at-hand-off", "delivered", {"in-flight": "lost"}, Holds),
        ("unseen-at-hand-off", "no-duplicate", {"in-flight": "doubtful"}, Holds),
        ("overlap-queue", "no-stranded-event", {}, Holds),
        ("overlap-queue", "no-duplicate", {}, Violated),
        pytest.param(SHARED_FILTER, "no-duplicate", {}, Violated, id="shared-filter"),
        ("client-there-and-back", "routing-converged", {}, Violated),
        ("client-migration-publish", "publisher-order", {}, Violated),
        ("loss-silent-control", "routing-converged", {}, Violated),
    ],
)
def test_documented_findings_under_both_replay_mechanisms(scenario, prop, assumptions, original):
    assert isinstance(verdict(scenario, prop, {}, assumptions=assumptions), Violated)
    assert isinstance(verdict(scenario, prop, SINCE, assumptions=assumptions), original)


@pytest.mark.parametrize("prop", ["delivered", "no-replay"])
@pytest.mark.parametrize("reading", [{}, SINCE])
def test_declining_the_replay_is_inexact_under_both_mechanisms(prop, reading):
    name = "client-migration-publish" if prop == "delivered" else "overlap-queue"
    scenario = load_scenario(name)
    moves = tuple(replace(m, replay=False) if m.do == "attach" else m for m in scenario.moves)
    declining = replace(scenario, moves=moves)
    assert isinstance(verdict(declining, prop, reading, world="ideal"), Violated)
