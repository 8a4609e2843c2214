"""The reduction, forced on with an empty record, preserves what an unreduced search finds."""

from dataclasses import dataclass, replace

import pytest

from roamcheck import ALL, LATER, Crash, Inject, Network, Node
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.engines import is_reducible
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.partial_order import attempt
from roamcheck.checker.engines.memoized.partial_order import reduced_search as search
from roamcheck.checker.verdicts.verdict import path_of
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import RebuildModel
from support.oracle import generator
from support.random_networks import random_network
from support.sparse_networks import sparse_network
from support.tables import sample

SAFETY_ONLY = {
    "latency": None,
    "capacity": ALL,
    "eventually_always": (),
    "leads_to": (),
    "terminates": False,
}


def preserved(model, result):
    if result.failed is not None:
        return "raises"
    at_rest = [p.name for p in model.properties if p.kind is PropertyKind.QUIESCENT]
    lengths = [path.length for name in at_rest if (path := path_of(result.verdicts[name]))]
    verdicts = {name: type(verdict) for name, verdict in result.verdicts.items()}
    return result.complete, verdicts, lengths, result.counts.quiescent, result.unfired


def compare(network, max_states=2_000):
    """Return the reduced and the unreduced result, which must agree; None for a large network."""

    def explore(model):
        assert is_reducible(model)
        unreduced = MemoizedSearch(model, max_states, None, False).explore(None)
        if unreduced.failed and isinstance(unreduced.failed.cause, RebuildModel):
            raise unreduced.failed.cause
        if not unreduced.complete and not unreduced.failed:
            return None
        tables = MemoizedSearch(model, None, None, False)
        reduced = search.search_to_fixed_point(tables, attempt.stubborn_sets(tables), 10**6)
        assert preserved(model, reduced) == preserved(model, unreduced)
        return reduced, unreduced

    return NetworkSystem(network).with_model(explore)


class Script(Node):
    """Logs its events, and reacts as `rules` says for the log so far."""

    def __init__(self, **rules):
        self.rules, self.log = rules, ""

    def start(self):
        self.obey("start")

    def receive(self, sender, message):
        if self.rules.get(self.log + message) == "later":
            return LATER
        self.log += message
        return self.obey(self.log)

    def timeout(self, name):
        self.receive(None, "t")

    def actions(self):
        return ["u"] if self.log + "u" in self.rules else []

    def act(self, action):
        self.receive(None, action)

    def obey(self, key):
        for command in self.rules.get(key, "").split():
            assert command != "raise"
            if command.startswith("@"):
                self.set_timer(command[1:])
            else:
                self.send(*command.split("!"))


@dataclass(frozen=True)
class Spinner:
    period: int
    phase: int = 0

    def timers(self):
        return {"tick": 1}

    def timeout(self, name):
        return replace(self, phase=(self.phase + 1) % self.period)


@dataclass(frozen=True)
class Monitor:
    """Ignores x unless y came first, so that x at first seems not to change it."""

    log: str = ""

    def arrived(self, sender, to, message):
        return Monitor(self.log + message) if self.log or message == "y" else self


@dataclass(frozen=True)
class Gate:
    """Forwards messages to b without changing its state, until it receives q."""

    is_open: bool = True

    def receive(self, sender, message):
        return Gate(False) if message == "q" else (self, [("b", message)] * self.is_open)


def race(**nodes):
    """Return nodes in which b has x waiting from the start, and c has y."""
    return {"a": Script(start="b!x c!y"), "b": Script(), "c": Script(), "d": Script()} | nodes


def overtaken(b):
    return b.log == "zx"


RELAY = {"c": Script(y="d!y"), "d": Script(y="b!z")}
# Each goal is reachable only in an order that an incomplete record allows the search to skip.
RACES = {
    "late send": (race(**RELAY), overtaken, {}),
    "unordered": (race(**RELAY), overtaken, {"order": "any"}),
    "tcp": (race(**RELAY), overtaken, {"transport": "tcp"}),
    "send in the skipped order": (race(**RELAY, b=Script(zx="a!w")), lambda a: a.log == "w", {}),
    "two hidden sends": (
        race(**RELAY, a=Script(start="b!x c!y e!x"), b=Script(zx="e!w"), e=Script()),
        lambda e: e.log == "wx",
        {},
    ),
    "cycle": (race(**RELAY, e=Spinner(3)), overtaken, {}),
    "self-loop": (race(**RELAY, e=Spinner(1)), overtaken, {}),
    "later": (race(c=Script(y="later", wy="b!z"), d=Script(start="c!w")), overtaken, {}),
    "peer timer waits": (race(c=Script(start="@a", yt="b!z")), overtaken, {}),
    "peer timer wins": (
        race(b=Script(x="d!w"), c=Script(y="d!y"), d=Script(y="@b")),
        lambda d: d.log == "ytw",
        {},
    ),
    "peer timer freed": (race(b=Script(start="@c c!w")), lambda b: b.log == "tx", {}),
    "stateless relay": (
        race(a=Script(start="c!x"), c=Gate(), d=Script(start="c!z")),
        overtaken,
        {},
    ),
    "read before write": (
        race(a=Script(start="c!q"), c=Gate(), d=Script(start="c!z")),
        lambda b: b.log == "z",
        {},
    ),
    "early timer": (race(c=Script(start="@a", t="b!z")), overtaken, {"early_timeouts": 1}),
    "monitor": (race(m=Monitor()), lambda m: m.log == "yx", {}),
    "action": (race(c=Script(u="b!z")), overtaken, {}),
    "move": (race(), overtaken, {"moves": [[Inject("d", "w"), Inject("b", "z")]]}),
    "loss": (race(a=Script(start="b!x c!y c!w"), c=Script(w="b!z")), overtaken, {"losses": 1}),
    "duplicate": (race(c=Script(yy="b!z")), overtaken, {"duplicates": 1}),
    "crash": (race(), lambda b, net: "c" in net.down and not b.log, {"may": [Crash("c")]}),
    "transient pair": (race(), lambda b, c: c.log == "y" and not b.log, {}),
    "transient channel": (race(), lambda net: net.in_flight == (("a", "b", "x"),), {}),
    "lazy read": (race(), lambda c, net: c.log == "y" and len(net.in_flight) == 1, {}),
}


@pytest.mark.parametrize("direction", [1, -1])
@pytest.mark.parametrize("name", RACES)
def test_goal_behind_a_race_is_reached(name, direction):
    nodes, goal, options = RACES[name]
    reduced, _ = compare(Network(dict([*nodes.items()][::direction]), sometimes=[goal], **options))
    assert all(map(path_of, reduced.verdicts.values()))


def test_exception_behind_a_race_is_found():
    reduced, _ = compare(Network(race(**RELAY, b=Script(zx="raise"))))
    assert reduced.failed is not None


def test_cycle_does_not_postpone_other_steps_forever():
    nodes = {"spinner": Spinner(2), "b": Script(u="")}
    reduced, _ = compare(Network(nodes, always=[lambda b: not b.log]))
    assert all(map(path_of, reduced.verdicts.values()))


def test_quiescent_state_before_an_optional_step_is_checked():
    nodes = race(d=Script(u=""), e=Script(start="b!z"), f=Spinner(1))
    network = Network(nodes, when_quiescent=[lambda d: d.log == "u"])
    reduced, unreduced = compare(network)
    assert all(map(path_of, reduced.verdicts.values()))
    assert reduced.counts.states < unreduced.counts.states


FAMILIES = {
    "sparse": sparse_network,
    "dialling": lambda seed: random_network(seed, **SAFETY_ONLY),
    "faults": lambda seed: replace(generator.random_network(seed), **SAFETY_ONLY),
    "classes": lambda seed: generator.with_class_nodes(FAMILIES["faults"](seed)),
    "keyed": lambda seed: replace(generator.keyed_network(seed), **SAFETY_ONLY),
}


@pytest.mark.parametrize("budget", ["losses", "duplicates"])
@pytest.mark.parametrize("shared", [{}, {"a": 1}, {"a": 1, "d": 1}])
def test_faults_commute_only_if_they_share_no_key(budget, shared):
    nodes = {"a": Script(start="b!x c!x"), "b": Script(x="d!y"), "c": Script(), "d": Script()}
    limits = {("a", "b"): 1, ("a", "c"): 1, ("b", "d"): 1, **shared}
    reduced, unreduced = compare(Network(nodes, **{budget: limits}))
    assert shared or reduced.counts.states < unreduced.counts.states


@pytest.mark.parametrize("family", sample(FAMILIES, rows=1, seed=6))
def test_random_networks_keep_their_verdicts(family):
    results = [compare(FAMILIES[family](seed), 800) for seed in range(25)]
    states = [[result.counts.states for result in pair] for pair in results if pair]
    assert len(states) >= 5
    assert family != "sparse" or any(reduced < unreduced for reduced, unreduced in states)
