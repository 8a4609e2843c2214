"""The guards watch a model's first calls more closely than the rest, and small models end there.

These models go on. The reference explorer shares its handler calls with the default engine, so
both are compared with a table, and the audit runs the handlers in a way of its own.
"""

from dataclasses import dataclass, replace
from itertools import cycle

import pytest

from roamcheck import ModelError, Network, Node, check
from roamcheck.nodes.guards.purity import REPEATED_CALLS
from roamcheck.nodes.guards.trial import FIRST_RECORDS
from support.tables import sample

BASE = 16  # a client picks two digits, which keeps the model shallow enough for the audit
CALLS_PER_NUMBER = 4  # at least: the second digit, the request, the timeout and the reply
LAST = (BASE - 1, BASE - 1)
AUDITED_STEPS = 200
LATE = 2_001  # the step at which a counter goes wrong
SEEN = []


@dataclass(frozen=True)
class FrozenClient:
    digits: tuple = ()
    is_waiting: bool = False
    answer: int | None = None

    def actions(self):
        return range(BASE) if len(self.digits) < 2 else ()

    def act(self, digit):
        digits = (*self.digits, digit)
        if len(digits) < 2:
            return FrozenClient(digits)
        return FrozenClient(digits, is_waiting=True), [("server", digits)]

    def timers(self):
        return {"give up": 3} if self.is_waiting else {}

    def timeout(self, _):
        return replace(self, is_waiting=False)

    def receive(self, _, answer):
        return replace(self, is_waiting=False, answer=answer)


@dataclass(frozen=True)
class FrozenServer:
    log: tuple = ()

    def receive(self, sender, digits):
        return FrozenServer((*self.log, digits)), [(sender, sum(digits))]


@dataclass(frozen=True)
class FrozenMonitor:
    messages: tuple = ()

    def arrived(self, sender, receiver, message):
        return FrozenMonitor((*self.messages, message))


class Client(Node):
    def __init__(self):
        self.digits, self.answer = [], None

    def actions(self):
        return range(BASE) if len(self.digits) < 2 else ()

    def act(self, digit):
        self.digits.append(digit)
        if len(self.digits) == 2:
            self.send("server", self.digits)
            self.set_timer("give up", 3)

    def timeout(self, _):
        pass

    def receive(self, _, answer):
        self.answer = answer
        self.cancel_timer("give up")


class Server(Node):
    def __init__(self):
        self.log = []

    def receive(self, sender, digits):
        self.log.append(digits)
        self.send(sender, sum(digits))


class Monitor(Node):
    def __init__(self):
        self.messages = []

    def arrived(self, sender, receiver, message):
        self.messages.append(message)


def answer_is_right(client):
    return client.answer in (None, sum(client.digits))


def last_is_unanswered(client):
    return tuple(client.digits) != LAST or client.answer is None


def is_logged(client, server):
    return client.answer is None or client.digits in server.log


KINDS = {"frozen": (FrozenClient, FrozenServer, FrozenMonitor), "class": (Client, Server, Monitor)}
SETTINGS = {
    "plain": {},
    "losses": {"losses": 1},
    "crashes": {"crashes": {"server": 1}},
    "tcp": {"transport": "tcp", "disconnects": 1},
    "latency": {"latency": (1, 2)},
    "monitor": {},
}
EXPECTED = {  # for both kinds: states, transitions, depth, quiescent states, the traces' lengths
    "plain": (1297, 1808, 4, 273, {"last_is_unanswered": 4}),
    "losses": (2321, 3344, 5, 785, {"last_is_unanswered": 4}),
    "crashes": (5683, 9810, 6, 1587, {"last_is_unanswered": 4, "is_logged": 6}),
    "tcp": (8533, 16549, 7, 1058, {"last_is_unanswered": 4}),
    "latency": (2833, 4385, 7, 273, {"last_is_unanswered": 6}),
    "monitor": (1297, 1808, 4, 273, {"last_is_unanswered": 4}),
}


def adder(kind, setting):
    client, server, monitor = KINDS[kind]
    nodes = {"client": client(), "server": server()}
    if setting == "monitor":
        nodes["monitor"] = monitor()
    properties = [answer_is_right, last_is_unanswered, is_logged]
    return Network(nodes, [("client", "server")], always=properties, **SETTINGS[setting])


def summary(result):
    stats = result.stats
    lengths = {name: trace.length for name, trace in result.traces.items()}
    return stats.states, stats.transitions, stats.depth, stats.quiescent, lengths


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("setting", sample(SETTINGS, rows=1))
def test_the_default_engine_and_the_audit_agree_with_the_table(kind, setting):
    assert max(FIRST_RECORDS, REPEATED_CALLS) < BASE**2 * CALLS_PER_NUMBER
    result = check(adder(kind, setting), reduce=False, audit=AUDITED_STEPS)
    assert summary(result) == EXPECTED[setting]
    assert (result["answer_is_right"].status, result.warnings) == ("holds", ())
    assert (result.audit.steps, result.audit.disagreement) == (AUDITED_STEPS, None)


@pytest.mark.parametrize(("setting", "kind"), sample([*zip(SETTINGS, cycle(KINDS))], rows=1))
def test_the_reference_explorer_agrees_with_the_table(kind, setting):
    assert summary(check(adder(kind, setting), engine="reference", audit=0)) == EXPECTED[setting]


class Counter(Node):
    def __init__(self, fault):
        self.fault, self.count, self.rows = fault, 0, [[], []]

    def actions(self):
        if self.fault == "query" and self.count == LATE:
            self.rows.append([])
        return ["add"] if self.count < LATE + 5 else []

    def act(self, _):
        self.count += 1
        if self.count == LATE and self.fault == "global":
            SEEN.append(1)
        if self.count == LATE and self.fault == "raise":
            raise KeyError(1)
        if self.count == LATE - 2 and self.fault == "alias":
            self.rows[1] = self.rows[0]
        if self.count == LATE:
            self.rows[0].append(1)


@dataclass(frozen=True)
class FrozenCounter:
    fault: str
    count: int = 0
    rows: tuple = ((), ())

    def actions(self):
        return ["add"] if self.count < LATE + 5 else []

    def act(self, _):
        after = replace(self, count=self.count + 1)
        if after.count != LATE:
            return after
        if self.fault == "global":
            SEEN.append(1)
        if self.fault == "raise":
            raise KeyError(1)
        return replace(after, rows=((), [] if self.fault == "mutable" else (1,)))


def second_row_is_empty(counter):
    return not counter.rows[1]


def check_counter(kind, fault):
    return check(Network({"counter": kind(fault)}, always=[second_row_is_empty]), first=True)


@pytest.mark.parametrize(
    ("kind", "fault", "reason"),
    sample(
        [
            (Counter, "global", r"changes state outside the node: .*SEEN \[\] → \[1\]"),
            (Counter, "query", r"actions\(\) changes the node: counter.rows"),
            (FrozenCounter, "global", r"changes state outside the node: .*SEEN \[\] → \[1\]"),
            (FrozenCounter, "mutable", r"field rows: \[\] is a list, which is mutable"),
        ],
        rows=1,
        seed=2,
    ),
)
def test_a_late_mistake_is_refused(kind, fault, reason):
    SEEN.clear()
    with pytest.raises(ModelError, match=reason):
        check_counter(kind, fault)


@pytest.mark.parametrize(
    ("kind", "fault", "violated"),
    sample(
        [
            (Counter, "raise", "no_exception"),
            (Counter, "alias", "second_row_is_empty"),
            (FrozenCounter, "raise", "no_exception"),
            (FrozenCounter, "value", "second_row_is_empty"),
        ],
        rows=1,
    ),
)
def test_a_late_violation_is_found(kind, fault, violated):
    result = check_counter(kind, fault)
    assert {name: trace.length for name, trace in result.traces.items()} == {violated: LATE}
