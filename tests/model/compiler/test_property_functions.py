"""What a property function sees of the nodes, and what its result means."""

from dataclasses import dataclass
from functools import partial, wraps
from inspect import getsource
from operator import is_
from types import SimpleNamespace

import pytest

from roamcheck import Crash, Inject, Network, Node, Restart, check
from roamcheck.nodes.errors import ModelError
from support.tables import sample

BOTH = [Inject("a", "x"), Inject("b", "y")]
engines = pytest.mark.parametrize("engine", ["tabled", "reference"])


class Replica(Node):
    def __init__(self):
        self.log = []

    def receive(self, sender, entry):
        self.log.append(entry)


class Follower(Node):
    def receive(self, sender, message):
        self.__class__ = Leader


class Leader(Follower):
    def receive(self, sender, message):
        pass


@dataclass(frozen=True)
class Process:
    phase: str = "idle"

    def receive(self, sender, message):
        return CRITICAL


CRITICAL = Process("critical")


def pair(kind, **properties):
    return Network({"a": kind(), "b": kind()}, moves=BOTH, **properties)


def forgets_false(a):
    assert len(a.log) <= 1
    if a.log:
        return True


def forgets_false_before_an_assert(a, b):
    if a.log:
        if b.log:
            return True
    else:
        assert len(b.log) <= 1


def searches_in_vain(net):
    for node in net.nodes.values():
        assert len(node.log) <= 1
        if node.log:
            return True


def computes_none(a):
    if a.log:
        return {}.get(a.log[0])
    assert not a.log


def only_asserts(a):
    if not a.log:
        return
    assert len(a.log) == 1


def returns_early(a):
    if not a.log:
        return True
    assert len(a.log) == 1


def computes_early(a, b):
    if not a.log:
        return all(entry == "y" for entry in b.log)
    for entry in b.log:
        assert entry not in a.log


def returns_only_failures(net):
    for name, node in net.nodes.items():
        assert len(node.log) <= 1
        if "z" in node.log:
            return f"{name} has z"
    return "a is down" if net.down else None


# Compiled from source, since pytest rewrites the assertions of this module.
def as_written(function):
    namespace = {}
    exec(getsource(function), namespace)
    return namespace[function.__name__]


def assert_doubted(network, text):
    result = check(network)
    assert not result.passes_strict
    assert any(text in warning for warning in result.warnings)


@pytest.mark.parametrize(
    "prop", [forgets_false, forgets_false_before_an_assert, searches_in_vain, computes_none]
)
def test_none_is_a_doubt_if_it_may_mean_false(prop):
    for version in (prop, as_written(prop)):
        assert_doubted(pair(Replica, always=[version]), f"{prop.__name__} returned None")


@pytest.mark.parametrize(
    "prop", [only_asserts, returns_early, computes_early, returns_only_failures]
)
def test_none_passes_if_assertions_have_the_last_word(prop):
    check(pair(Replica, always=[prop, as_written(prop)])).assert_holds()


def test_a_result_that_a_decorator_drops_is_not_a_success():
    def unanswered(a):
        assert len(a.log) <= 1
        if a.log:
            return False

    dropping = wraps(unanswered)(lambda **nodes: unanswered(**nodes) or None)
    assert_doubted(pair(Replica, always=[dropping]), "unanswered returned None")
    passing_on = wraps(unanswered)(lambda **nodes: unanswered(**nodes))
    check(pair(Replica, always=[passing_on])).assert_violated("unanswered")


@engines
def test_a_property_cannot_swallow_a_rebuild(engine):
    def agree(net):
        try:
            return net.nodes["a"].log[0] == net.nodes["b"].log[0]
        except BaseException:
            return True

    check(pair(Replica, always=[agree]), engine=engine).assert_violated("agree")


@engines
def test_properties_see_a_change_of_class(engine):
    def counted(net):
        return sum(isinstance(node, Leader) for node in net.nodes.values()) <= 1

    def named(a):
        return type(a) is Follower

    def ranging(p: Leader, q: Leader):
        return False

    nodes = {"a": Follower(), "b": Leader()}
    network = Network(nodes, moves=BOTH, always=[counted, named, ranging])
    check(network, engine=engine).assert_violated("counted", "named", "ranging")


def test_a_restart_restores_the_original_class():
    class Candidate(Node):
        def receive(self, sender, message):
            self.has_won = True
            self.__class__ = Leader

    def leads_by_election(a):
        return isinstance(a, Candidate) or hasattr(a, "has_won")

    moves = [Inject("a", "x"), Crash("a"), Restart("a")]
    check(Network({"a": Candidate()}, moves=moves, always=[leads_by_election])).assert_holds()


@engines
def test_a_new_class_may_add_handlers(engine):
    class Idle(Node):
        def receive(self, sender, message):
            self.__class__ = Timed

    class Timed(Idle):
        def timers(self):
            return {"tick": 1}

        def timeout(self, name):
            self.has_ticked = True

        def actions(self):
            return ["go"]

        def act(self, action):
            self.has_acted = True

    def not_both(a):
        return not (hasattr(a, "has_ticked") and hasattr(a, "has_acted"))

    check(pair(Idle, always=[not_both]), engine=engine).assert_violated("not_both")


def test_a_node_that_becomes_a_monitor_is_a_doubt():
    class Idle(Node):
        def receive(self, sender, message):
            self.__class__ = Monitor

    class Monitor(Idle):
        def sent(self, sender, to, message):
            pass

    assert_doubted(pair(Idle, always=[lambda a: bool(a)]), "into a Monitor, which adds `sent`")


@engines
def test_equal_frozen_nodes_are_different_objects(engine):
    def in_net(net):
        for p in net.nodes.values():
            for q in net.nodes.values():
                if p is not q and p == q == CRITICAL:
                    return f"{p} and {q} are both inside"
        return True

    def as_parameters(p: Process, q: Process):
        return p is q or "idle" in (p.phase, q.phase)

    def with_constant(net):
        return sum(node is CRITICAL for node in net.nodes.values()) <= 1

    network = pair(Process, always=[in_net, as_parameters, with_constant])
    check(network, engine=engine).assert_violated("in_net", "as_parameters", "with_constant")


@pytest.mark.parametrize(
    ("moves", "holds", "otherwise"),
    [
        (BOTH, True, None),
        ([], False, None),
        ([Inject("a", "x")], False, "would hold"),
        ([Inject("b", "y")], True, "would be violated"),
    ],
)
def test_leads_to_takes_different_names_as_two_nodes(moves, holds, otherwise):
    def waits(p: Process):
        return p.phase == "waiting"

    def enters(process: Process):
        return process.phase == "critical"

    nodes = {"a": Process("waiting"), "b": Process()}
    result = check(Network(nodes, moves=moves, leads_to=[(waits, enters)]))
    assert result.lenient["waits leads to enters"].status == ("holds" if holds else "violated")
    assert result.ok is (holds and not otherwise)
    warnings = [text for text in result.warnings if "'p' and 'process' were one node" in text]
    assert [otherwise in text for text in warnings] == ([True] if otherwise else [])


def test_leads_to_from_a_sender_to_a_receiver_surely_means_two_nodes():
    def waits(sender: Process):
        return sender.phase == "waiting"

    def enters(receiver: Process):
        return receiver.phase == "critical"

    nodes = {"a": Process("waiting"), "b": Process()}
    result = check(Network(nodes, moves=[Inject("b", "y")], leads_to=[(waits, enters)]))
    assert (result.ok, result.warnings) == (True, ())
    result = check(Network(nodes, moves=[Inject("a", "x")], leads_to=[(waits, enters)]))
    result.assert_violated("waits leads to enters")


@dataclass(frozen=True)
class Entrant:
    is_inside: bool = False

    def receive(self, sender, message):
        return INSIDE

    def has_entered(self):
        return self is INSIDE


INSIDE = Entrant(True)


STATES = SimpleNamespace(inside=INSIDE, all=[Entrant(), INSIDE])


def is_same_object(first, second):
    return first is second


@engines
@pytest.mark.parametrize(
    "is_inside",
    sample(
        [
            lambda node: node is INSIDE,
            lambda node: STATES.inside is node,
            lambda node: node is not STATES.all[0],
            lambda node: any(node is state for state in STATES.all[1:]),
            lambda node, inside=INSIDE: node is inside,
            lambda node: node.has_entered(),
            partial(is_same_object, INSIDE),
        ],
        rows=10,
    ),
)
def test_is_compares_nodes_by_name_and_constants_by_value(engine, is_inside):
    def mutex(net):
        nodes = net.nodes.values()
        return not any(p is not q and is_inside(p) and is_inside(q) for p in nodes for q in nodes)

    def counted(net):
        return sum(map(is_inside, net.nodes.values())) <= 1

    def consistent(p: Entrant, q: Entrant, net):
        is_listed = sum(p is node for node in net.nodes.values()) == 1
        return is_listed and p is not q and is_inside(p) == p.is_inside

    code = is_same_object.__code__
    result = check(pair(Entrant, always=[mutex, counted, consistent]), engine=engine)
    result.assert_violated("mutex", "counted").assert_holds("consistent")
    assert is_same_object.__code__ is code


@pytest.mark.parametrize("same", [is_, lambda p, q: id(p) == id(q)])
def test_addresses_are_refused_only_if_sharing_changes_the_result(same):
    def counted(net):
        return sum(same(node, INSIDE) for node in net.nodes.values()) <= 1

    def distinct(a, b):
        return not same(a, b) or a.is_inside

    check(pair(Entrant, always=[distinct]), strict=False).assert_holds()
    with pytest.raises(ModelError, match="counted depends on whether two equal nodes are one"):
        check(pair(Entrant, always=[counted]))


def test_the_default_equality_of_frozen_nodes_still_finds_a_constant():
    @dataclass(frozen=True, eq=False)
    class Gate:
        is_open: bool = False

        def receive(self, sender, message):
            return opened

    opened = Gate(True)

    def counted(net):
        return sum(node == opened for node in net.nodes.values() if type(node) is Gate) <= 1

    check(pair(Gate, always=[counted])).assert_violated("counted")


@engines
def test_a_property_that_changes_a_node_still_finds_it_in_the_network(engine):
    def is_listed_once(a, net):
        a.log.append("seen")
        return [node is a for node in net.nodes.values()] == [True, False]

    check(
        pair(Replica, always=[is_listed_once]), engine=engine, accept="property-state"
    ).assert_holds()


def test_a_parameter_does_not_collect_nodes():
    def mutex(**processes: Process):
        return sum(p.phase == "critical" for p in processes.values()) <= 1

    assert_doubted(pair(Process, always=[mutex]), "one node at a time in **processes")
    with pytest.raises(ModelError, match="'processes' cannot collect nodes"):
        check(pair(Process, always=[lambda **processes: True]))


def test_a_node_parameter_that_keeps_its_default_is_reported():
    def mutex(p: Process, q: Process = None, net=None, limit=None):
        return q is None or "idle" in (p.phase, q.phase)

    assert check(pair(Process, always=[mutex])).warnings == (
        "mutex was checked only with q=None; remove that default",
        "mutex was checked only with net=None; remove that default",
    )


def test_a_property_that_reads_an_ignored_attribute_is_reported():
    class Forgetful(Replica):
        ignore = ("log",)

    def is_empty(a):
        return not a.log

    warnings = check(pair(Forgetful, always=[is_empty])).warnings
    assert any("is_empty was checked for only some values of 'log'" in text for text in warnings)
