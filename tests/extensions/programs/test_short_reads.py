"""A read of the user's own code may get only a part of a small write."""

import textwrap

import pytest

from roamcheck import check, replay
from support.commands import roamcheck

TEMPLATE = """
import asyncio, socket
from roamcheck import ALL, Network, Program

class Server(Program):
    got = None
    {server}
    async def main(self):
        loop = asyncio.get_running_loop()
{body}

    async def accept(self):
        accepted = asyncio.get_running_loop().create_future()
        self.server = await asyncio.start_server(lambda *ends: accepted.set_result(ends), port=80)
        reader, self.writer = await accepted
        return reader

    async def accept_socket(self):
        self.listener = socket.create_server(("", 80))
        self.listener.setblocking(False)
        return (await asyncio.get_running_loop().sock_accept(self.listener))[0]

class Receiver(asyncio.Protocol):
    def __init__(self, node):
        self.node = node
    def data_received(self, data):
        self.node.got = data

class Buffered(asyncio.BufferedProtocol):
    def __init__(self, node):
        self.node, self.buffer = node, bytearray(20)
    def get_buffer(self, hint):
        return self.buffer
    def buffer_updated(self, count):
        self.node.got = bytes(self.buffer[:count])

class Client(Program):
    {client}
    async def main(self):
        _, writer = await asyncio.open_connection("server", 80)
        writer.write(b"amount=10\\n")
        writer.close()

def whole(server):
    return server.got in (None, b"amount=10\\n")

def model():
    return Network({{"server": Server(), "client": Client()}}, transport="tcp", always=[whole])
"""
STREAM = "reader = await self.accept()\n"
SOCKET = "sock = await self.accept_socket()\n"
READ = STREAM + "self.got = await reader.read(100)"
GATHERS = """
parts = []
while part := await {}:
    parts.append(part)
self.got = b"".join(parts)
"""


def write(folder, body, server="", client=""):
    path = folder / "split.py"
    body = textwrap.indent(body, 8 * " ")
    path.write_text(TEMPLATE.format(body=body, server=server, client=client))
    return path


@pytest.mark.parametrize(
    "body",
    [
        READ,
        STREAM + "self.got = await reader.read(n=10)",
        STREAM + "self.got = await asyncio.wait_for(reader.read(100), None)",
        STREAM + "self.got = await asyncio.create_task(reader.read(100))",
        STREAM + "await asyncio.sleep(1)\nself.got = await reader.read(100)",
        STREAM + "self.got = await reader.readexactly(2) + await reader.read(8)",
        SOCKET + "self.got = await loop.sock_recv(sock, 100)",
        SOCKET + "self.got = (into := bytearray(20))[:await loop.sock_recv_into(sock, into)]",
        SOCKET + "loop.add_reader(sock, lambda: (loop.remove_reader(sock),"
        " setattr(self, 'got', sock.recv(100))))",
        "await loop.create_server(lambda: Receiver(self), port=80)",
        "await loop.create_server(lambda: Buffered(self), port=80)",
    ],
)
def test_a_read_that_is_taken_for_a_message_fails(tmp_path, body):
    result = check(write(tmp_path, body), first=True)
    result.assert_violated("whole")
    assert "bytes" in str(result["whole"].trace)


@pytest.mark.parametrize(
    "body",
    [
        STREAM + GATHERS.format("reader.read(100)"),
        SOCKET + GATHERS.format("loop.sock_recv(sock, 8)"),
    ],
)
def test_a_short_read_loses_no_byte(tmp_path, body):
    result = check(write(tmp_path, body))
    assert result.passes_strict
    assert "at most one read of server" in str(result)


@pytest.mark.parametrize("call", ["readline()", "readexactly(10)", "readuntil()", "read()"])
def test_a_framed_read_costs_no_state(tmp_path, call):
    body = STREAM + f"self.got = await reader.{call}"
    result = check(write(tmp_path, body))
    assert result.passes_strict
    assert (
        result.stats.states == check(write(tmp_path, body, client="tcp_segment = ALL")).stats.states
    )


@pytest.mark.parametrize("node", ["server", "client"])
def test_either_end_can_rule_out_a_short_read(tmp_path, node):
    assert check(write(tmp_path, READ, **{node: "tcp_segment = ALL"})).passes_strict


@pytest.mark.parametrize("command", ["check --deviations 1", "hunt --seeds 20 --first"])
def test_other_searches_try_a_short_read(tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    assert roamcheck(*command.split(), write(tmp_path, READ)).returncode == 1


def test_a_trace_with_a_short_read_replays(tmp_path):
    model = write(tmp_path, READ)
    check(model)["whole"].trace.save(tmp_path / "trace.jsonl")
    assert "5 of 10 bytes" in str(replay(tmp_path / "trace.jsonl", model))
