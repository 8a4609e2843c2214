"""What a node is given must reach it, or be reported; ordinary code must not be refused."""

import functools
import hashlib
import random
from dataclasses import dataclass, replace
from typing import Generic, TypeVar

import pytest

from roamcheck import Inject, Network, Node, check
from roamcheck.nodes.guards.seeds import has_seed

T = TypeVar("T")


class Runner(Node):
    """Each message is a function of the node."""

    def __init__(self, given=None):
        self.given = given
        self.result = None

    def receive(self, sender, action):
        action(self)


def run(node, *actions, **keywords):
    return check(Network({"a": node}, moves=[[Inject("a", a) for a in actions]], **keywords))


# ---- connection ----------------------------------------------------------------------------------


def bare(method):
    return lambda self, *args, **kwargs: method(self, *args, **kwargs)


def positional(method):
    return lambda *args: method(*args)


def wrapping(decorator):
    return lambda method: functools.wraps(method)(decorator(method))


class Descriptor:
    def __init__(self, method):
        self.method = method

    def __call__(self, *args, **kwargs):
        return self.method(*args, **kwargs)

    def __get__(self, node, kind):
        return self if node is None else functools.partial(self.__call__, node)


class Client(Node):
    def link_down(self, broker):
        self.open(broker)


def broker_class(decorate):
    class Broker(Node):
        def __init__(self):
            self.last = 0

        @decorate
        def link_up(self, client, connection=0):
            self.last = connection

    return Broker


def reconnect(broker):
    nodes = {"client": Client(), "broker": broker}
    always = [lambda broker: broker.last == 0]
    return check(Network(nodes, transport="tcp", disconnects=1, always=always))


@pytest.mark.parametrize(
    "decorate",
    [
        bare,
        positional,
        wrapping(bare),
        wrapping(positional),
        lambda method: bare(positional(wrapping(bare)(method))),
        Descriptor,
    ],
)
def test_decorated_handler_gets_its_connection(decorate):
    assert not reconnect(broker_class(decorate)()).ok


def test_override_passes_the_connection_on():
    class Logged(broker_class(bare)):
        def link_up(self, *args, **kwargs):
            super().link_up(*args, **kwargs)

    assert not reconnect(Logged()).ok


def test_decorated_frozen_handler_gets_its_connection():
    @dataclass(frozen=True)
    class Broker:
        last: int = 0

        @bare
        def link_up(self, client, connection=0):
            return replace(self, last=connection)

    assert not reconnect(Broker()).ok


def test_wrapper_that_cannot_pass_the_connection_gets_a_warning():
    kind = broker_class(lambda method: lambda self, client: method(self, client))
    (warning,) = reconnect(kind()).warnings
    assert "hides `connection`" in warning


# ---- generators ----------------------------------------------------------------------------------


@pytest.mark.parametrize("draws", [0, 1, 2_000])
def test_seed_shows_in_a_used_generator(draws):
    # As long as the system's seed, but the same in every run.
    long_seed = int.from_bytes(hashlib.shake_128(bytes(draws)).digest(2_496))
    for seed in (draws, "text", long_seed):
        generator = random.Random(seed)
        generator.randbytes(4 * draws)
        assert has_seed(generator) == (seed != long_seed)


@pytest.mark.parametrize("seed", [None, 1])
def test_each_draw_of_a_generator_without_a_seed_is_explored(seed):
    def draw(node):
        node.result = node.given.choice("ab")

    result, seeded = (run(Runner(random.Random(each)), draw) for each in (seed, 1))
    assert not result.warnings
    assert result.stats.states - seeded.stats.states == (seed is None)


# ---- arguments -----------------------------------------------------------------------------------


def write(node):
    node.given["log"].append(1)


def test_argument_that_a_restart_resets_gets_a_warning():
    (warning,) = run(Runner({"log": []}), write, crashes=1).warnings
    assert "`durable`" in warning


def test_argument_may_change_if_it_is_durable_or_nothing_restarts():
    class Durable(Runner):
        durable = ("given",)

    assert not run(Durable({"log": []}), write, crashes=1).warnings
    assert not run(Runner({"log": []}), write).warnings


class Pool(Node):
    def __init__(self, store):
        self.idle = [store]
        self.session = None

    def receive(self, sender, command):
        if command == "write":
            self.session["key"] = 1
        elif command == "take":
            self.session = self.idle.pop()
        elif command == "copy":
            self.session = dict(self.idle.pop())
        elif command == "either":
            self.session = self.idle.pop()
            if self.choose([True, False]):
                self.session = dict(self.session)


@pytest.mark.parametrize(("command", "count"), [("take", 1), ("copy", 0), ("either", 1)])
def test_shared_argument_is_followed_to_another_attribute(command, count):
    store = {}
    moves = [[Inject("a", command), Inject("a", "write")]]
    assert len(check(Network({"a": Pool(store), "b": Pool(store)}, moves=moves)).warnings) == count


# ---- ordinary code -------------------------------------------------------------------------------


def test_generic_node_with_methods_that_resemble_handlers():
    class Box(Runner, Generic[T]):
        def stats(self):
            print(self.result)

        def starts(self):
            return {"count": 1}

    assert not run(Box[str](), lambda node: None).warnings


class Spinner(Node):
    def __init__(self, is_endless):
        self.is_endless = is_endless
        self.fired = ()
        self.set_timer("now", 0)
        self.set_timer("later", 1)

    def timeout(self, name):
        self.fired = (*dict.fromkeys((*self.fired, name)),)
        if name == "now" and self.is_endless:
            self.set_timer("now", 0)


@pytest.mark.parametrize("is_endless", [False, True])
def test_zero_timer_fires_first_and_does_not_stop_time(is_endless):
    def holds(invariant):
        return check(Network({"a": Spinner(is_endless)}, latency=1, always=[invariant])).ok

    assert holds(lambda a: a.fired[:1] != ("later",))
    assert not holds(lambda a: "later" not in a.fired)


def test_hash_objects_are_compared_by_what_they_have_hashed():
    class Chain(Node):
        def __init__(self):
            self.hash = hashlib.sha256()

        def receive(self, sender, data):
            self.hash.update(data)

    moves = [Inject("a", b"x"), Inject("a", b"y")]
    for text in (b"xy", b"yx"):
        digest = hashlib.sha256(text).digest()
        always = [lambda a: a.hash.digest() != digest]  # noqa: B023
        assert not check(Network({"a": Chain()}, moves=moves, always=always)).ok


def test_views_and_algorithms_of_a_graph_are_no_change():
    nx = pytest.importorskip("networkx")

    class Router(Node):
        def __init__(self, graph):
            self.graph = graph

        def actions(self):
            return sorted(self.graph.edges)

        def act(self, edge):
            self.graph.remove_edge(*edge)
            self.is_connected = nx.has_path(self.graph, 0, 2)

    always = [lambda a: getattr(a, "is_connected", True)]
    assert not check(Network({"a": Router(nx.path_graph(3))}, always=always)).ok
