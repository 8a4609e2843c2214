"""A property of `net` keeps dict orders merged, and gets the verdict of a search without that."""

import random

import pytest

from roamcheck import Inject, Network, Node, check
from roamcheck.model.classes import net_orders
from roamcheck.model.classes.merging import Merger


class Radio(Node):
    def __init__(self):
        self.heard = {}
        self.count = 0

    def receive(self, sender, message):
        self.heard[message] = True
        self.count += 1


def radios(**properties):
    """Two nodes hear p and q in any order: 4 * 4 states, or 5 * 5 with the orders."""
    moves = [Inject(name, message) for name in "ab" for message in "pq"]
    return Network({"a": Radio(), "b": Radio()}, moves=moves, **properties)


def order(node):
    return "".join(node.heard)


def verdicts(network, **options):
    properties = check(network, **options).properties
    return {name: (p.status, p.trace and p.trace.length) for name, p in properties.items()}


BLIND = {
    "no dict": lambda net: all(node.count <= 2 for node in net.nodes.values()),
    "dict": lambda net: all(len(node.heard) == node.count for node in net.nodes.values()),
    "unknown reads": lambda net: all(len(vars(node)["heard"]) <= 2 for node in net.nodes.values()),
    "node and net": lambda a, net: a is net.nodes["a"] and len(a.heard) <= 2,
}


@pytest.mark.parametrize("name", BLIND)
def test_orders_stay_merged(name):
    result = check(radios(always=[BLIND[name]]))
    assert (result.ok, result.stats.states) == (True, 16)


@pytest.mark.parametrize("limits", [("FREE_CALLS", "CALLS_PER_EVALUATION"), ("MAX_EVALUATIONS",)])
def test_orders_are_kept_apart_if_trying_them_costs_too_much(limits, monkeypatch):
    for limit in limits:
        monkeypatch.setattr(net_orders, limit, 0)
    result = check(radios(always=[BLIND["dict"]]))
    assert (result.ok, result.stats.states) == (True, 25)


class Shuffler(Node):
    """Its plan gives the orders that it may take in each round, so some are found late."""

    def __init__(self, peer, plan):
        self.peer = peer
        self.plan = plan
        self.heard = dict.fromkeys("pq")
        self.count = 0

    def actions(self):
        return self.plan[self.count] if self.count < len(self.plan) else ()

    def act(self, keys):
        self.heard = dict.fromkeys(keys)
        self.count += 1
        if self.count == 1:
            self.send(self.peer, "hello")

    def receive(self, sender, message):
        pass


def random_network(seed):
    draw = random.Random(seed)
    x, y = draw.choices(["pq", "qp"], [1, 3], k=2)
    k = draw.randrange(3)
    functions = [
        lambda net: (order(net.nodes["a"]), order(net.nodes["b"])) != (x, y),
        lambda net: ["".join(vars(n)["heard"]) for n in net.nodes.values()] != [x, y],
        lambda net: order(net.nodes["a"]) != x or len(net.in_flight) != k,
        lambda net: len(net.in_flight) != k or order(net.nodes["a"]) != x,
        lambda a, net: bool(net.down) or order(a) != x or order(net.nodes["b"]) != y,
        lambda a, net: net.nodes["b"].count != k or order(a) != x,
    ]
    rounds = [("pq",), ("pq",), ("pq", "qp")]
    nodes = {name: Shuffler(peer, draw.choices(rounds, k=3)) for name, peer in ("ab", "ba")}
    kind = draw.choice(["always", "always", "when_quiescent", "eventually_always"])
    return Network(nodes, **{kind: [functions[seed % len(functions)]]})


@pytest.mark.parametrize("seed", range(18))
def test_verdict_is_that_of_an_unmerged_search(seed, engine, monkeypatch):
    merged = verdicts(random_network(seed), engine=engine)
    monkeypatch.setattr(Merger, "merges", lambda *_: False)
    assert merged == verdicts(random_network(seed), engine=engine)


class Leader(Radio):
    def receive(self, sender, message):
        super().receive(sender, message)
        self.send("b", message)


def follows(net):
    return order(net.nodes["a"]).startswith(order(net.nodes["b"]))


@pytest.mark.parametrize("invariant", [follows, lambda net: 1 / follows(net) > 0])
def test_combination_that_never_occurs_is_not_reported(invariant):
    moves = [Inject("a", "p"), Inject("a", "q")]
    assert check(Network({"a": Leader(), "b": Radio()}, moves=moves, always=[invariant])).ok


@pytest.mark.parametrize("orders", [["pq", "qp"], ["qp", "qp"], ["p", "qp"]])
def test_symmetry_hides_no_order(orders):
    def invariant(net):
        return sorted([order(node) for node in net.nodes.values()]) != orders

    assert check(radios(always=[invariant], symmetric=[["a", "b"]]))["invariant"].failed
