"""Authentication, bad input, queue limits and redialling, with nodes in this process."""

from __future__ import annotations

import asyncio
import hmac
import json
import socket
from dataclasses import dataclass
from functools import wraps

import pytest

from roamcheck import LATER, Close, Network, load
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.server import auth
from roamcheck.server.driver import RunTiming
from roamcheck.server.processes import LOOPBACK, make_node, serve
from roamcheck.server.secret import VARIABLE, read_secret
from roamcheck.server.standalone import manage_links, offer_link

SECRET, NONCE = b"sixteen or more bytes", "ab" * 16
TRANSPORTS = pytest.mark.parametrize("transport", ["link", "tcp"])


@dataclass(frozen=True)
class Echo:
    def receive(self, sender, message):
        assert message != "raise"
        if message == "defer":
            return LATER
        return self, [Close(sender) if message == "close" else (sender, message)]


class Served:
    """A listening node, and plain clients of it."""

    def __init__(self, name="a", secret=None, transport="link", links=()):
        network = Network(dict.fromkeys("abc", Echo()), [*links], transport=transport)
        self.node = make_node(name, load(network).deployment.node_configs()[name], secret)
        listener = socket.create_server(LOOPBACK)
        self.address = listener.getsockname()
        self.task = asyncio.create_task(serve(self.node, listener))

    async def client(self, name=None):
        client = Client(*await asyncio.open_connection(*self.address))
        assert name is None or await client.call({"hello": name}) == {"welcome": "a"}
        return client

    @property
    def log(self):
        return b"".join(self.node.log).decode()


@dataclass
class Client:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def call(self, data):
        self.writer.write((data if type(data) is bytes else json.dumps(data).encode()) + b"\n")
        return await self.receive()

    async def receive(self):
        while (line := await self.reader.readline()).startswith(b'{"took"'):
            pass
        return json.loads(line) if line else None


def in_event_loop(test):
    return wraps(test)(lambda **fixtures: asyncio.run(asyncio.wait_for(test(**fixtures), 120)))


async def until(condition):
    while not condition():
        await asyncio.sleep(0.005)


def test_secret_comes_from_the_file_before_the_environment(tmp_path, monkeypatch):
    monkeypatch.delenv(VARIABLE, raising=False)
    assert read_secret() is None
    monkeypatch.setenv(VARIABLE, "x" * 16)
    (tmp_path / "key").write_bytes(b"\xef\xbb\xbf" + SECRET + b"\r\n")
    assert (read_secret(), read_secret(tmp_path / "key")) == (b"x" * 16, SECRET)


@pytest.mark.parametrize(("repeats", "path"), [(0, None), (1, None), (999, None), (3, "hunter2")])
def test_unusable_secret_is_refused_without_being_shown(monkeypatch, repeats, path):
    monkeypatch.setenv(VARIABLE, "hunter2" * repeats)
    with pytest.raises(UsageError) as error:
        read_secret(path)
    assert "hunter2" not in str(error.value)


@in_event_loop
async def test_documented_handshake_admits_a_client_and_cannot_be_replayed():
    served = Served(secret=SECRET)
    client, other = await served.client(), await served.client()
    challenge = (await client.call({"nonce": NONCE}))["challenge"]
    sent, expected = (
        {"proof": hmac.new(SECRET, f"{role} {NONCE} {challenge}".encode(), "sha256").hexdigest()}
        for role in ("dial", "accept")
    )
    assert await client.call(json.dumps(sent).encode() + b'\n{"hello":"b"}') == expected
    assert await client.receive() == {"welcome": "a"}
    await other.call({"nonce": NONCE})
    assert await other.call(sent) == {"$error": "the secrets differ"}
    assert await client.call("x" * 9000) == "x" * 9000


@in_event_loop
async def test_connection_without_the_secret_changes_nothing(monkeypatch):
    served = Served(secret=SECRET)
    begin = b'{"hello":"(driver)"}\n{"do":"begin","initial":0}'
    for first in (begin, {"hello": "b"}, {"nonce": 1}, b"x" * 5000, SECRET):
        client = await served.client()
        assert "$error" in await client.call(first)
        assert await client.receive() is None
    monkeypatch.setattr(auth, "HANDSHAKE_TIMEOUT", 0.01)
    assert "not authenticated" in (await (await served.client()).receive())["$error"]
    assert (served.node.driver, served.node.steps) == (None, 0)
    assert SECRET.decode() not in served.log


@in_event_loop
async def test_dialler_refuses_a_listener_without_the_same_secret():
    async def reflect(reader, writer):
        writer.write((await reader.readline()).replace(b"nonce", b"challenge"))
        writer.write(await reader.readline())
        writer.close()

    node, mock = Served("b", SECRET).node, await asyncio.start_server(reflect, *LOOPBACK)
    for address, reason in (
        (Served().address, "without a secret"),
        (Served(secret=SECRET * 2).address, "differ"),
        (mock.sockets[0].getsockname(), "differ"),
    ):
        with pytest.raises(auth.AuthenticationError, match=reason):
            await node.connect(*address)
    mock.close()


@TRANSPORTS
@in_event_loop
async def test_malformed_line_disconnects_only_its_sender(transport, monkeypatch):
    monkeypatch.setattr("roamcheck.server.wire.MAX_LINE_BYTES", 20_000)
    served = Served(transport=transport)
    bystander = await served.client("c")
    for line in (b"{", b"\xff", b"[" * 19_000, b'{"took":""}', b'{"kind":1}', b" " * 20_000 + b"1"):
        client = await served.client("b")
        assert await client.call(b"7\n" + line + b"\n8") == 7
        assert "$error" in await client.receive()
        assert await client.receive() is None
    driver = b'{"hello":"(driver)"}\n'
    for line in (b"[]", b'{"hello":[]}', driver + b"1", driver + b'{"do":"begin","initial":9}'):
        assert "$error" in await (await served.client()).call(line)
    assert await bystander.call(b" " * 19_999 + b"1") == 1
    assert served.node.driver is None


@TRANSPORTS
@in_event_loop
async def test_message_on_which_the_handler_raises_is_discarded(transport):
    client = await Served(transport=transport).client("b")
    assert await client.call("raise") == {"$error": "message 1 was discarded: AssertionError"}
    assert await client.call("next") == "next"


@in_event_loop
async def test_queues_are_bounded_and_overflow_is_reported(monkeypatch):
    monkeypatch.setattr("roamcheck.server.node.MAX_BACKLOG", 5)
    served = Served()
    served.node.max_queued, client = 10, await served.client("b")
    client.writer.write(b"1\n" * 300)  # a fast client that never acknowledges keeps working
    assert [await client.receive() for _ in range(300)] == [1] * 300
    assert len(served.node.links["b"].unacknowledged) == 10
    assert "more than 10 messages wait for b; 100 dropped" in served.log
    assert "overflow" in (await client.call(b'"defer"\n' * 10 + b"1"))["$error"]


@in_event_loop
async def test_peer_that_does_not_read_is_disconnected():
    served = Served()
    clients = [await served.client(name) for name in "bc"]
    wire = served.node.links["b"].wire
    wire.max_unsent_bytes = 1000
    while "b" in served.node.links:
        wire.send_line(b" " * 500_000)
        await asyncio.sleep(0)
    assert "disconnected b: queue overflow" in served.log
    assert await clients[1].call(1) == 1


def test_overflow_ends_a_run(tmp_path, monkeypatch):
    class Burst(Echo):
        def start(self):
            return self, [("b", "defer")] * 3

    monkeypatch.setattr("roamcheck.server.event_loop.MAX_QUEUED_MESSAGES", 2)
    system = load(Network({"a": Burst(), "b": Echo()}))
    with pytest.raises(ModelError, match="queue overflow"):
        next(
            execute_runs(
                system, system.deployment.node_configs(), {}, RunTiming(), 1, 0, tmp_path, SECRET
            )
        )


@TRANSPORTS
@in_event_loop
async def test_lost_link_is_redialled_but_a_closed_one_is_not(transport):
    a, b = (Served(name, SECRET, transport, [("a", "b")]) for name in "ab")
    addresses = {"a": a.address, "b": b.address}
    tasks = [asyncio.create_task(manage_links(end.node, addresses)) for end in (a, b)]
    await until(lambda: a.node.link("b").wire)
    a.node.link("b").wire.transport.abort()
    await until(lambda: "attach" in b.log)
    b.node.send("a", "close")
    await until(lambda: b.log.count("left") == 2)
    await offer_link(b.node, "a", await b.node.connect(*a.address))
    assert (a.log.count("joined"), b.log.count("attach")) == (1, 1)
    assert not any(task.done() for task in tasks)
