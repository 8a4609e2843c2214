"""A node gets a copy of its arguments, so a change to it must not go unnoticed by other holders."""

from types import SimpleNamespace

import pytest

from roamcheck import Inject, Network, Node, check

MOVES = [Inject("a", "job"), Inject("b", "job")]


class Server(Node):
    def __init__(self, history, change):
        self.store = SimpleNamespace(history=history)
        self.change = change

    def receive(self, sender, job):
        self.change(self.store, job)


class Member(Node):
    def __init__(self, members):
        members.append(self.name)

    def receive(self, sender, job):
        pass


def servers(history, change, **keywords):
    nodes = {"a": Server(history, change), "b": Server(change=change, history=history)}
    return Network(nodes, moves=MOVES, **keywords)


@pytest.mark.parametrize(
    ("history", "change"),
    [
        ([], lambda store, job: store.history.append(job)),
        (set(), lambda store, job: store.history.add(job)),
        ({"jobs": []}, lambda store, job: store.history["jobs"].append(job)),
    ],
)
def test_change_to_an_argument_that_a_property_reads_is_a_doubt(history, change):
    result = check(servers(history, change, always=[lambda a: a.change and len(history) < 2]))
    assert not result.ok
    assert "reads the original" in result.warnings[0]


def test_change_in_the_constructor_gets_a_warning():
    members = []
    network = Network({"a": Member(members)}, always=[lambda a: a.name not in members])
    (warning,) = (each for each in check(network).warnings if each.code != "idle-network")
    assert "a changes its copy of a constructor argument" in warning


def test_change_to_an_argument_of_several_nodes_gets_a_warning():
    result = check(servers([], lambda store, job: store.history.append(job)))
    (warning,) = result.warnings
    assert "each has its own copy" in warning


@pytest.mark.parametrize(
    "change",
    [
        lambda store, job: job in store.history,
        lambda store, job: setattr(store, "history", [*store.history, job]),
    ],
)
def test_argument_may_be_read_or_replaced(change):
    history = ["old"]
    result = check(servers(history, change, always=[lambda a: a.change and len(history) == 1]))
    assert result.ok
    assert not result.warnings
