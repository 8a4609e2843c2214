"""The order in which the nodes are listed never decides a verdict."""

from dataclasses import dataclass, replace
from itertools import permutations
from random import Random

import pytest

from roamcheck import LATER, Network, Node, Note, check
from roamcheck.model.compiler import start_orders
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.start_orders import StartOrders
from roamcheck.nodes.values.identity import identity

SAMPLED = "only some of the orders in which the nodes can start"


class Client(Node):
    def start(self):
        self.send("lock", "acquire")


class Reporter(Node):
    def start(self):
        self.note("lock", self.name)


class Lock(Node):
    def __init__(self):
        self.owner = None

    def receive(self, sender, message):
        self.owner = self.owner or sender

    def noted(self, word):
        self.owner = self.owner or word


@dataclass(frozen=True)
class FrozenClient:
    is_answered: bool = False

    def start(self):
        return self, [("lock", "acquire")]

    def receive(self, sender, message):
        return FrozenClient(True)


@dataclass(frozen=True)
class FrozenLock:
    owner: str | None = None

    def receive(self, sender, message):
        return FrozenLock(self.owner or sender), [(sender, "answer")]


@dataclass(frozen=True)
class Watcher:
    owner: str | None = None

    def receive(self, sender, message):
        return None

    def sent(self, sender, to, message):
        return Watcher(self.owner or sender)


def b_loses(lock):
    return lock.owner != "b"


def star(lock, client, names, is_synchronous=True, **options):
    links = [(name, "lock") for name in names]
    nodes = {"lock": lock, **dict.fromkeys(names, client)}
    return Network(nodes, synchronous=links if is_synchronous else [], **options)


@pytest.mark.parametrize("names", ["abc", "bac"])
@pytest.mark.parametrize(
    ("lock", "client", "is_synchronous"),
    [
        (Lock(), Client(), True),
        (Lock(), Reporter(), False),
        (FrozenLock(), FrozenClient(), True),
        (Watcher(), FrozenClient(), False),
    ],
)
def test_any_node_may_start_first(lock, client, is_synchronous, names):
    result = check(star(lock, client, names, is_synchronous, always=[b_loses]))
    assert result["b_loses"].trace is not None


def test_listed_order_gives_the_first_initial_state():
    states = NetworkCompiler(star(FrozenLock(), FrozenClient(), "cab")).initial_states()
    owners = [state[0].node.owner for state in states]
    assert owners[0] == "c"
    assert sorted(owners) == ["a", "b", "c"]


def test_order_that_is_deferred_is_left_out():
    class Picky(Lock):
        def receive(self, sender, message):
            if sender == "a" and not self.owner:
                return LATER
            return super().receive(sender, message)

    result = check(star(Picky(), Client(), "ab", always=[b_loses]))
    assert result["b_loses"].trace is not None
    assert result.stats.states == 1


@dataclass(frozen=True)
class Tally:
    count: int = 0

    def receive(self, sender, message):
        return Tally(self.count + 1), [(sender, "answer")]


def test_starts_that_commute_are_run_in_one_order(monkeypatch):
    orders = set()
    run = StartOrders.run
    monkeypatch.setattr(StartOrders, "run", lambda self, o: orders.add(o) or run(self, o))
    compiler = NetworkCompiler(star(Tally(), FrozenClient(), "abcdef"))
    assert len([*compiler.initial_states()]) == 1
    assert orders == {()}
    assert not compiler.has_sampled_starts


def test_too_many_orders_are_sampled_with_a_warning(monkeypatch):
    monkeypatch.setattr(start_orders, "MAX_THREADS", 2)
    monkeypatch.setattr(start_orders, "MAX_RUNS", 2)
    result = check(star(FrozenLock(), FrozenClient(), "abc", always=[b_loses]))
    assert result["b_loses"].trace is not None
    assert any(SAMPLED in text for text in result.warnings)


@dataclass(frozen=True)
class Chatter:
    """Reacts to its first three events with sends that depend on a seed and on its history."""

    seed: str
    peers: tuple[str, ...]
    history: tuple[str, ...] = ()

    def react(self, event):
        random = Random(f"{self.seed}{self.history}{event}")
        options = [*((peer, "m") for peer in self.peers), Note("log", self.seed)]
        count = random.choice((0, 1, 1, 2)) if len(self.history) < 3 else 0
        return replace(self, history=(*self.history, event)), random.choices(options, k=count)

    def start(self):
        return self.react("start")

    def receive(self, sender, message):
        return self.react(sender)


@dataclass(frozen=True)
class Log:
    words: tuple[str, ...] = ()

    def noted(self, word):
        return Log((*self.words, word)[-2:])


@pytest.mark.parametrize("seed", range(6))
def test_initial_states_are_those_of_all_permutations(seed):
    links = [[("a", "b"), ("c", "d")], [("a", "b"), ("b", "c")], [("a", "b"), ("a", "c")]][seed % 3]
    nodes = {name: Chatter(f"{name}{seed}", tuple("abcd".replace(name, ""))) for name in "abcd"}
    compiler = NetworkCompiler(Network({**nodes, "log": Log()}, synchronous=links))
    (slots,) = compiler.states_before_start()
    expected = {
        identity(compiler.started_state(branch))
        for order in permutations(nodes)
        for branch in compiler.begin_step(slots).start([*order, "log"])
    }
    assert {*map(identity, compiler.initial_states())} == expected


@pytest.mark.parametrize("names", ["ab", "ba"])
def test_either_end_may_notice_a_disconnect_first_in_the_ideal_world(names):
    class End(Node):
        def link_down(self, other):
            self.note("lock", self.name)

    nodes = {**dict.fromkeys(names, End()), "lock": Lock()}
    network = Network(nodes, links=[("a", "b")], world="ideal", disconnects=1, always=[b_loses])
    assert check(network)["b_loses"].trace is not None


def test_symmetry_applies_to_a_disconnect_that_a_monitor_sees():
    class End(Node):
        def link_down(self, other):
            self.note("lock", self.name)

    nodes = {"a": End(), "b": End(), "lock": Lock()}
    network = Network(nodes, links=[("a", "b")], world="ideal", disconnects=1)
    assert check(network).stats.states == 3
    assert check(replace(network, symmetric=[("a", "b")])).stats.states == 2
