"""`Harness` drives one node in a plain unit test."""

import zlib
from collections import deque
from dataclasses import dataclass

import pytest

from roamcheck import LATER, Harness, ModelError, Node, UsageError


class Voter(Node):
    durable = ("votes",)

    def __init__(self):
        self.votes, self.queue = {}, deque()

    def start(self):
        self.set_timer("idle", 5)

    def receive(self, sender, term):
        assert term > 0
        self.votes[term] = sender
        self.queue.append(term)
        self.send(sender, self.votes)
        return LATER if term > 9 else None

    def timeout(self, name):
        self.send(self.choose(["a", "b"]), self.name)

    def actions(self):
        return [*self.queue]

    def act(self, term):
        self.queue.remove(term)


def test_handlers_return_copies_of_their_sends():
    voter = Harness(Voter(), name="v")
    sends = voter.receive("a", 1)
    voter.receive("b", 2)
    assert sends == [("a", {1: "a"})]
    assert (voter.act(1), voter.actions) == ([], [2])


def test_timer_fires_once_with_the_given_choice():
    voter = Harness(Voter(), name="v")
    assert (voter.start(), voter.timers) == ([], {"idle": 5})
    assert (voter.timeout("idle", choices=["b"]), voter.timers) == ([("b", "v")], {})


def test_restart_keeps_only_durable_attributes():
    voter = Harness(Voter())
    voter.receive("a", 1)
    voter.restart()
    assert (voter.node.votes, voter.actions, voter.timers) == ({1: "a"}, [], {"idle": 5})


def test_later_undoes_changes_in_place():
    voter = Harness(Voter())
    node, votes = voter.node, voter.node.votes
    node.compressor = zlib.compressobj()
    assert voter.receive("a", 10) is LATER
    assert voter.node is node
    assert node.votes is votes
    assert (votes, voter.actions) == ({}, [])


def numbers():
    number = 0
    while True:
        number += 1
        yield number


class Numbering(Node):
    def __init__(self):
        self.numbers = numbers()

    def receive(self, sender, defers):
        self.send(sender, next(self.numbers))
        return LATER if defers else None


def test_later_rewinds_a_generator_by_rerunning_the_inputs():
    node = Harness(Numbering())
    results = [node.receive("a", defers) for defers in (False, True, False)]
    assert results == [[("a", 1)], LATER, [("a", 2)]]
    next(node.node.numbers)
    with pytest.raises(ModelError, match="cannot be undone"):
        node.receive("a", True)


def test_exception_of_a_handler_propagates():
    with pytest.raises(AssertionError):
        Harness(Voter()).receive("a", 0)


@pytest.mark.parametrize(
    ("misuse", "message"),
    [
        (lambda voter: voter.timeout("other"), "no timer 'other'"),
        (lambda voter: voter.act(1), "does not offer"),
        (lambda voter: voter.timeout("idle", choices=["c"]), "not among"),
        (lambda voter: voter.timeout("idle", choices=["a", "b"]), "did not use"),
        (lambda voter: voter.call("recieve"), "not a handler"),
        (lambda voter: Harness(Voter), r"Voter\(\)"),
    ],
)
def test_misuse_is_reported(misuse, message):
    voter = Harness(Voter())
    voter.start()
    with pytest.raises(UsageError, match=message):
        misuse(voter)


@dataclass(frozen=True)
class Total:
    total: int = 0

    def receive(self, sender, amount):
        yield Total(self.total + amount), [(sender, "ok")]
        yield self, [(sender, "busy")]


def test_frozen_node_is_driven_in_the_same_way():
    node = Harness(Total())
    assert node.receive("a", 2) == [("a", "ok")]
    assert (node.receive("a", 2, choices=[1]), node.node) == ([("a", "busy")], Total(2))
    assert (node.restart(), node.node, node.timers) == ([], Total(), {})
