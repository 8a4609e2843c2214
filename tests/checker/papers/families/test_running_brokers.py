"""What a running network of brokers knows of itself, and what its monitor sees of it."""

from dataclasses import replace
from functools import cache

import pytest

from roamcheck import variant
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.hunts.hunter import Hunter

SETUP = Setup({"b1": None, "b2": "b1"}, {"s1": Placement("b1", ("f1",))}, {"p1": "b2"})
PUBLISH = ("publish", "p1", "e1")


@cache
def hunter(protocol="mft-pubsub", **options):
    return Hunter(make_hunt(brokers=range(2, 3), protocol=protocol, **options))


def after(*steps, max_steps=None, **options):
    network = hunter(**options).start(SETUP, max_steps)
    assert all(map(network.take, steps))
    return network


def test_a_run_has_rested_only_once_nothing_is_enabled():
    assert (after().run().has_rested, after().run().has_owed) == (True, False)
    assert not after(PUBLISH, max_steps=1).run().has_rested
    network = after(PUBLISH)
    assert not network.run().has_rested
    network.settle()
    assert (network.run().has_rested, network.run().has_owed) == (True, True)


@pytest.mark.parametrize(("broker", "away"), [("b1", ["s1"]), ("b2", ["p1"])])
def test_the_clients_of_a_crashed_broker_are_away(broker, away):
    network = hunter(kinds=("crash-durable",), world="ideal").start(SETUP)
    assert network.take(("crash", broker, "durable"))
    assert network.away == away


@pytest.mark.parametrize(
    ("sizes", "more_steps"),
    [
        ({}, 0),
        ({"events": 30, "moves": 99, "most_filters": 3}, 0),
        ({"events": 32}, 2 * 4 * 4),
        ({"most_filters": 6}, 3 * 4 * (2 + 2)),
    ],
)
def test_patience_grows_with_the_network_and_its_backlog(sizes, more_steps):
    """Four nodes make two pairs of broker and subscriber. A message and its channel are pending."""
    network = after(PUBLISH)
    vars(network).update(sizes)
    assert network.patience() == 200 + 8 * 2 + 2 * (20 + 4) + more_steps


def test_two_arrows_on_one_link_are_noticed():
    network = after(protocol="mft-pubsub-r", properties=("arrow",))
    forged = replace(network.value("b1"), directions=(("s1", "b2"),))
    network.slots["b1"] = network.layout.wrap_node("b1", forged)
    network.monitor.after_step(["b1"], [], [])
    assert [*network.failures] == ["arrow"]


def test_a_property_of_the_whole_network_sees_every_node():
    def has_four_nodes(net):
        return len(net.nodes) == 4

    network = after(protocol=variant("mft-pubsub", always=[has_four_nodes]))
    assert not network.failures
    assert [*network.monitor.net().nodes] == ["b1", "b2", "p1", "s1"]


def test_a_failed_link_is_noticed_last():
    network = after(("detach", "s1", ""), PUBLISH)
    assert [action for action, _, _ in network.enabled] == ["notice", "deliver"]
    network.settle()
    assert [action for action, _, _ in network.steps[2:5]] == ["deliver", "deliver", "notice"]


def test_a_run_that_is_cut_off_was_judged_up_to_its_last_rest():
    network = after(PUBLISH, max_steps=5)
    network.settle()
    assert network.take(("publish", "p1", "e2"))
    run = network.run()
    assert (run.is_cut_off, run.length, run.judged[0]) == (True, 5, 4)
