"""A monitor remembers what an earlier step has done, while other nodes take the later ones."""

import pytest

from roamcheck import Network, Node, hunt
from roamcheck.checker.hunts.networks import graph_hunter
from roamcheck.checker.hunts.networks.counterexamples import shrinking
from roamcheck.checker.hunts.networks.monitors.run_monitors import MAX_EXACT_NODES


class Relay(Node):
    """Passes a token round a ring, once."""

    def __init__(self, position, successor):
        self.position = position
        self.successor = successor
        self.has_seen = False

    def start(self):
        if self.position == 0:
            self.send(self.successor, "token")

    def receive(self, sender, message):
        self.has_seen = True
        if self.position:
            self.send(self.successor, message)


def of_node(a: Relay):
    return not (a.position == 2 and a.has_seen)


def of_first(a: Relay, b: Relay):
    return not (a.position == 2 and a.has_seen and b.position == 1)


def of_second(a: Relay, b: Relay):
    return not (b.position == 2 and b.has_seen and a.position == 1)


def of_net(net):
    return not any(a.position == 2 and a.has_seen for a in net.nodes.values())


def waits(a: Relay):
    return not a.has_seen


def has_seen(a: Relay):
    return a.has_seen


def never(a: Relay):
    return a.position < 0


VIOLATED = {
    "a node": {"always": [of_node]},
    "the first of a pair": {"always": [of_first]},
    "the second of a pair": {"always": [of_second]},
    "the network": {"always": [of_net]},
    "a trigger that ends": {"leads_to": [(waits, never)]},
    "a trigger that stays": {"leads_to": [(has_seen, never)]},
    "a response before its trigger": {"leads_to": [(has_seen, waits)]},
}


@pytest.mark.parametrize("size", [4, MAX_EXACT_NODES + 1])
@pytest.mark.parametrize("properties", VIOLATED.values(), ids=VIOLATED)
def test_one_run_finds_the_violation(properties, size, monkeypatch):
    monkeypatch.setattr(graph_hunter, "SEARCHED_SHARE", 0)  # only the monitors may find it
    monkeypatch.setattr(shrinking, "FINAL_BUDGET", 0)

    def ring(graph):
        names = [*graph]
        return Network(
            {name: Relay(k, names[(k + 1) % len(names)]) for k, name in enumerate(names)},
            **properties,
        )

    assert hunt(ring, nodes=size, examples=1, strategy="swarm").exit_code == 1
