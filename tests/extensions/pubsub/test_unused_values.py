"""A heading names only values that were used, and a sweep stores the bounds that were."""

import pytest

from roamcheck import check, hunt, load, pubsub
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.scopes.networks.system import load_graph_scopes
from roamcheck.checker.sweeps.plans.assumptions import stated_phrases

protocol = pubsub.model(pubsub.Broker, pubsub.Subscriber, brokers=1)
each_loader = pytest.mark.parametrize("loader", [load_network_hunt, load_graph_scopes])


def displaced(graph=None, size=2):
    return protocol(graph) if graph else protocol(brokers=size)


def passed_on(graph=None, size=2, brokers=1):
    return protocol(graph, brokers, events=size)


def inspected(graph=None, size=2):
    return protocol(graph, events=1 if isinstance(size, int) else 2)


@each_loader
def test_default_number_of_brokers_is_warned_of_unless_it_is_true(loader):
    system = loader(protocol, nodes="1-2", params={"brokers": 1})
    assert "unused-setting:brokers" in [each.label for each in system.warnings]
    assert "brokers" not in system.heading()[0]
    assert not loader(protocol, nodes="1", params={"brokers": 1}).param_warnings


@pytest.mark.parametrize("count", [1, 2])
def test_without_nodes_a_hunt_has_the_stated_brokers(count):
    result = hunt(protocol, params={"brokers": count}, examples=1, properties="no_phantom")
    assert result.to_json()["hunt"]["nodes"] == [count, count]
    assert not result.system.param_warnings


def test_a_stored_graph_still_loads_beside_it():
    system = load(protocol, params={"graph": {"a": ["b"], "b": ["a"]}, "brokers": 1})
    assert [each.label for each in system.param_warnings] == ["unused-setting:brokers"]
    assert "brokers" not in system.heading()[0]


@each_loader
@pytest.mark.parametrize("function", [displaced, passed_on, inspected])
def test_a_number_that_the_graph_displaces_is_warned_of(loader, function):
    system = loader(function, nodes="2", params={"size": 1})
    is_unused = function is displaced
    assert ("unused-setting:size" in [each.label for each in system.warnings]) == is_unused
    assert ("size=1" not in system.heading()[0]) == is_unused


def test_a_sweep_stores_the_bounds():
    system = load(protocol, params={"moves": 5, "events": 7})
    text = "; ".join(stated_phrases(system.describe()))
    assert "5 moves" in text
    assert "7 events" in text


@pytest.mark.parametrize(
    ("reading", "value", "is_unused"),
    [
        ("merges", "at-once", True),
        ("losses_left", "not-spent", True),
        ("merges", "wait", False),
        ("mig_stop", "routing-table", False),
    ],
)
def test_a_reading_of_scenarios_is_warned_of(reading, value, is_unused):
    result = check(pubsub.bundled("mft-pubsub", moves=0, events=1, **{reading: value}))
    assert (f"unused-setting:{reading}" in [each.label for each in result.notices]) == is_unused
