"""Parallel TCP connections: crossing dials, pools, and sends and closes by number."""

from dataclasses import dataclass, replace
from random import Random

import pytest

from roamcheck import ALL, Close, Crash, ModelError, Network, Node, Open, Send, check
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.memoized.partial_order import attempt
from roamcheck.checker.engines.reference import explore
from roamcheck.nodes.learned import Learned
from support.oracle.comparison import ONE_SEARCH
from support.oracle.generator import pick
from support.sampling import search
from support.tables import sample

ENGINES = pytest.mark.parametrize(
    "options",
    [
        pytest.param({}, id="memoized"),
        pytest.param({"engine": "reference"}, id="reference"),
        pytest.param({"max_memory": 1 << 40}, id="compiled"),
    ],
)


class Peer(Node):
    """Closes a second connection: the newer, or if `is_fixed` the one that the larger dialled."""

    def __init__(self, other, is_fixed):
        self.other = other
        self.is_fixed = is_fixed
        self.diallers = {}  # by connection

    def start(self):
        self.open(self.other)

    def opened(self, other, instead_of, *, connection):
        self.add(connection, self.name)

    def link_up(self, other, *, connection):
        self.add(connection, other)

    def add(self, connection, dialler):
        self.diallers[connection] = dialler
        if len(self.diallers) > 1:
            surplus = max(self.diallers, key=self.diallers.get) if self.is_fixed else None
            self.close(self.other, connection=surplus)

    def link_down(self, other, *, connection):
        del self.diallers[connection]


def connected(peer: Peer):
    return len(peer.diallers) == 1


def crossing(is_fixed, **options):
    nodes = {"a": Peer("b", is_fixed), "b": Peer("a", is_fixed)}
    return Network(nodes, [], transport="tcp", eventually_always=[connected], **options)


@ENGINES
@pytest.mark.parametrize(("is_fixed", "status"), [(False, "violated"), (True, "holds")])
def test_crossing_dials_lose_both_connections_unless_the_peers_agree(is_fixed, status, options):
    assert check(crossing(is_fixed), **options)["connected"].status == status


@pytest.mark.parametrize(("is_fixed", "status"), [(False, "violated"), (True, "holds")])
def test_dials_cross_in_timed_mode(is_fixed, status):
    assert check(crossing(is_fixed, latency=(1, 2)))["connected"].status == status


def test_reduction_keeps_the_crossing(monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 2)
    monkeypatch.setattr(attempt, "estimate_gain", lambda *_: 100)
    monkeypatch.setattr(attempt, "MAX_SHORTENING_STATES", 0)  # or the unreduced search would finish
    broken, fixed = (
        check(replace(crossing(is_fixed), eventually_always=(), when_quiescent=[connected]))
        for is_fixed in (False, True)
    )
    assert (broken["connected"].status, fixed["connected"].status) == ("violated", "holds")
    assert fixed.stats.reductions


def test_search_on_live_objects_finds_the_crossing():
    network = replace(crossing(False), eventually_always=(), when_quiescent=[connected])
    assert search(network, strategy="random", examples=200)["connected"].status == "violated"


@dataclass(frozen=True)
class Script:
    """Records its events, and reacts to the n-th one with the sends that `plan` lists for n."""

    plan: tuple = ()
    log: tuple = ()

    def note(self, *event):
        return replace(self, log=(*self.log, event)), dict(self.plan).get(len(self.log), ())

    def start(self):
        return self.note("start")

    def opened(self, other, instead_of, *, connection):
        return self.note("opened", other, connection)

    def open_failed(self, other):
        return self.note("failed", other)

    def link_up(self, other, *, connection):
        return self.note("up", connection)

    def link_down(self, other, *, connection):
        return self.note("down", connection)

    def receive(self, sender, message, *, connection):
        return self.note(message, connection)


def scripted(plan, links=(), others="b", **options):
    nodes = {"a": Script(tuple(plan.items())), **{name: Script() for name in others}}
    return Network(nodes, links, transport="tcp", **options)


def final_logs(network, name):
    """Return the events after `start` that a node can have had when nothing is left to do."""
    logs = set()

    def observe(net):
        logs.add(net.nodes[name].log[1:])
        return True

    result = check(replace(network, when_quiescent=[observe]), **ONE_SEARCH)
    assert result["observe"].status == "holds"
    return logs


def dropped_dials(network):
    def run(model, layout):
        explore(model)
        return layout.dropped_dials()

    return NetworkSystem(network).builder().with_layout(run)


@pytest.mark.parametrize(("connections", "opened"), [(1, 1), (2, 2), (ALL, 3)])
def test_connections_limits_the_dials_and_a_dropped_one_is_recorded(connections, opened):
    network = scripted({0: (Open("b"),) * 3}, connections=connections)
    assert final_logs(network, "a") == {tuple(("opened", "b", n) for n in range(opened))}
    assert dropped_dials(network) == ([] if opened == 3 else [("a", "b")])


def test_initial_link_counts_as_dialled():
    network = scripted({0: (Open("b"),) * 2}, [("a", "b")], connections=2)
    assert final_logs(network, "a") == {(("opened", "b", 1),)}


def test_open_while_linked_does_nothing_by_default():
    network = scripted({0: (Open("b"),)}, [("a", "b")])
    assert final_logs(network, "a") == {()}
    assert dropped_dials(network) == [("a", "b")]


def test_dial_to_oneself_is_refused_where_each_dial_is_answered():
    with pytest.raises(ModelError, match="a dials itself"):
        check(scripted({0: (Open("a"),)}, connections=2, terminates=True))


def test_dials_are_answered_in_their_order():
    plan = {0: (Open("b"), Open("c"), Open("b"))}
    network = scripted(plan, others="bc", connections=ALL, moves=[Crash("c")])
    answers = {tuple(e[:2] for e in log if e[0] != "down") for log in final_logs(network, "a")}
    assert answers == {(("opened", "b"), (c, "c"), ("opened", "b")) for c in ("opened", "failed")}


def test_messages_keep_their_order_only_within_a_connection():
    sends = Send("b", "x", 0), Send("b", "y", 0), ("b", "z")
    network = scripted({0: (Open("b"),), 1: sends}, [("a", "b")], connections=2)
    orders = {tuple(e for e in log if e[0] != "up") for log in final_logs(network, "b")}
    x, y, z = ("x", 0), ("y", 0), ("z", 1)
    assert orders == {(x, y, z), (x, z, y), (z, x, y)}


def test_send_and_close_on_an_unknown_connection_do_nothing():
    network = scripted({0: (Send("b", "x", 5), Close("b", 5), ("b", "y"))}, [("a", "b")])
    assert final_logs(network, "b") == {(("y", 0),)}


def test_close_after_a_dial_ends_that_connection_and_the_peer_still_accepts_it():
    network = scripted({0: (Open("b"), Close("b"))}, [("a", "b")], connections=2)
    assert final_logs(network, "b") == {(("up", 1), ("down", 1))}


@pytest.mark.parametrize(
    ("fault", "ended"),
    [({"disconnects": 1}, {0, 1}), ({"moves": [Crash("a")]}, {0, 2})],
    ids=["disconnect", "crash"],
)
def test_disconnect_ends_one_connection_and_a_crash_all(fault, ended):
    logs = final_logs(scripted({0: (Open("b"),)}, [("a", "b")], connections=2, **fault), "b")
    assert {sum(event[0] == "down" for event in log) for log in logs if ("up", 1) in log} == ended


def test_in_flight_includes_every_connection():
    def both_in_flight(net):
        return sorted(net.in_flight) == [("a", "b", "x"), ("a", "b", "y")]

    plan = {0: (Open("b"),), 1: (Send("b", "x", 0), Send("b", "y", 1))}
    network = scripted(plan, [("a", "b")], connections=2, sometimes=[both_in_flight])
    assert check(network)["both_in_flight"].status == "comes-about"


def test_lanes_add_no_states_to_a_model_without_parallel_connections():
    plan = {0: (("b", "x"), Close("b"), Open("b")), 2: (("b", "y"),), 3: (Open("b"),)}
    system = NetworkSystem(scripted(plan, [("a", "b")], disconnects=1))

    def measure(model, layout):
        return layout.lanes, explore(model).counts.states

    lanes, states = system.builder().with_layout(measure)
    assert lanes == 1
    assert system.with_learned(Learned(parallel_connections=3)).builder().with_layout(measure) == (
        3,
        states,
    )


@dataclass(frozen=True)
class Rotator:
    """Greets on each connection that it accepts or has, and replaces the older by a new one."""

    dials: bool
    has_read: bool = False

    def start(self):
        return self, [Open("b")] if self.dials else [("a", "hello")]

    def link_up(self, other, *, connection):
        return self, [Send(other, "hello", connection)]

    def opened(self, other, instead_of, *, connection):
        return self, [Close(other, 1 - connection), Open(other)]

    def receive(self, sender, message):
        return replace(self, has_read=True)


def test_connections_that_are_always_closed_unread_are_fair():
    def greeted(net):
        return bool(net.in_flight)

    def read(net):
        return net.nodes["a"].has_read or not net.in_flight

    nodes = {"a": Rotator(dials=True), "b": Rotator(dials=False)}
    network = Network(nodes, transport="tcp", connections=2, capacity=1, leads_to=[(greeted, read)])
    assert check(network)["greeted leads to read"].status == "violated"


class Member(Node):
    def __init__(self, others):
        self.others = set(others)
        self.connections = set()

    def start(self):
        if self.name == "hub":
            self.open(self.choose(sorted(self.others)))
        else:
            self.open("hub")

    def opened(self, other, instead_of, *, connection):
        self.send(other, "hello", connection=connection)

    def receive(self, sender, message, *, connection):
        self.connections.add((sender, connection))


def test_symmetry_renames_parallel_connections():
    def one_each(hub):
        return len(hub.connections) == 2

    def greeted(hub):
        return {sender for sender, _ in hub.connections} == hub.others

    nodes = {"hub": Member("xy"), "x": Member(()), "y": Member(())}
    network = Network(nodes, [], transport="tcp", when_quiescent=[one_each, greeted])
    plain = check(network)
    reduced = check(replace(network, symmetric=[["x", "y"]]))
    assert [reduced[name].status for name in reduced] == ["holds", "holds"]
    assert reduced.stats.states < 0.6 * plain.stats.states


# ---- against connections that are written out as messages ----------------------------------------


@dataclass(frozen=True)
class Application:
    """Dials at the start, and then sends and closes at random, by connection number."""

    seed: int
    me: str
    peer: str
    dials: int
    fuel: int = 2
    known: frozenset = frozenset()
    log: tuple = ()

    def react(self, event, connection):
        known = self.known - {connection} if event == "down" else self.known | {connection}
        log = (*self.log, (event, connection))
        options = [[]]
        for number in sorted(known) if self.fuel else ():
            options += [[Send(self.peer, "x", number)], [Close(self.peer, number)]]
        sends = pick(options, self.seed, self.me, log)
        return replace(self, known=known, log=log, fuel=self.fuel - len(sends)), sends

    def start(self):
        return self, [Open(self.peer)] * self.dials

    def opened(self, other, instead_of, *, connection):
        return self.react("opened", connection)

    def link_up(self, other, *, connection):
        return self.react("up", connection)

    def link_down(self, other, *, connection):
        return self.react("down", connection)

    def receive(self, sender, message, *, connection):
        return self.react(message, connection)


def explicit_final_logs(applications):
    """Return the final logs, if a connection is two FIFO queues that begin with a greeting.

    A node serves its requests in order. A state holds, by node, its application, its requests and
    its numbers for connections; and by (receiver, connection), a queue.
    """

    def handle(state, name, event, connection):
        application, requests, numbers = state[name]
        numbers = dict(numbers)
        if event in ("opened", "up"):
            numbers[connection] = min({0, 1, 2} - {*numbers.values()})
        number = numbers[connection]
        if event == "down":
            del numbers[connection]
            requests = tuple(each for each in requests if each != ("close", connection))
            state[name, connection] = None  # it reads no more
        application, sends = application.react(event, number)
        for send in sends:
            target = {n: each for each, n in numbers.items()}[send.connection]
            if isinstance(send, Send):
                put(state, application.peer, target, send.message)
            elif ("close", target) not in requests:
                requests += (("close", target),)
        state[name] = application, requests, frozenset(numbers.items())

    def put(state, name, connection, event):
        if (queue := state.get((name, connection), ())) is not None:
            state[name, connection] = (*queue, event)

    def successors(state):
        for name in applications:
            application, requests, numbers = state[name]
            unanswered = any(
                key[0] == name and queue and queue[0] == "opened"
                for key, queue in state.items()
                if key not in applications
            )
            if requests and not unanswered:
                after = {**state, name: (application, requests[1:], numbers)}
                kind, connection = requests[0]
                put(after, application.peer, connection, "up" if kind == "dial" else "down")
                if kind == "dial":
                    put(after, name, connection, "opened")
                else:
                    handle(after, name, "down", connection)
                yield after
        for key, queue in state.items():
            if key not in applications and queue:
                after = {**state, key: queue[1:]}
                handle(after, key[0], queue[0], key[1])
                yield after

    initial = {
        name: (each, tuple(("dial", (name, n)) for n in range(each.dials)), frozenset())
        for name, each in applications.items()
    }
    pending = [initial]
    seen = set()
    finals = set()
    while pending:
        state = pending.pop()
        if (key := frozenset(state.items())) not in seen:
            seen.add(key)
            following = [*successors(state)]
            pending += following
            if not following:
                finals.add((state["a"][0].log, state["b"][0].log))
    return finals


@pytest.mark.parametrize("seed", sample(range(12), rows=5))
def test_final_states_equal_those_of_explicit_connections(seed):
    random = Random(seed)
    dials = random.choice([(1, 1), (1, 1), (2, 0)])
    applications = {
        name: Application(seed, name, peer, count, fuel=random.choice((1, 2)))
        for name, peer, count in zip("ab", "ba", dials, strict=True)
    }
    finals = set()

    def observe(a, b):
        finals.add((a.log, b.log))
        return True

    check(
        Network(applications, [], transport="tcp", connections=max(dials), when_quiescent=[observe])
    )
    assert finals == explicit_final_logs(applications)
