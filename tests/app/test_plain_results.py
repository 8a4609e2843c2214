"""Each line of a result makes sense by itself, while JSON keeps its released words."""

import pytest

from roamcheck import Network, Node, check, hunt, load
from roamcheck.checker.families.cause_wording import cause_sentence
from support.commands import roamcheck

SMALL = {"nodes": 2, "examples": 2, "strategy": "swarm"}


class Greeter(Node):
    def __init__(self, near):
        self.near = sorted(near)
        self.heard = False

    def start(self):
        self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        if message == "hello":
            self.heard = True
            self.send(sender, "thanks")


def has_heard(node: Greeter):
    return node.heard


def is_deaf(node: Greeter):
    return not node.heard


def has_neighbours(node: Greeter):
    return bool(node.near)


def greeters(graph, fails=False):
    nodes = {name: Greeter(near) for name, near in graph.items()}
    always = [is_deaf if fails else has_neighbours]
    return Network(nodes, graph, always=always, sometimes=[has_heard])


@pytest.mark.parametrize(
    ("stored", "name", "is_suspected", "shown"),
    [
        ("p after link-down", "p", False, "p is violated after a link failure"),
        ("p after lose and jam", "p", True, "p may be violated after a lost message and jam"),
        (
            "p after crash and restart and tell",
            "p",
            False,
            "p is violated after a crash, a restart and an input",
        ),
        ("OSError after jam", "no_exception", False, "a handler raises OSError after jam"),
    ],
)
def test_a_cause_says_that_something_fails(stored, name, is_suspected, shown):
    assert cause_sentence(stored, name, is_suspected) == shown


def test_a_passing_hunt_says_what_its_runs_have_shown():
    result = hunt(greeters, **SMALL)
    text = " ".join(str(result).split())
    assert "no violation has_neighbours: in 2 runs" in text
    assert "reached has_heard: in 2 of 2 runs" in text
    assert (result[has_neighbours].status, result[has_heard].status) == ("holds-within", "unknown")


def test_a_failing_hunt_has_one_row_for_what_is_not_violated():
    result = hunt(protocol="mft-pubsub", first=True)
    assert str(result).count("not violated") == 1
    assert "expected:" not in str(result)
    assert result.findings[0].cause_sentence().endswith("`--reading hop-test=home` (our fix)")
    assert result.to_json()["findings"][0]["cause"] == "removed by hop-test=home"


def test_only_a_paper_is_said_to_be_as_printed():
    assert load("client-then-broker").heading()[2].endswith("the pseudocode as printed")
    repair = load("client-then-broker", protocol="mft-pubsub-r")
    assert repair.heading()[2].endswith("mft-pubsub-r (our repair), with the default readings")


@pytest.mark.parametrize(("a", "b"), [("Paris (7)", "Paris (8)"), ("(0, 1)", "(1, 1)")])
def test_a_name_keeps_its_brackets(a, b):
    text = str(check(greeters({a: [b], b: [a]}, fails=True))[is_deaf].trace)
    assert f"{a}: heard" in text or f"{b}: heard" in text
    assert f"{a} sends " in text or f"{b} sends " in text


def test_help_shows_how_to_check_every_graph():
    assert "check MODEL --nodes" in roamcheck("--help-all").stdout
    assert "--concurrent-moves" in roamcheck("check", "--help-all").stdout
