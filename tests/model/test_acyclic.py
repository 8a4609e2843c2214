"""`acyclic` is an ordinary property, and hides its function from no guard or analysis."""

import pickle
import random
import time
from functools import wraps
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import NamedTuple

import pytest

from roamcheck import ModelError, Network, Node, Program, acyclic, check, hunt, prove
from roamcheck.app.pages.network_presenter import NetworkPagePresenter
from roamcheck.checker.hunts.networks.execution.launcher import code_key
from roamcheck.model.acyclic import acyclic_parts, find_cycle
from roamcheck.nodes.analysis.field_reads import node_reads
from roamcheck.nodes.clock import EPOCH
from roamcheck.nodes.guards.reachability import Scan

RING = {"a": "b", "b": "c", "c": "a"}


class Router(Node):
    def __init__(self, choice):
        self.choice, self.hop = choice, None

    def timers(self):
        return [] if self.hop or not self.choice else ["choose"]

    def timeout(self, name):
        self.hop = self.choice


class Frozen(NamedTuple):
    choice: object
    hop: object = None

    timers = Router.timers

    def timeout(self, name):
        return self._replace(hop=self.choice), []


@acyclic
def loop_free(router):
    return router.hop


def network(choices=RING, prop=loop_free, kind=Router, **keywords):
    return Network({name: kind(hop) for name, hop in choices.items()}, always=[prop], **keywords)


def test_cycles_agree_with_a_topological_sort():
    rng = random.Random(0)
    for _ in range(2000):
        names = "abcdef"[: rng.randint(2, 6)]
        most = rng.randint(1, 2)
        hops = {name: rng.sample(names, rng.randint(0, most)) for name in names}
        cycle = find_cycle({k: v[0] if len(v) == 1 else {*v} or None for k, v in hops.items()})
        try:
            TopologicalSorter(hops).prepare()
            assert not cycle
        except CycleError:
            assert cycle[0] == cycle[-1]
            assert all(b in hops[a] for a, b in pairwise(cycle))


@pytest.mark.parametrize("kind", [Router, Frozen])
def test_the_whole_cycle_is_named_and_drawn(kind):
    trace = check(network({"tail": "a"} | RING, kind=kind))[loop_free].trace
    assert "a → b → c → a" in str(trace)
    first, *_, last = map(NetworkPagePresenter(trace).topology, trace.vectors)
    assert (first.next_hops["a"], first.cycle) == ([], [])
    assert (last.next_hops["a"], last.cycle) == (["b"], [*"abca"])


def test_the_page_reads_the_clock_of_the_model():
    class Expiring(Router):
        def route(self):
            return self.hop if time.time() < EPOCH + 600 else None

    prop = acyclic(lambda router: router.route())
    trace = check(network(RING, prop, Expiring, latency=0.1), first=True)["acyclic"].trace
    assert NetworkPagePresenter(trace).topology(trace.vectors[-1]).cycle


def test_a_hunt_names_and_draws_the_cycle():
    def model(graph):
        return network({name: min(graph[name], default=None) for name in graph}, links=graph)

    trace = hunt(model, nodes=2, examples=3, first=True)[loop_free].trace
    assert "n00 → n01 → n00" in str(trace)
    assert NetworkPagePresenter(trace).topology(trace.vectors[-1]).cycle


@pytest.mark.parametrize("kind", [Router, Frozen])
@pytest.mark.parametrize("prop", [loop_free, acyclic(lambda router: {*(router.hop or ())})])
def test_a_set_of_hops_needs_no_order(kind, prop):
    leaves = dict.fromkeys("bcdefghi")
    result = check(network({"a": frozenset(leaves)} | leaves, prop, kind))
    assert result.ok
    assert not result.warnings


@pytest.mark.parametrize("back", "bc")
def test_a_hop_that_is_picked_from_a_set_is_tried_in_every_order(back):
    @acyclic
    def first(router):
        for name in router.choice:
            if name:
                return f"{name}"
        return None

    choices = {"a": frozenset("bc"), "b": (), "c": (), back: ("a",)}
    assert check(network(choices, first))[first].failed


@pytest.mark.parametrize("hop", ["10.0.0.1", 7, ("b", 3)])
def test_a_hop_that_is_no_node_does_not_pass(hop):
    with pytest.raises(ModelError, match="is not a node's name"):
        check(network({"a": hop, "b": None}))


@pytest.mark.parametrize(
    "arguments",
    [
        ["hop"],
        [lambda: None],
        [lambda router: None, 3],
        [lambda a, b, c: None],
        [lambda a, *, to: None],
        [lambda a: None, lambda a, to: ()],
    ],
)
def test_bad_arguments_are_refused(arguments):
    with pytest.raises(ModelError, match="must be a function of one node"):
        acyclic(*arguments)


def test_a_constant_function_gets_a_warning():
    warning, no_hop = check(network(prop=acyclic(lambda router: None))).warnings
    assert no_hop.code == "no-hop"
    assert "acyclic reads nothing of the state" in warning


def test_the_function_is_guarded():
    with pytest.raises(ModelError, match="random"):
        check(network(prop=acyclic(lambda router: random.choice([None, "a", router.hop]))))


def test_analyses_see_the_function():
    scan = Scan(is_harmless=lambda path: False)
    scan.add("", loop_free)
    assert id(acyclic_parts(loop_free)[0].__code__) in scan.code
    assert node_reads(loop_free, ["net"]).attributes == {"hop"}
    assert code_key(loop_free) != code_key(acyclic(lambda router: router.choice))


def test_a_wrapper_is_another_property():
    assert acyclic_parts(wraps(loop_free)(lambda net: False)) is None


def test_it_can_be_shipped_to_spark():
    copy = pickle.loads(pytest.importorskip("pyspark.cloudpickle").dumps(loop_free))
    assert acyclic_parts(copy)
    assert check(network(prop=copy))["loop_free"].failed


ROUTES = {}


class Daemon(Program):
    async def main(self):
        ROUTES["default"] = "a"


def test_it_sees_the_globals_of_a_program():
    prop = acyclic(lambda daemon: ROUTES.get("default"))
    assert check(Network({"a": Daemon()}, always=[prop]))[prop].failed


def towards(router, destination):
    return router.hop if destination in "cd" else None


@pytest.mark.parametrize("kind", [Router, Frozen])
def test_a_loop_to_one_destination_is_named_and_drawn(kind):
    prop = acyclic(towards, rank=lambda router, destination: ())
    trace = check(network(RING | {"d": "a"}, prop, kind))[prop].trace
    assert "the next hops to d form a loop: a → b → c → a" in str(trace)
    first, *_, last = map(NetworkPagePresenter(trace).topology, trace.vectors)
    assert (first.destination, first.cycle) == ("d", [])
    assert (last.destination, last.cycle) == ("d", [*"abca"])
    assert node_reads(prop, ["net"]).attributes == {"hop"}


def test_the_destination_is_not_asked():
    prop = acyclic(lambda router, to: 1 / 0 if to == router.name else router.hop)
    result = check(network(RING, prop))
    assert result.ok
    assert not result.warnings


def test_a_parameter_with_a_default_is_no_destination():
    prop = acyclic(lambda router, to="elsewhere": router.hop if to == "elsewhere" else None)
    assert check(network(RING, prop))[prop].failed


def test_destinations_are_interchangeable_if_the_function_treats_them_alike():
    def checked(hub, function=lambda router, to: router.hop):
        choices = {"hub": hub, "b": "hub", "c": "hub"}
        return check(network(choices, acyclic(function), symmetric=[["b", "c"]]))

    assert checked(None).stats.states == 3
    assert checked(frozenset("bc"))["acyclic"].failed
    with pytest.raises(ModelError, match="not interchangeable"):
        checked(frozenset("bc"), towards)


def test_a_proof_needs_one_destination():
    pytest.importorskip("z3")
    result = prove(lambda graph: network(dict.fromkeys(graph), acyclic(towards), links=graph))
    assert result.exit_code == 3
    assert "needs a model of one destination" in result.summary()
