"""What a hunt prints of a counterexample is true of that counterexample."""

import re
from dataclasses import replace

import pytest

from roamcheck import Network, Node, hunt, pubsub
from roamcheck.checker.counterexamples.wording.closing import closing_text
from roamcheck.checker.stored.wording import current_heading
from support.commands import roamcheck
from support.endings import flat


class Echo(Node):
    def __init__(self, targets):
        self.targets = targets

    def start(self):
        for target in self.targets:
            self.send(target, "ping")

    def receive(self, sender, message):
        self.send(sender, message)


def echoes(graph):
    nodes = {name: Echo(tuple(n for n in graph[name] if n > name)) for name in graph}
    return Network(nodes, graph, terminates=True)


class ShortSpool(pubsub.Broker):
    def start(self):
        self.spool = []

    def on_publish(self, event):
        if "s1" in self.clients:
            self.send("s1", event)
        else:
            self.spool = [*self.spool, event][:4]

    def returned(self, other, event):
        self.on_publish(event)

    def on_link_up(self, other):
        while self.spool:
            self.send(other, self.spool.pop(0))


class Reader(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


spooling = pubsub.model(ShortSpool, Reader, topics="a", promises=["no_loss"])

TWO_EXCEPTIONS = """
from roamcheck import Network, Node

class Peer(Node):
    def start(self):
        if self.name == "a":
            self.send("b", "x")
            self.send("c", "y")

    def receive(self, sender, message):
        if message == "x":
            raise KeyError("first")
        raise ValueError("second")

def network():
    return Network({name: Peer() for name in "abc"}, [("a", "b"), ("a", "c")])
"""


@pytest.mark.parametrize("nodes", [2, 3])
def test_a_lasso_goes_round_once_and_is_called_terminates(nodes):
    result = hunt(echoes, nodes=nodes, first=True, strategy="random", workers=1)
    assert result["terminates"].trace.length <= 4 * (nodes - 1)
    assert [*result] == ["rests"]
    with pytest.raises(AssertionError) as error:
        result.assert_holds()
    texts = closing_text(result.ending(), is_verbose=True), repr(result.findings), str(error.value)
    assert not re.search(r"\brests\b", " ".join(texts))


def test_a_larger_run_is_shown_with_its_true_sizes_and_without_the_usual_bounds():
    result = hunt(spooling, params={"brokers": 1}, examples=60, first=True, workers=1)
    block = flat(closing_text(result.ending()))
    assert re.search(r"steps, with events=\d+, moves=", block)  # drawn bounds are no burst
    assert ("FIFO" in block, " events " in block, "each run" in block) == (False, False, False)

    # Only what became smaller is called shrunk.
    finding = result.findings[0]
    steps = finding.trace.length

    def claim(found_nodes, found_steps):
        discovery = replace(finding.discovery, length=found_steps)
        origin = replace(finding, found_size=found_nodes, discovery=discovery).origin()
        return origin.partition("shrunk to ")[2]

    assert claim(2, steps + 1) == f"1 node and {steps} steps"
    assert claim(2, steps - 1) == "1 node"
    assert claim(1, steps + 1) == f"{steps} steps"
    assert claim(1, steps) == ""
    assert "each run" in closing_text(result.ending(), is_verbose=True)


def test_the_verdict_follows_the_trace_of_its_own_exception(tmp_path):
    (tmp_path / "two.py").write_text(TWO_EXCEPTIONS)
    output = roamcheck("check", tmp_path / "two.py", "--traces", tmp_path).stdout
    traces, _, block = output.rpartition("FAILED")
    assert re.findall(r"\w+Error", traces)[-1] == re.findall(r"\w+Error", block)[0]


@pytest.mark.parametrize(
    ("protocol", "is_printed"),
    [
        ("mft-pubsub", True),
        ("mft-pubsub+r", False),
        ("mft-pubsub-r", False),
        ("mft-pubsub-r+v", False),
    ],
)
def test_only_a_paper_is_called_printed(protocol, is_printed):
    line = current_heading(f"protocol {protocol} (source), readings printed")
    assert ("printed" in line) == is_printed
