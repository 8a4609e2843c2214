"""Class nodes, mutable messages and application actions in `run`, `validate` and `simulate`."""

import asyncio
import json
import os
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest

from roamcheck import LATER, Crash, Inject, Network, Node, Restart, Timing, load, simulate, validate
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.checker.logs.validation import Conformance
from roamcheck.server.driver import RunTiming
from roamcheck.server.processes import start_tasks
from support.commands import roamcheck

EXAMPLES = Path(__file__).parents[3] / "examples"


def run(network, folder, times=1, verdict=Conformance.RUN):
    system = load(network).on_sockets()
    timing = RunTiming(move_interval=0.001, time_limit=10)
    runs = [*execute_runs(system, system.deployment.node_configs(), {}, timing, times, 0, folder)]
    for record, validation in runs:
        assert validation.verdict is verdict, validation
        assert record.is_quiescent or validation.exception
    return [validation for _, validation in runs]


def log(folder, node):
    return [*map(json.loads, (folder / "0000" / f"{node}.ndjson").read_text().splitlines())][:-1]


class Store(Node):
    durable = ("items",)

    def __init__(self):
        self.items = {}

    def receive(self, sender, message):
        self.items[len(self.items)] = message


class Writer(Node):
    def __init__(self, keys):
        self.keys = keys

    def actions(self):
        return [{"put": key} for key in self.keys]

    def act(self, action):
        self.keys.remove(action["put"])
        self.send("store", action)


@dataclass(frozen=True)
class FrozenWriter:
    done: bool = False

    def actions(self):
        return [] if self.done else ["write"]

    def act(self, action):
        return FrozenWriter(True), [("store", action)]


def not_full(store):
    return len(store.items) < 3


def mixed():
    nodes = {"store": Store(), "a": Writer(["x", "y"]), "b": FrozenWriter()}
    return Network(nodes, always=[not_full])


def test_run_plays_and_logs_the_actions_of_both_kinds_of_node(tmp_path):
    assert all("not_full" in result.violations for result in run(mixed(), tmp_path, 3))
    assert sorted(line["action"]["put"] for line in log(tmp_path, "a")) == ["x", "y"]
    assert [line["do"] for line in log(tmp_path, "b")] == ["act"]
    assert any(path.startswith("items[2]") for path in log(tmp_path, "store")[2]["changes"])


def test_simulation_plays_actions():
    result = simulate(mixed(), runs=5)
    assert result["not_full"].runs == 5
    assert result.traces["not_full"].length == 6


@pytest.mark.parametrize(
    ("keys", "reason"),
    [
        ({"action": {"put": "z"}}, "a cannot perform this action"),
        ({"action": {"put": "x"}, "sends": {}}, "a sends nothing"),
        ({"action": {"put": "x"}, "changes": {}}, "a has keys"),
        ({"action": {"put": "x"}, "state": {"size": "1"}}, "no field size"),
    ],
)
def test_validation_explains_a_wrong_action_line(keys, reason, tmp_path):
    (tmp_path / "a.ndjson").write_text(json.dumps({"do": "act", **keys}) + "\n")
    result = validate(tmp_path, Network({"store": Store(), "a": Writer(["x"])}))
    assert result.verdict is Conformance.NONE
    assert reason in str(result)


@dataclass
class Entry:
    kind: str
    values: list


@dataclass(frozen=True)
class Envelope:
    body: object


class Slotted:
    __slots__ = ("next",)


EMPTY, STOP = Envelope(None), object()


class Courier(Node):
    def start(self):
        shared, ring = [1], Slotted()
        ring.next = ring
        for message in (
            {"took": 1}, {"kind": "x"}, {1: {2, 3}}, {}, (shared, Envelope(shared)), ring,
            Entry("put", [True]), deque([1], 2), bytearray(b"x"), defaultdict(list, a=[1]),
            Counter("aab"), OrderedDict(b=1, a=2), SimpleNamespace(x=1), ValueError("bad"),
            [EMPTY, STOP], EMPTY,
        ):  # fmt: skip
            self.send("store", message)


def test_mutable_messages_arrive_with_their_types_and_aliases(tmp_path):
    assert run(Network({"store": Store(), "a": Courier()}), tmp_path)[0].ok
    assert len(log(tmp_path, "store")) == 16


def test_restart_and_injected_mutable_messages_conform(tmp_path):
    moves = [
        [Inject("store", [1]), Crash("store"), Restart("store"), Inject("store", Entry("a", []))]
    ]
    run(Network({"store": Store()}, moves=moves), tmp_path, 2)
    assert any(path.startswith("items[1]") for path in log(tmp_path, "store")[-1]["changes"])


class Hesitant(Node):
    def __init__(self):
        self.seen, self.is_ready = [], False

    def start(self):
        self.side = self.choose("LR")
        self.send(self.name, "work")
        self.set_timer("ready", 0.001)

    def timeout(self, name):
        self.is_ready = True

    def receive(self, sender, message):
        self.seen.append(self.side)
        if not self.is_ready or self.choose(range(4)):
            self.send(self.name, "discarded")
            return LATER
        return None


def test_later_discards_changes_and_other_choices_are_tried(tmp_path):
    run(Network({"a": Hesitant()}), tmp_path, 4)
    assert [line["do"] for line in log(tmp_path, "a")] == ["timeout", "take"]


class Gambler(Node):
    def receive(self, sender, message):
        assert self.choose([True, False]), "lost"


def test_exception_under_one_choice_affects_only_some_runs(tmp_path):
    network = Network({"a": Gambler()}, moves=[Inject("a", "bet")])
    assert {result.ok for result in run(network, tmp_path, 8)} == {True, False}
    assert 0 < simulate(network, runs=20)["no_exception"].runs < 20


class Nonce(Node):
    stubs = {"os.urandom": lambda node, size: bytes(size)}  # noqa: RUF012

    def start(self):
        self.send("store", os.urandom(16))


def test_run_calls_the_real_function_and_validation_names_the_stub(tmp_path):
    (result,) = run(Network({"store": Store(), "a": Nonce()}), tmp_path, 1, Conformance.NONE)
    assert "os.urandom" in str(result)
    assert result.to_json()["stubs"] == ["os.urandom"]


class Caller(Node):
    def start(self):
        self.open("store")

    def opened(self, other, instead_of):
        self.send(other, ["hello"])


def test_class_node_opens_a_link_when_it_starts(tmp_path):
    run(Network({"store": Store(), "a": Caller()}, links=[]), tmp_path, 2)
    assert [line["do"] for line in log(tmp_path, "store")] == ["joined", "take"]


class Lease(Node):
    def start(self):
        self.renewals = 5
        self.receive(None, None)

    def receive(self, sender, message):
        self.renewals -= 1
        self.set_timer("expiry", 1.5)
        if self.renewals:
            self.send(self.name, "renew")

    def timeout(self, name):
        assert not self.renewals


@pytest.mark.parametrize(("latency", "expired"), [(1, 0), (2, 1)])
def test_setting_a_running_timer_restarts_it_in_a_simulation(latency, expired):
    result = simulate(Network({"a": Lease()}), runs=1, timing=Timing(latency=(latency, latency)))
    assert result["no_exception"].runs == expired


@pytest.mark.parametrize(
    ("example", "flags", "verdict"),
    [
        pytest.param("http2", [], Conformance.RUN, marks=pytest.mark.slow),
        ("websocket_close", ["--stubs"], Conformance.RUN),
        pytest.param("websocket_close", [], Conformance.NONE, marks=pytest.mark.slow),
    ],
)
def test_library_examples_run_over_tcp(example, flags, verdict, tmp_path):
    model = str(EXAMPLES / f"{example}.py")
    small = "extras=0" if example == "http2" else "frames=1"
    roamcheck("run", model, "--tasks", "--seeds", 1, "--set", small, "--logs", tmp_path, *flags)
    assert validate(tmp_path / "0000", model).verdict is verdict


class Echo(Node):
    def start(self):
        self.seen = []

    def receive(self, sender, message):
        self.seen.append(message["n"])
        self.send(sender, {"total": sum(self.seen)})


def test_served_class_node_answers_a_plain_client_and_rejects_unknown_classes():
    config = load(Network({"echo": Echo(), "store": Store()})).deployment.node_configs()["echo"]

    async def converse():
        reader, writer = await asyncio.open_connection(*start_tasks({"echo": config})["echo"])
        writer.write(b'{"hello": "store"}\n{"n": 1}\n{"n": 2}\n')
        replies = [json.loads(await reader.readline()) for _ in range(3)]
        writer.write(b'{"kind": "Unknown"}\n')
        rest = await reader.read()
        writer.close()
        return replies, rest

    replies, rest = asyncio.run(asyncio.wait_for(converse(), 20))
    assert replies == [{"welcome": "echo"}, {"total": 1}, {"total": 3}]
    assert b"total" not in rest
