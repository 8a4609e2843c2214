"""`run`, `serve` and `validate` with several live TCP connections between two nodes."""

import asyncio
import json
import socket
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random

import pytest

from roamcheck import ALL, Close, LinkDown, LinkUp, Network, Node, Open, Send, load, validate
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.checker.logs import validation
from roamcheck.checker.logs.validation import Conformance
from roamcheck.server.driver import RunTiming
from roamcheck.server.processes import LOOPBACK, make_node, serve, start_tasks
from roamcheck.server.standalone import manage_links
from support.tables import sample

CROSSING = Path(__file__).parents[3] / "examples" / "classes" / "crossing_dials.py"


def play(model, folder, times, **params):
    system = load(model, params=params or None).on_sockets()
    configs = system.deployment.node_configs()
    return [*execute_runs(system, configs, {}, RunTiming(), times, 0, folder)]


def run(model, folder, times=1, **params):
    """Return the records and results of runs that have ended and match the model."""
    runs = play(model, folder, times, **params)
    for record, result in runs:
        assert record.is_quiescent
        assert result.verdict is Conformance.RUN, (record, result)
    return runs


def events(log, do):
    return [line for line in map(json.loads, log.splitlines()) if line.get("do") == do]


def messages(log):
    return [(line["connection"], line["message"]) for line in events(log, "take")]


class Pool(Node):
    """Dials three times. Once `size` connections are open, it sends each its number."""

    def __init__(self, size):
        self.size = size
        self.numbers = []

    def start(self):
        for _ in range(3):
            self.open("server")

    def opened(self, other, instead_of, *, connection):
        self.numbers.append(connection)
        if len(self.numbers) == self.size:
            for number in reversed(self.numbers):
                self.send(other, number, connection=number)

    def receive(self, sender, message, *, connection):
        assert message == connection
        self.close(sender, connection=connection)


class Echo(Node):
    def receive(self, sender, message, *, connection):
        self.send(sender, message, connection=connection)


def pool(limit):
    nodes = {"client": Pool(min(limit, 3)), "server": Echo()}
    return Network(nodes, [], transport="tcp", connections=limit)


@pytest.mark.parametrize("fixed", [pytest.param(False, marks=pytest.mark.slow), True])
def test_crossing_dials_lose_both_connections_unless_fixed(fixed, tmp_path):
    runs = run(CROSSING, tmp_path, 20 if fixed else 60, fixed=fixed)
    assert any(len(events(record.logs["a"], "detach")) for record, _ in runs)
    assert any("connected" in result.violations for _, result in runs) != fixed


@pytest.mark.parametrize("limit", [1, 2, ALL])
def test_each_reply_and_close_takes_its_own_socket(limit, tmp_path):
    size = min(limit, 3)
    for record, _ in run(pool(limit), tmp_path, 3):
        assert len(events(record.logs["server"], "joined")) == size
        assert len(events(record.logs["server"], "left")) == size
        assert sorted(messages(record.logs["client"])) == [(n, n) for n in range(size)]


def test_logs_of_too_many_connections_name_the_limit_that_fits(tmp_path):
    class Greedy(Node):
        def start(self):
            self.open("server")
            self.open("server")

    network = Network({"client": Greedy(), "server": Echo()}, [], transport="tcp", connections=2)
    ((record, _),) = run(network, tmp_path / "runs")
    for name, log in record.logs.items():
        (tmp_path / f"{name}.ndjson").write_text(log)
    result = validate(tmp_path, load(replace(network, connections=1)))
    assert (result.verdict, result.alternative) == (Conformance.NONE, "connections = 2")


@pytest.mark.parametrize("sends", [[1], [1, 0, 0], [1, 2]])
def test_wrong_sends_on_several_connections_are_rejected(sends, tmp_path):
    ((record, _),) = run(pool(2), tmp_path / "runs")
    assert '"server":[1,0]' in record.logs["client"]
    for name, log in record.logs.items():
        (tmp_path / f"{name}.ndjson").write_text(log.replace(":[1,0]", f":{sends}"))
    assert validate(tmp_path, load(pool(2))).verdict is Conformance.NONE


@dataclass(frozen=True)
class Erratic:
    """Answers its first events with sends and requests that its seed determines."""

    peers: tuple
    seed: str
    fuel: int = 3

    def react(self, event):
        rng = Random(f"{self.seed} {self.fuel} {event}")
        sends = []
        for _ in range(rng.randint(1, 2) if self.fuel else 0):
            peer = rng.choice(self.peers)
            number = rng.choice([None, 0, 1, 2])
            options = Open(peer), Close(peer, number), Send(peer, self.fuel, number)
            sends.append(rng.choice(options))
        return replace(self, fuel=max(0, self.fuel - 1)), sends

    def start(self):
        return self, [Close(self.peers[0], 0), *map(Open, self.peers)]

    def receive(self, sender, message, connection):
        return self.react(("receive", connection))

    def opened(self, other, instead_of, connection):
        return self.react(("opened", instead_of, connection))

    def link_up(self, other, connection):
        return self.react(("link_up", connection))

    def link_down(self, other, connection):
        return self.react(("link_down", connection))


@pytest.mark.parametrize("seed", sample(range(8), rows=1))
def test_logs_of_random_dials_closes_and_faults_match_the_model(seed, tmp_path, monkeypatch):
    monkeypatch.setattr(validation, "BASE_TIMEOUT", 300)  # whatever the machine's load
    rng = Random(seed)
    names = rng.choice(["ab", "ab", "abc"])
    nodes = {u: Erratic(tuple(v for v in names if v != u), f"{seed} {u}") for u in names}
    faults = [{"disconnects": 2}, {"crashes": 1}, {"partitions": 1}, {}]
    faults.append({"may": [LinkDown("a", "b"), LinkUp("a", "b")], "at_most": 2})
    options = {"connections": rng.choice([1, 2, ALL]), **rng.choice(faults)}
    network = Network(nodes, rng.choice([None, []]), transport="tcp", **options)
    # The search may place a disconnect on another connection, whose end is then still pending.
    for record, result in play(network, tmp_path, 2):
        assert record.is_quiescent
        assert result.explanation.is_complete, (record, result)


def test_served_node_replies_on_each_socket_until_the_limit_ends_the_oldest():
    config = load(pool(2)).deployment.node_configs()["server"]

    async def converse():
        address = start_tasks({"server": config})["server"]

        async def connect():
            reader, writer = await asyncio.open_connection(*address)
            writer.write(b'{"hello": "client"}\n')
            await reader.readline()
            return reader, writer

        async def echo(reader, writer):
            writer.write(b"7\n")
            return await reader.readline()

        sockets = [await connect(), await connect()]
        replies = [await echo(*each) for each in sockets]
        sockets.append(await connect())
        replies += [await echo(*each) for each in sockets]
        for _, writer in sockets:
            writer.close()
        return replies

    replies = asyncio.run(asyncio.wait_for(converse(), 60))
    assert replies == [b"7\n", b"7\n", b"", b"7\n", b"7\n"]


def test_served_nodes_that_dial_each_other_make_two_connections_and_keep_one(tmp_path):
    system = load(CROSSING, params={"fixed": True})
    nodes = [make_node(*item) for item in system.deployment.node_configs().items()]

    def count(node, *kinds):
        return sum(json.loads(line)["do"] in kinds for line in node.log)

    async def converse():
        listeners = {node.name: socket.create_server(LOOPBACK) for node in nodes}
        addresses = {name: listener.getsockname() for name, listener in listeners.items()}
        tasks = []
        for node in nodes:
            node.on_go()
            tasks.append(asyncio.create_task(serve(node, listeners[node.name])))
            tasks.append(asyncio.create_task(manage_links(node, addresses)))
        while not all(count(node, "left", "detach") for node in nodes):
            await asyncio.sleep(0.005)

    asyncio.run(asyncio.wait_for(converse(), 60))
    for node in nodes:
        assert (count(node, "attach"), count(node, "joined")) == (1, 1)
        (tmp_path / f"{node.name}.ndjson").write_text(node.on_end())
    assert validate(tmp_path, system).ok
