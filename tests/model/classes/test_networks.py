"""Class nodes with frozen nodes, monitors, actions and links, on every local engine."""

from dataclasses import dataclass
from itertools import product

import pytest

from roamcheck import Crash, Inject, LinkDown, ModelError, Network, Node, Restart, check
from support.tables import sample


@dataclass(frozen=True)
class FrozenRelay:
    peer: str
    seen: tuple = ()

    def receive(self, sender, message):
        after = FrozenRelay(self.peer, (*self.seen, message))
        return after, [] if sender else [(self.peer, message)]


class Relay(Node):
    def __init__(self, peer):
        self.peer, self.seen = peer, []

    def receive(self, sender, message):
        self.seen.append(message)
        if not sender:
            self.send(self.peer, message)


class Client(Node):
    def __init__(self):
        self.state = "open"

    def actions(self):
        return [{"close": code} for code in (1, 2) if self.state == "open"]

    def act(self, action):
        self.state = "closing"
        self.send("server", action)

    def receive(self, sender, message):
        self.state = f"closed {message}"


class Server(Node):
    def receive(self, sender, message):
        self.send(sender, message.pop("close"))


@dataclass(frozen=True)
class FrozenServer:
    def receive(self, sender, message):
        return self, [(sender, message["close"])]


class Worker(Node):
    def receive(self, sender, message):
        self.note("monitor", [self.name])


class Monitor(Node):
    def __init__(self):
        self.finished = {}

    def noted(self, names):
        self.finished[names.pop()] = True


@dataclass(frozen=True)
class FrozenMonitor:
    finished: tuple = ()

    def noted(self, names):
        return FrozenMonitor((*self.finished, *names)), []


def summary(result):
    assert not result.disagreements
    return {name: (p.status, p.trace and p.trace.length) for name, p in result.properties.items()}


@pytest.mark.parametrize(
    "faults",
    sample(
        [
            {},
            {"order": "any"},
            {"losses": 1},
            {"duplicates": 1},
            {"synchronous": [("a", "b")]},
            {"may": [Crash("b"), Restart("b")], "at_most": 2},
        ],
        rows=4,
    ),
    ids=str,
)
def test_mixed_networks_match_the_frozen_one(faults, engine):
    def in_order(b):
        return [*b.seen] == sorted(set(b.seen))

    def complete(a, b):
        return {*a.seen} == {*b.seen}

    def outcome(first, second):
        nodes, moves = {"a": first("b"), "b": second("a")}, [[Inject("a", 1), Inject("a", 2)]]
        network = Network(
            nodes,
            None,
            moves,
            always=[in_order],
            eventually_always=[complete],
            terminates=True,
            **faults,
        )
        result = check(network, engine=engine, reduce=False)
        return summary(result), result.stats.states, result.stats.transitions

    expected, *others = (outcome(*kinds) for kinds in product([FrozenRelay, Relay], repeat=2))
    assert others == [expected] * 3


@pytest.mark.parametrize("server", [Server, FrozenServer])
def test_actions_are_optional_but_their_consequences_are_fair(server, engine):
    def closing(client):
        return client.state == "closing"

    def closed(client):
        return client.state.startswith("closed")

    def second_code(client):
        return client.state == "closed 2"

    def verdicts(**properties):
        network = Network({"client": Client(), "server": server()}, **properties)
        return [*summary(check(network, engine=engine)).values()]

    assert (
        verdicts(when_quiescent=[closed])
        == verdicts(eventually_always=[closed])
        == [("violated", 0)]
    )
    assert verdicts(sometimes=[second_code]) == [("comes-about", 3)]
    assert verdicts(leads_to=[(closing, closed)]) == [("holds", None)]
    assert verdicts(leads_to=[(closing, closed)], losses=1) == [("violated", 2)]


@pytest.mark.parametrize("monitor", [Monitor, FrozenMonitor])
@pytest.mark.parametrize("order", ["ab", "ba"])
def test_monitor_sees_notes_in_every_order(monitor, order, engine):
    def other_order(monitor):
        return "".join(monitor.finished) != order

    nodes = {"a": Worker(), "b": Worker(), "monitor": monitor()}
    network = Network(nodes, [], [Inject("a", 0), Inject("b", 0)], always=[other_order])
    assert summary(check(network, engine=engine)) == {"other_order": ("violated", 2)}


def test_assertion_in_a_monitor_is_a_violation(engine):
    class Strict(Monitor):
        def noted(self, names):
            assert (names, [*self.finished]) != (["c"], ["b", "a"])
            super().noted(names)

    nodes = {name: Worker() for name in "abc"} | {"monitor": Strict()}
    result = check(Network(nodes, [], [Inject(name, 0) for name in "abc"]), engine=engine)
    assert isinstance(result.failure.error, AssertionError)


@pytest.mark.parametrize("event", ["link_down", "noted", "sent", "start", "__init__"])
@pytest.mark.parametrize("member", [1, 2])
def test_set_order_is_explored_or_reported_in_every_handler(event, member):
    class Picker(Node):
        def __init__(self, members):
            self.members, self.picked = members, members.pop() if event == "__init__" else None

        def receive(self, sender, message):
            self.send("b", 0)

    def pick(self, *_):
        self.picked = self.picked or self.members.pop()

    def never_picked(monitor):
        return monitor.picked != member

    Picker.noted = lambda self, word: None
    if event != "__init__":
        setattr(Picker, event, pick)
    nodes, moves = (
        {"monitor": Picker({1, 2}), "b": Worker()},
        [Inject("monitor", 0), LinkDown("b", "monitor")],
    )
    try:
        result = check(Network(nodes, None, moves, always=[never_picked]))
        outcome = "violated" if result[never_picked].failed else str(result.warnings)
    except ModelError as error:
        outcome = str(error)
    assert outcome == "violated" or "order of a set" in outcome or "its orders" in outcome


def test_an_exception_shows_the_choice_that_led_to_it():
    class Divider(Node):
        def receive(self, sender, message):
            self.share = 1 / self.choose([1, 0])

    result = check(Network({"a": Divider()}, moves=[Inject("a", 1)]))
    assert "chooses 0" in str(result["no_exception"].trace)


def test_a_generator_cannot_be_sent():
    class Lazy(Node):
        def receive(self, sender, message):
            self.send("a", (n for n in range(2)))

    with pytest.raises(ModelError, match="generator"):
        check(Network({"a": Lazy()}, moves=[Inject("a", 1)]))
