"""A seed leaves nothing behind that later seeds pay for, and each graph's closures are watched."""

import weakref
from dataclasses import dataclass, replace
from functools import cache, partial

import pytest

from roamcheck import Change, Network, Node
from roamcheck.checker.hunts.networks import graph_hunter
from roamcheck.checker.hunts.networks.execution import launcher
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.sweeps.plans.hunts.networks import plan_network_hunts
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards import barrier
from support.contract import FOLDER
from support.garbage import collect_garbage
from support.tables import sample


class Peer(Node):
    def __init__(self, rule=None):
        self.rule = rule

    def receive(self, sender, message):
        self.heard = self.rule("") if isinstance(self.rule, type) else True


@dataclass(frozen=True)
class FrozenPeer:
    rule: object

    def receive(self, sender, message):
        return self, []


def tell_move(name, environment):
    return tell(name)


def tell(name):
    return Change(tells=[(name, 1)])


def model(graph, style="closure", is_guarded=False):
    names = sorted(graph)

    def closure(environment):
        return tell(names[0])

    @cache
    def first_names():
        return names[:1]

    @dataclass(frozen=True)
    class Address:
        name: str

    class LocalPeer(Peer):
        pass

    def has_all(net):
        return len(net.nodes) == len(names)

    moves = {
        "partial": partial(tell_move, names[0]),
        "cache": lambda environment: tell(first_names()[0]),
        "dataclass": lambda environment: tell(Address(names[0]).name),
    }
    kinds = {
        "class": LocalPeer,
        "message": partial(Peer, Address),
        "frozen": partial(FrozenPeer, closure),
        "argument": partial(Peer, closure),
    }
    return Network(
        {name: kinds.get(style, Peer)() for name in graph},
        links=graph,
        may=[moves.get(style, closure)],
        at_most=1,
        environment=0,
        always=[has_all],
        harmless=["id"] if is_guarded else [],
    )


def hunter_of(function, **params):
    return GraphHunter(load_network_hunt(function, nodes=7, strategy="random", params=params))


def run(hunter, seeds):
    with hunter.guarded():
        for seed in seeds:
            hunter.run(seed)


def retained(hunter):
    counts = []
    for guards in hunter.guards():
        scan = guards.shared.scan
        tables = scan.visited, scan.code, scan.variables, scan.watches, guards.trial.records
        counts += map(len, (*tables, guards.shared.results.visited, getattr(guards, "serials", ())))
    return counts


@pytest.mark.parametrize("is_guarded", [False, True])
@pytest.mark.parametrize(
    "style", sample(["partial", "closure", "cache", "dataclass", "frozen", "argument"], rows=8)
)
def test_the_guards_retain_no_more_after_more_seeds(style, is_guarded):
    hunter = hunter_of(model, style=style, is_guarded=is_guarded)
    run(hunter, [*range(5), 0])
    before = retained(hunter)
    run(hunter, [*range(10), 0])
    assert retained(hunter) == before


def test_the_classes_of_earlier_graphs_are_freed(monkeypatch):
    monkeypatch.setattr(graph_hunter, "RUNS_PER_RELEASE", 2)
    monkeypatch.setattr(launcher, "MAX_KINDS_OF_CODE", 2)
    hunter = hunter_of(model, style="class")
    run(hunter, [0])
    kind = weakref.ref(Peer.__subclasses__()[-1])
    run(hunter, range(5))
    collect_garbage()
    assert kind() is None


def test_the_message_classes_of_earlier_graphs_do_not_pile_up(monkeypatch):
    monkeypatch.setattr(launcher, "MAX_NAMESAKES", 2)
    hunter = hunter_of(model, style="message")
    run(hunter, range(12))
    [code] = hunter.fast.launcher.known.values()
    assert code.classes.references.most_namesakes() <= 3


def test_the_closure_of_a_later_graph_is_watched():
    is_impure = False

    def counting(graph):
        calls = [] if is_impure else None

        def move(environment):
            if calls is not None:
                calls.append(1)
            return tell(min(graph))

        return replace(model(graph), may=[move])

    hunter = hunter_of(counting)
    run(hunter, range(5))
    is_impure = True
    with pytest.raises(ModelError, match=r"changes state outside the node: .*calls"):
        run(hunter, range(5))


def test_the_seeds_of_a_sweep_share_one_barrier(monkeypatch):
    plan = plan_network_hunts(
        [str(FOLDER / "graphs.py")], [{}], [], None, {"nodes": 7, "strategy": "random"}
    )
    [job] = plan.jobs
    plan.execute.hunter(job.number)
    raised = []
    original = barrier.raise_barrier
    monkeypatch.setattr(barrier, "raise_barrier", lambda: raised.append(original()))
    rows = plan.execute.run_together(replace(job, seed=seed) for seed in range(4))
    assert [row["runs"] for row in rows] == [1] * 4
    assert len(raised) == 1
    assert not barrier.BLOCKS
