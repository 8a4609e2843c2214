"""The extra searches of a hunt share a compiled model, and give each seed its own result."""

from dataclasses import replace

import pytest

from roamcheck import Network, Node, hunt
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.hunts.networks import graph_hunter, slow_path


class Sender(Node):
    def start(self):
        for number in range(3):
            self.send("receiver", number)


class Receiver(Node):
    def __init__(self):
        self.got = []

    def receive(self, sender, number):
        self.got.append(number)


def ordered(receiver):
    return receiver.got == sorted(receiver.got)


def short(receiver):
    return len(receiver.got) < 3


def network(prop, losses):
    return Network({"sender": Sender(), "receiver": Receiver()}, losses=losses, always=[prop])


@pytest.fixture
def searches(monkeypatch):
    """Return a function that makes new `ExtraSearches` of a network, and returns its graph too."""
    made = []
    monkeypatch.setattr(graph_hunter, "ExtraSearches", made.append)
    monkeypatch.setattr(graph_hunter, "SEARCHED_SHARE", 0)

    def make(prop, losses):
        hunt(network(prop, losses), examples=1, strategy="swarm")
        return slow_path.ExtraSearches(made[-1]), made[-1].sample(2)

    return make


@pytest.mark.parametrize(
    ("prop", "losses", "is_shared"),
    [
        pytest.param(ordered, 0, True, id="uneventful"),
        pytest.param(short, 0, False, id="fails"),
        pytest.param(ordered, 1, False, id="learns-that-any-of-three-may-be-lost"),
    ],
)
def test_only_uneventful_searches_share_a_model(prop, losses, is_shared, searches, monkeypatch):
    extra, graph = searches(prop, losses)
    alone = [slow_path.search_graph(extra.hunt, graph, seed) for seed in range(6)]
    compiled = []
    new_compiler = NetworkBuilder.new_compiler
    monkeypatch.setattr(
        NetworkBuilder, "new_compiler", lambda self: compiled.append(self) or new_compiler(self)
    )
    in_turn = [extra.search(graph, seed) for seed in range(6)]
    assert [replace(run, confirm=None) for run in in_turn] == [
        replace(run, confirm=None) for run in alone
    ]
    assert any(run.failures for run in alone) == (prop is short)
    assert (len(compiled) == 1) == is_shared
