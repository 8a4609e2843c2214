"""A client that both publishes and subscribes (RP16 §2, TR19 §3)."""

from dataclasses import replace

import pytest

from roamcheck import check, load
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.nodes.interface import Note
from roamcheck.spec.messages import Entry, Pub
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.pubsub import BrokerNode, family
from roamcheck.spec.rest import Published
from roamcheck.spec.state import Broker, Owed

CHAT = load_scenario("two-way-chat")


def violations(scenario, **options):
    result = check(load(scenario, **options))
    assert result.stats.complete
    return {name for name, verdict in result.verdicts.items() if isinstance(verdict, Violated)}


def test_event_is_sent_and_owed_to_every_matching_subscriber_but_its_publisher():
    clients = ("s1", "s2")
    state = Broker("b1", (), clients, (), tuple(Entry("f1", s, s) for s in clients))
    node = BrokerNode(state, family("phoenix", {"e1": frozenset({"f1"})}, clients))
    notes = [Note("s2", Owed("e1"))]
    notes += [Note("s1", Published("e1", None)), Note("s2", Published("e1", "b1"))]
    assert node.receive("s1", Pub("e1"))[1] == [*notes, ("s2", Pub("e1", ("s2",)))]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_stationary_subscribers_exchange_events_in_every_protocol(protocol):
    moves = tuple(replace(move, after=()) for move in CHAT.moves if move.do == "publish")
    assert violations(replace(CHAT, moves=moves), protocol=protocol) == set()


def test_loss_and_reordering_of_a_subscribers_events_are_detected():
    scenario = replace(CHAT, events=tuple(replace(e, publisher="s2") for e in CHAT.events))
    assert {"delivered", "publisher-order"} <= violations(scenario, protocol="phoenix")


@pytest.mark.parametrize("layer", ["custody", "acknowledged-links"])
@pytest.mark.parametrize("links", ["queued", "instant"])
def test_subscribers_publish_through_the_reliability_layers(layer, links):
    options = {"reading": {layer: "on"}, "assumptions": {"client-links": links}}
    assert violations(CHAT, protocol="mft-pubsub-r", world="ideal", **options) == set()
