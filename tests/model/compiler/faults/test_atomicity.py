"""`atomic_handlers` and `late_accepts`: where they are stated, and what dropping them finds."""

from collections import Counter
from dataclasses import dataclass, replace
from random import Random

import pytest

from roamcheck import Crash, Inject, Network, Node, check, replay
from roamcheck.app import api
from roamcheck.app.pages import export as pages
from roamcheck.nodes.errors import ModelError, UsageError
from support.fault_traces import walk
from support.oracle.comparison import actual, expected
from support.oracle.explorer import TooLarge, explore
from support.oracle.generator import random_network, with_class_nodes
from support.sampling import search
from support.tables import sample

ATOMIC = "a crash falls only between handlers (atomic_handlers=True)"
TOGETHER = "both ends learn of a connection in one step (late_accepts=False)"


class Sender(Node):
    def __init__(self, peers=("a", "b")):
        self.peers = peers

    def receive(self, sender, value):
        self.broadcast(self.peers, value)


class Starter(Sender):
    def start(self):
        self.broadcast(self.peers, 1)


@dataclass(frozen=True)
class FrozenSender:
    def receive(self, sender, value):
        return self, [("a", value), ("b", value)]


class Receiver(Node):
    def __init__(self, relays=False):
        self.value = None
        self.relays = relays

    def receive(self, sender, value):
        if self.value is None and self.relays:
            self.broadcast(["a", "b"], value)
        self.value = value


def agreement(a, b):
    return a.value == b.value


def only_b(a, b):
    return b.value is not None and a.value is None


def broadcast(sender=None, relays=False, **options):
    nodes = {"s": sender or Sender(), "a": Receiver(relays), "b": Receiver(relays)}
    defaults = {"crashes": {"s": 1}, "atomic_handlers": False, "moves": [Inject("s", 1)]}
    return Network(nodes, **{"eventually_always": [agreement]} | defaults | options)


class Client(Node):
    def start(self):
        self.open("server")

    def opened(self, other, instead_of):
        self.send("directory", "connected")


class Directory(Node):
    def receive(self, client, message):
        self.send("server", client)


class Server(Node):
    def __init__(self):
        self.outbox = {}

    def link_up(self, client):
        self.outbox[client] = []

    def receive(self, sender, client):
        self.outbox[client].append("news")


def push(**options):
    nodes = {"client": Client(), "directory": Directory(), "server": Server()}
    links = [("client", "directory"), ("directory", "server")]
    return Network(nodes, links, **{"transport": "tcp"} | options)


@pytest.mark.parametrize(
    ("network", "phrases"),
    [
        (broadcast(atomic_handlers=True), {ATOMIC}),
        (broadcast(atomic_handlers=True, crashes=0, may=[Crash("s")]), {ATOMIC}),
        (broadcast(atomic_handlers=True, crashes=0, transport="tcp"), set()),
        (broadcast(relays=True), set()),
        (push(late_accepts=False), {TOGETHER}),
        (push(transport="link"), set()),
    ],
)
def test_assumptions_are_stated_where_they_apply(network, phrases):
    result = check(network, audit=0)
    assert {ATOMIC, TOGETHER} & {*result.to_json()["fault_model"]} == phrases
    assert {p for p in (ATOMIC, TOGETHER) if p in " ".join(str(result).split())} == phrases
    assert not result.warnings


@pytest.mark.parametrize("sender", [Sender(), FrozenSender()], ids=["class", "frozen"])
def test_best_effort_broadcast_lacks_agreement(sender, tmp_path):
    network = broadcast(sender)
    trace = check(network)["agreement"].trace
    assert "s receives input 1; s crashes in receive, after its send 1" in str(trace)
    trace.save(path := tmp_path / "trace.jsonl")
    assert str(replay(path, network)) == str(trace)


def test_reliable_broadcast_holds():
    assert check(broadcast(relays=True)).ok


def test_a_broadcast_to_a_set_is_cut_in_each_order():
    def verdict(peers):
        network = broadcast(Sender(peers), when_quiescent=[lambda a, b: not only_b(a, b)])
        return check(replace(network, eventually_always=[]), audit=0).ok

    assert verdict(("a", "b"))
    assert not verdict({"a", "b"})


def test_start_is_cut_at_first():
    def is_up(net):
        return not net.down

    trace = check(broadcast(Starter(), moves=[], always=[is_up]), audit=0)["is_up"].trace
    assert trace.length == 0
    assert "s crashes in start" in str(trace)


class Voter(Node):
    durable = ("votes",)

    def __init__(self, style):
        self.style = style
        self.votes = []

    def receive(self, sender, candidate):
        if self.votes:
            return
        if self.style == "saves first":
            self.votes.append(candidate)
        try:
            self.send(candidate, "vote")
        except BaseException:
            self.votes.append(candidate)  # a dead process does not get here
            raise
        if self.style == "sends first":
            self.votes.append(candidate)


@pytest.mark.parametrize(("style", "is_safe"), [("saves first", True), ("sends first", False)])
def test_durable_attributes_are_those_at_the_cut(style, is_safe):
    def one_vote(a, b):
        return not (a.value and b.value)

    def vote_is_lost(s, net):
        return bool(s.votes) and not net.in_flight and net.nodes["a"].value is None

    moves = [Inject("s", "a"), Inject("s", "b")]
    network = broadcast(Voter(style), moves=moves, eventually_always=[], always=[one_vote])
    assert check(network).ok is is_safe
    lost = replace(network, moves=moves[:1], sometimes=[vote_is_lost])
    assert check(lost, audit=0).ok is is_safe  # only between the save and the send


@pytest.mark.parametrize(
    "network", [broadcast(), broadcast(Starter(), moves=[], always=[lambda net: not net.down])]
)
def test_search_cuts_handlers(network):
    assert not search(network, strategy="swarm", examples=100, seed=1).ok


def test_a_late_accept_is_found():
    assert "which has yet to accept" in str(check(push(late_accepts=True))["no_exception"].trace)


@pytest.mark.parametrize(
    "network",
    [broadcast(crashes=0), broadcast(atomic_handlers=True, transport="tcp", late_accepts=True)],
)
def test_an_option_without_effect_gets_a_warning(network):
    assert sum("had no effect" in text for text in check(network, audit=0).warnings) == 1


@pytest.mark.parametrize(
    ("network", "message"),
    [
        (push(transport="link", late_accepts=True), "late_accepts needs"),
        (broadcast(atomic_handlers="no"), "True or False"),
    ],
)
def test_bad_values_are_refused(network, message):
    with pytest.raises(ModelError, match=message):
        check(network)


@pytest.mark.parametrize(
    "command",
    [api.simulate, lambda net: api.probability(net, loss=0.1), lambda n: api.load(n).on_sockets()],
    ids=["simulate", "probability", "run"],
)
def test_commands_that_cannot_cut_a_handler_refuse(command):
    with pytest.raises(UsageError, match="atomic_handlers=False cannot be used"):
        command(broadcast())


def test_symmetry_is_not_applied_to_cut_handlers():
    result = check(broadcast(symmetric=[("a", "b")]), audit=0)
    assert "symmetry reduction was not applied" in str(result)


class Ticker(Node):
    def timers(self):
        return ["tick"]

    def timeout(self, name):
        pass


def test_a_cycle_says_that_fairness_is_weak():
    result = check(Network({"a": Ticker()}, eventually_always=[lambda a: a.name != "a"]), audit=0)
    assert "weak fairness" in str(*result.traces.values())


def pessimistic(seed):
    network = random_network(seed)
    is_late = network.transport == "tcp" and seed % 2 == 0
    crashes = network.crashes or 1
    return replace(network, atomic_handlers=False, crashes=crashes, late_accepts=is_late)


@pytest.mark.parametrize(
    ("first", "options"),
    [
        (0, {}),
        pytest.param(100, {"engine": "reference"}, marks=pytest.mark.slow),
        pytest.param(260, {"max_memory": 1 << 40}, marks=pytest.mark.slow),
    ],
)
def test_frozen_nodes_agree_with_the_oracle(first, options):
    count = 0
    for seed in range(first, first + 20):
        try:
            graph = explore(pessimistic(seed), 250 if first else 150)
        except TooLarge:
            continue
        if graph.states:  # otherwise `start` already exceeds the capacity
            assert actual(pessimistic(seed), **options) == expected(graph), seed
            count += 1
    assert count >= 2


@pytest.mark.parametrize("seed", sample(range(8), rows=2, seed=2))
def test_random_execution_replays_renders_and_accounts_for_its_messages(seed, tmp_path):
    network = with_class_nodes(pessimistic(seed)) if seed % 3 else pessimistic(seed)
    trace = walk(network, 12, lambda n, steps: Random(100 * seed + n).choice(steps))
    trace.save(path := tmp_path / "trace.jsonl")
    assert str(replay(path, network)) == str(trace)
    assert pages.render(trace, "html", path)
    messages = trace.system.presenter.messages(trace)
    for number, state in enumerate(trace.states):
        pending = (m for m in messages if m.sent_at <= number < (m.ended_at or trace.length + 1))
        tracked = Counter((m.sender, m.receiver, m.payload) for m in pending)
        assert network.duplicates or tracked == Counter(state.in_flight)
