"""A loop that lasts for one step, in a network whose other properties of `net` are thinned."""

import time
from graphlib import CycleError, TopologicalSorter
from random import Random
from typing import NamedTuple

import pytest

from roamcheck import ModelError, Network, Node, acyclic, hunt
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.monitors.loops import LoopWatch

SIZE = 20
TICKS = 8


@pytest.fixture(autouse=True)
def unshrunk(monkeypatch):
    """No smaller network has these loops, and it takes seconds to find that out."""
    monkeypatch.setattr(GraphHunter, "shrink", lambda self, run: run)


class Router(Node):
    """Routes lead to n00. At one tick, that node takes a `detour`."""

    def __init__(self, usual, detour, when):
        self.usual, self.detour, self.when = usual, detour, when
        self.tick = 0

    def timers(self):
        return {"tick": 1} if self.usual is None and self.tick < TICKS else {}

    def timeout(self, name):
        self.tick += 1


class Frozen(NamedTuple):
    usual: object
    detour: object
    when: int
    tick: int = 0

    timers = Router.timers

    def timeout(self, name):
        return self._replace(tick=self.tick + 1), []


def next_hop(router):
    return router.detour if router.tick == router.when else router.usual


def hunted(detour, when=3, kind=Router, function=next_hop, latency=0.1, seed=0):
    prop = acyclic(function)

    def model(graph):
        names = sorted(graph)
        hop = detour if len(graph) == SIZE else None  # so that no smaller network shows it
        pairs = zip(names, [None, *names], strict=False)
        nodes = {name: kind(usual, hop, when) for name, usual in pairs}
        return Network(nodes, graph, transport="link", latency=latency, always=[prop])

    return hunt(model, nodes=SIZE, examples=1, seed=seed, strategy="swarm", first=True)


@pytest.mark.parametrize(
    "options",
    [
        {"detour": "n19"},
        {"detour": "n00", "when": 1},
        {"detour": (None, "n07"), "kind": Frozen},
        {"detour": "n01", "latency": None},
    ],
    ids=str,
)
def test_a_loop_of_one_step_is_found(options):
    result = hunted(**options)
    assert result["next_hop"].failed
    assert not result.disagreements


def test_a_pass_has_judged_every_step():
    result = hunted(detour=None)
    assert not result["next_hop"].failed
    assert not result.thinned


def test_a_brief_hop_to_no_node_is_refused():
    with pytest.raises(ModelError, match="is not a node's name"):
        hunted(detour="10.0.0.1")


def test_a_hop_that_comes_to_read_the_clock_is_reported_as_thinned():
    def expiring(router):
        return None if router.tick == 3 and time.time() > 0 else router.usual

    assert hunted(detour=None, function=expiring, seed=2).thinned == ("expiring",)


def test_a_loop_of_one_step_to_one_destination_is_found():
    def towards(router, destination):
        return next_hop(router) if destination == "n19" else router.usual

    assert "to n19 form a loop" in str(hunted("n02", function=towards)["towards"].trace)
    result = hunted("n19", function=towards)  # a route ends at its destination
    assert not result["towards"].failed
    assert not result.thinned


class Scripted(Node):
    """Each step rewrites some rows of its table, in place."""

    def __init__(self, script):
        self.script, self.table = script, {}

    def timers(self):
        return {"edit": 1} if self.script else {}

    def timeout(self, name):
        for destination, hops in self.script[0]:
            self.table.setdefault(destination, [])[:] = hops
        self.script = self.script[1:]


def row_of(router, destination):
    hops = router.table.get(destination)
    return hops[0] if hops and len(hops) == 1 else hops


def looping_destinations(tables):
    for destination in tables:
        edges = {name: table.get(destination, ()) for name, table in tables.items()}
        try:
            TopologicalSorter(edges | {destination: ()}).prepare()
        except CycleError:
            yield destination


def test_the_watch_agrees_with_a_topological_sort_after_every_step(monkeypatch):
    def model(graph):
        rng = Random(str(graph))
        names = sorted(graph)

        def edit(name):
            others = [each for each in names if each != name]
            return rng.choice(names[::2]), tuple(rng.sample(others, rng.randint(0, 2)))

        nodes = {n: Scripted(tuple((edit(n), edit(n)) for _ in range(4))) for n in names}
        return Network(nodes, graph, transport="link", latency=0.1, always=[acyclic(row_of)])

    answers, ended = [], set()
    suspects = LoopWatch.suspects

    def compare(watch, state, changed):
        if watch not in ended:
            tables = {name: state[name].node.restore().table for name in watch.prop.names}
            has_loop = any(looping_destinations(tables))
            answers.append((suspects(watch, state, changed), has_loop))
            if has_loop:
                ended.add(watch)
        return False  # so that the hunt spends no time on traces

    monkeypatch.setattr(LoopWatch, "suspects", compare)
    hunt(model, nodes=9, examples=20, strategy="swarm")
    assert set(answers) == {(False, False), (True, True)}
    assert len(ended) >= 10
