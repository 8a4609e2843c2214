"""An `acyclic` property whose function never returns a hop leaves a doubt in every tool."""

import asyncio

import pytest

from roamcheck import Network, Node, Program, acyclic, check, counter, hunt, prove
from roamcheck.checker.hunts.networks import graph_hunter
from roamcheck.checker.proofs.acyclic import ranks
from roamcheck.checker.questions.second_opinion import SecondOpinion

PAIR = {"a": ["b"], "b": ["a"]}
WARNED = ["no-hop:by_name"]


class Router(Node):
    """Has a route for one step only, which a large hunt must not miss."""

    def __init__(self, gateway, number=0):
        self.gateway, self.number, self.table = gateway, number, {}

    def timers(self):
        return ["step"] if self.gateway or self.table else []

    def timeout(self, name):
        address = f"fd00::{self.gateway}"
        self.table = {address: address} if self.gateway else {}
        self.gateway = None
        self.number += 1


@acyclic
def by_name(router, destination):
    return router.table.get(destination)


@acyclic
def by_address(router, destination):
    gateway = router.table.get(f"fd00::{destination}")
    return gateway and gateway.removeprefix("fd00::")


def model(graph=PAIR, counts=False):
    root = min(graph)
    near = sorted(graph[root])[:1]
    nodes = {v: Router(root if v in near else None, counter(0) if counts else 0) for v in graph}
    return Network(nodes, graph, always=[by_name, by_address])


def labels(result):
    return [each.label for each in result.warnings]


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"engine": "reference"},
        {"params": {"counts": True}},
        {"nodes": 2, "moves": 0},
    ],
    ids=str,
)
def test_check(options):
    result = check(model, **options)
    assert labels(result) == WARNED
    assert (result["by_name"].ok, result["by_address"].ok) == (False, True)


def test_the_doubt_can_be_accepted():
    assert check(model).is_refused
    assert check(model, accept=WARNED).ok


@pytest.mark.parametrize("keyword", ["always", "when_quiescent", "eventually_always"])
def test_collections_without_a_name_are_no_hops(keyword):
    properties = [
        acyclic(lambda node: (hop for hop in "a" if node.number)),
        acyclic(lambda node: [node.table.get("a")]),
    ]
    network = Network({"a": Router(None), "b": Router("a")}, **{keyword: properties})
    assert labels(check(network)) == ["no-hop:acyclic (2)"]


@pytest.mark.parametrize(("nodes", "share"), [(3, 0), (3, 1), (80, 0)])
def test_hunt(nodes, share, monkeypatch):
    monkeypatch.setattr(graph_hunter, "SEARCHED_SHARE", share)
    result = hunt(model, nodes=nodes, examples=1, workers=1)
    assert (labels(result), result.exit_code) == (WARNED, 3)


class Daemon(Program):
    def __init__(self, gateway):
        self.gateway, self.table = gateway, {}

    async def main(self):
        await asyncio.sleep(1)
        self.table[f"fd00::{self.gateway}"] = f"fd00::{self.gateway}"


def daemons(graph=PAIR):
    nodes = {name: Daemon(min(graph)) for name in graph}
    return Network(nodes, graph, always=[by_name, by_address])


def test_hunt_of_programs():
    assert labels(hunt(daemons, nodes=2, examples=1, workers=1)) == WARNED


def test_prove(monkeypatch):
    monkeypatch.setattr(ranks, "SIZES", ())
    monkeypatch.setattr(ranks, "LINE_STEPS", 30)
    monkeypatch.setattr(SecondOpinion, "run", lambda *_: None)
    blind = acyclic(lambda node: node.table.get("sink"))
    result = prove(lambda graph: Network({v: Router(None) for v in graph}, graph, always=[blind]))
    assert (labels(result), result.exit_code) == (["no-hop:acyclic"], 3)
