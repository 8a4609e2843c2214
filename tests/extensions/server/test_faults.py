"""`run` and `serve` with fault budgets, partitions, TCP connections and time.

No assertion needs the machine to be fast: time is only ever checked from below.
"""

import asyncio
import json
import socket
from collections import Counter
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random

import pytest

from roamcheck import (
    ALL,
    IN_RANGE,
    LATER,
    Close,
    Crash,
    Heal,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Node,
    Partition,
    ResetTimer,
    load,
)
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.app.harness import Harness
from roamcheck.checker.logs.validation import Conformance
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.server.driver import RunTiming
from roamcheck.server.event_loop import Timers
from roamcheck.server.processes import LOOPBACK, make_node, serve, start_tasks
from roamcheck.server.standalone import manage_links
from support.commands import roamcheck
from support.networks import Reader, Sender
from support.oracle.generator import random_network, with_class_nodes
from support.tables import sample

TAKEOVER = Path(__file__).parents[3] / "examples" / "classes" / "mqtt_takeover.py"


def run(network, folder, times=1, **pace):
    """Return the records of runs that have ended and match the model."""
    system = load(network).on_sockets()
    runs = [
        *execute_runs(
            system, system.deployment.node_configs(), {}, RunTiming(**pace), times, 0, folder
        )
    ]
    for record, result in runs:
        assert record.is_quiescent
        assert result.verdict is Conformance.RUN, (record, result)
    return [record for record, _ in runs]


def logged(record, node, key="message"):
    return [line[key] for line in map(json.loads, record.logs[node].splitlines()) if key in line]


class Beacon(Node):
    def start(self):
        if self.name == "a":
            self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        if message == "hello":
            self.send(IN_RANGE, "relayed")


@pytest.mark.parametrize("transport", ["link", "tcp"])
def test_a_send_to_those_in_range_follows_the_links(transport, tmp_path):
    nodes = {name: Beacon() for name in "abc"}
    (record,) = run(Network(nodes, [("a", "b"), ("b", "c")], transport=transport), tmp_path)
    assert [logged(record, name) for name in "abc"] == [["relayed"], ["hello"], ["relayed"]]


class Relay(Node):
    def receive(self, sender, message):
        if sender is None:
            self.send("b" if self.name == "a" else "a", message)


class Redialler(Node):
    def link_down(self, other):
        self.open(other)

    def open_failed(self, other):
        self.open(other)

    def opened(self, other, instead_of):
        self.send(other, "hello")


class Announcer(Node):
    def link_up(self, other, *, connection):
        self.send(other, f"up {connection}")

    def link_down(self, other, *, connection):
        self.send(other, f"down {connection}")

    def receive(self, sender, message, *, connection):
        self.send(sender or self.name, f"{message} {connection}")


@pytest.mark.parametrize("fixed", [False, True])
def test_takeover_bug_shows_on_sockets_and_its_log_validates(fixed, tmp_path):
    options = "--set", f"fixed={fixed}", "--tasks", "--seeds", 25, "--logs", tmp_path
    assert roamcheck("run", TAKEOVER, *options).returncode == (not fixed)
    overlap = next(
        path.parent
        for path in sorted(tmp_path.glob("*/broker.ndjson"))
        if path.read_text().index('"joined"') < path.read_text().index('"left"')
    )
    result = roamcheck("validate", overlap, "--of", TAKEOVER)
    assert "a run of the model" in result.stdout
    assert "not a run" not in result.stdout
    assert ("online is violated" in result.stdout) != fixed


@pytest.mark.parametrize("transport", ["link", "tcp"])
def test_budgets_are_spent_and_followed_by_their_recoveries(transport, tmp_path):
    budgets = {"crashes": {"b": 2}, "partitions": 1, "disconnects": 1}
    network = Network({"a": Redialler(), "b": Reader()}, transport=transport, **budgets)
    for record in run(network, tmp_path, 2):
        counts = Counter(move.partition("(")[0] for move in record.moves)
        del counts["connection timeout"]
        assert counts == {"crash": 2, "restart": 2, "partition": 1, "heal": 1, "disconnect": 1}
        assert "crash(a)" not in record.moves


@pytest.mark.parametrize("seed", sample(range(20), rows=11))
def test_logs_of_random_networks_with_faults_match_the_model(seed, tmp_path):
    network = random_network(seed)
    nodes = {  # without the features that keep a run going
        name: replace(
            node, features=(*sorted({*node.features} - {"timers", "endless", "actions"}),)
        )
        for name, node in network.nodes.items()
    }
    no_properties = dict.fromkeys(("always", "when_quiescent", "eventually_always", "leads_to"), ())
    network = replace(network, nodes=nodes, synchronous=(), latency=None, **no_properties)
    run(with_class_nodes(network) if seed % 2 else network, tmp_path)


def test_monitor_is_exempt_from_faults_and_cannot_be_named_in_them(tmp_path):
    class Monitor(Node):
        def sent(self, sender, to, message):
            pass

    nodes = {"a": Redialler(), "b": Reader(), "m": Monitor()}
    network = Network(nodes, transport="tcp", crashes=2, disconnects=1)
    (record,) = run(network, tmp_path)
    assert not any("m)" in move for move in record.moves)
    with pytest.raises(ModelError, match="monitor"):
        run(replace(network, crashes={"m": 1}), tmp_path)


def test_run_with_an_unlimited_budget_ends(tmp_path):
    (record,) = run(Network({"a": Reader()}, crashes=ALL), tmp_path)
    assert record.moves == ["crash(a)", "restart(a)"] * 10


def test_one_way_partition_drops_one_direction(tmp_path):
    moves = [[Partition("a", "b", one_way=True), Inject("a", 1), Inject("b", 2)]]
    (record,) = run(Network({"a": Relay(), "b": Relay()}, moves=moves), tmp_path)
    assert (logged(record, "a"), logged(record, "b")) == ([1, 2], [2])


def test_tcp_holds_messages_in_a_partition_unless_the_connection_times_out(tmp_path):
    moves = [[Partition("a", "b"), Inject("a", 1), Heal()]]
    network = Network({"a": Relay(), "b": Reader()}, moves=moves, transport="tcp")
    outcomes = {
        ("connection timeout(a, b)" in record.moves, *logged(record, "b"))
        for record in run(network, tmp_path, 30)
    }
    assert outcomes - {(True, 1)} == {(False, 1), (True,)}


def test_close_delivers_everything_although_the_closer_has_unread_input(tmp_path):
    parts = ["x" * 300_000, "tail"]

    @dataclass(frozen=True)
    class Closer:
        def start(self):
            return self, [*(("b", part) for part in parts), Close("b")]

        def receive(self, sender, message):
            return LATER

    @dataclass(frozen=True)
    class Replier:
        def receive(self, sender, message):
            return self, [(sender, "thanks")]

    (record,) = run(Network({"a": Closer(), "b": Replier()}, transport="tcp"), tmp_path, delay=0.02)
    assert logged(record, "b") == parts
    assert logged(record, "b", "do") == ["take", "take", "left", "end"]


@pytest.mark.parametrize("moves", [[Crash("a")], [LinkDown("a", "reader"), LinkUp("a", "reader")]])
def test_broken_connection_delivers_a_prefix(moves, tmp_path):
    network = Network({"a": Sender((1, 2)), "reader": Reader()}, moves=[moves], transport="tcp")
    records = run(network, tmp_path, 20, delay=0.1)
    received = {tuple(logged(record, "reader")) for record in records}
    assert received <= {(), (1,), (1, 2)}
    assert received != {(1, 2)}


def test_minimum_latency_is_enforced(tmp_path):
    network = Network({"a": Sender((1,)), "reader": Reader()}, latency=(0.1, 1))
    (record,) = run(network, tmp_path)
    assert record.seconds >= 0.1


@pytest.mark.parametrize("latency", [None, 0.05])
def test_reset_timer_restarts_a_running_timer(latency, tmp_path):
    @dataclass(frozen=True)
    class Watchdog:
        pending: tuple = (("feed", 0.05), ("bark", (0.2, 0.21)))

        def timers(self):
            return dict(self.pending)

        def timeout(self, name):
            return Watchdog(self.pending[1:]), [ResetTimer("bark")]

    (record,) = run(Network({"a": Watchdog()}, latency=latency), tmp_path)
    assert logged(record, "a", "to") == ["feed", "bark"]
    assert record.seconds >= 0.25


def test_timed_mode_logs_idle_timeouts_and_keeps_a_deferred_timer_due(tmp_path):
    @dataclass(frozen=True)
    class Sleeper:
        phase: int = 0

        def timers(self):
            return [{"waits": 0.04, "idle": 0.1, "wake": 0.25}, {"waits": 0.04}, {}][self.phase]

        def timeout(self, name):
            if name == "waits":
                return Sleeper(2) if self.phase else LATER
            return Sleeper(1) if name == "wake" else self

    (record,) = run(Network({"a": Sleeper()}, latency=0.01), tmp_path)
    assert logged(record, "a", "to") == ["idle", "idle", "wake", "waits"]


def test_timer_durations_are_drawn_from_their_range():
    async def deadlines():
        timers = Timers(list, Random(0), repeats_idle=False)
        timers.update(dict.fromkeys("abcdefgh", (10, 20)), since=100)
        return sorted(handle.when() for handle in timers.running.values())

    first, *_, last = asyncio.run(deadlines())
    assert 110 <= first < 115 < last <= 120


def test_reversed_timer_range_is_refused(tmp_path):
    class Reversed(Node):
        def start(self):
            self.set_timer("t", (2, 1))

        def timeout(self, name):
            pass

    with pytest.raises(ModelError, match=r"timer 't' .* got \(2, 1\)"):
        run(Network({"a": Reversed()}), tmp_path)


def test_served_node_numbers_the_overlapping_connections_of_a_plain_client():
    network = Network({"a": Announcer(), "b": Reader()}, [], transport="tcp")
    config = load(network).deployment.node_configs()["a"]

    async def converse():
        address, sockets = start_tasks({"a": config})["a"], []
        for number in range(2):
            reader, writer = await asyncio.open_connection(*address)
            writer.write(b'{"hello": "b"}\n')
            await reader.readline()
            assert json.loads(await reader.readline()) == f"up {number}"
            sockets.append(writer)
        sockets[0].write(b'"stale"\n')
        sockets[0].close()
        replies = [json.loads(await reader.readline()) for _ in range(2)]
        writer.close()
        return replies

    assert asyncio.run(asyncio.wait_for(converse(), 60)) == ["stale 0", "down 0"]


@pytest.mark.parametrize("transport", ["link", "tcp"])
def test_served_node_dials_and_closes_without_a_driver(transport):
    class Caller(Node):
        def start(self):
            self.open("b")

        def open_failed(self, other):
            self.open(other)

        def opened(self, other, instead_of):
            self.send(other, "bye")
            self.close(other)

    configs = load(
        Network({"a": Caller(), "b": Reader()}, [], transport=transport)
    ).deployment.node_configs()
    a, b = (make_node(name, configs[name]) for name in "ab")

    async def until_logged(node, event):
        while event not in b"".join(node.log):
            await asyncio.sleep(0.005)

    async def converse(listener):
        a.on_go()
        tasks = [asyncio.create_task(manage_links(a, {"a": LOOPBACK, "b": listener.getsockname()}))]
        await until_logged(a, b"open_failed")
        tasks.append(asyncio.create_task(serve(b, listener)))
        await until_logged(b, b"left")

    with socket.socket() as listener:
        listener.bind(LOOPBACK)  # it refuses connections until `serve` listens
        asyncio.run(asyncio.wait_for(converse(listener), 60))
    assert [json.loads(line)["do"] for line in a.log][-2:] == ["attach", "detach"]
    assert [json.loads(line)["do"] for line in b.log] == ["joined", "take", "left"]


def test_harness_passes_the_connection_number():
    @dataclass(frozen=True)
    class Frozen:
        def link_down(self, other, *, connection):
            return self, [(other, f"down {connection}")]

    for harness in (Harness(Frozen()), Harness(Announcer())):
        assert harness.call("link_down", "b") == [("b", "down 0")]
        assert harness.call("link_down", "b", connection=2) == [("b", "down 2")]
    assert harness.receive("b", "x", connection=1) == [("b", "x 1")]
    assert harness.receive(None, "x") == [("node", "x None")]
    with pytest.raises(UsageError, match="start has no connection"):
        harness.call("start", connection=1)
    with pytest.raises(UsageError, match="non-negative integer"):
        harness.receive("b", "x", connection=-1)
