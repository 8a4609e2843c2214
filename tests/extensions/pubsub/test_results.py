"""A result says what was left out, and shows nothing of the library."""

import re

import pytest

from roamcheck import check, hunt, pubsub
from roamcheck.checker.counterexamples.traces.conclusion import displayed_violation

TRIANGLE = {"x": ["y", "z"], "y": ["z"], "z": []}
SMALL = {"moves": 0, "events": 1, "topics": "a"}


class Flooding(pubsub.Broker):
    def start(self):
        self.count = 0

    def on_publish(self, event):
        self.count += 1
        self.on_message(None, event)

    def on_message(self, sender, event):
        self.broadcast([n for n in self.neighbours + self.clients if n != sender], event)


class Plain(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


def is_idle(broker: Flooding):
    return not broker.count


def test_a_dropped_link_is_a_doubt():
    protocol = pubsub.model(Flooding, Plain, **SMALL)
    for result in check(protocol(TRIANGLE)), hunt(protocol, graph=TRIANGLE, examples=2):
        [warning] = result.warnings
        assert "drops 1 link of the graph (y–z)" in warning
        assert not result.passes_strict


def test_trees_and_drawn_graphs_get_no_warning():
    protocol = pubsub.model(Flooding, Plain, **SMALL)
    assert not check(protocol({"x": ["z"], "y": ["z"], "z": ["x"]})).warnings
    assert not check(protocol, nodes=3).warnings
    assert not hunt(protocol, nodes="3-4", examples=30).warnings


@pytest.mark.slow
def test_only_unset_bounds_get_a_note():
    def has_note(model, **params):
        result = hunt(model, nodes=2, examples=2, properties=["no_duplicate"], params=params)
        assert {*result.exercised.moves} <= {"client-move"}
        return "overlap=2" in " ".join(result.footer())

    protocol = pubsub.model(Flooding, Plain)
    assert has_note(protocol)
    assert not has_note(protocol, overlap=1)
    assert not has_note(pubsub.model(Flooding, Plain, moves=2))
    assert not has_note(lambda graph: protocol(graph, topics="a"))


def test_the_protocols_attributes_come_first():
    protocol = pubsub.model(Flooding, Plain, always=[is_idle], kinds="reconnect")
    trace = check(protocol, properties=["is_idle"], first=True)["is_idle"].trace
    [(_, text)] = displayed_violation(trace).values
    assert re.findall(r"(\w+)=", text) == ["count", "parent", "neighbours", "clients"]


def test_a_constraint_is_said_to_cut_off_the_protocols_hooks():
    result = check(pubsub.model(Flooding, Plain, constraint=is_idle, **SMALL))
    text = " ".join(result.warnings)
    assert "b1.on_publish" in text
    assert not re.search(r"judge|nodes\.py|receive|rests", text)
