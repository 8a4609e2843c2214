"""Programs beside ordinary nodes, and the limit on their connections."""

import asyncio
from dataclasses import dataclass

import pytest

from roamcheck import Inject, ModelError, Network, Node, Program, check
from support.tables import sample


class Server(Program):
    overlaps = 0

    def __init__(self):
        self.served = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=1)

    async def serve(self, reader, writer):
        self.served += 1
        await reader.read()
        writer.close()


class Client(Program):
    overlaps = 0

    def __init__(self, count=1, host="server"):
        self.count = count
        self.host = host

    async def main(self):
        self.streams = [await asyncio.open_connection(self.host, 1) for _ in range(self.count)]


class Caller(Node):
    def __init__(self, peer):
        self.peer = peer

    def start(self):
        self.send(self.peer, "hello")


class Listener(Node):
    heard = None

    def receive(self, sender, message):
        self.heard = message

    def noted(self, word):
        self.heard = word


@dataclass(frozen=True)
class Frozen:
    def start(self):
        return self, [("listener", "frozen")]


class Acting(Program):
    def __init__(self, method, *arguments):
        self.call = method, arguments

    async def main(self):
        method, arguments = self.call
        getattr(self, method)(*arguments)


def heard(listener):
    return listener.heard is not None


def served(server):
    return server.served == 1


@pytest.mark.parametrize("caller", [Caller("listener"), Frozen()], ids=["class", "frozen"])
def test_ordinary_nodes_talk_to_each_other_beside_programs(caller):
    nodes = {"server": Server(), "client": Client(), "caller": caller, "listener": Listener()}
    check(Network(nodes, transport="tcp", eventually_always=[heard, served])).assert_holds()


@pytest.mark.parametrize("transport", ["link", "tcp"])
def test_a_program_can_inform_a_monitor(transport):
    nodes = {"program": Acting("note", "listener", 1), "listener": Listener()}
    check(Network(nodes, transport=transport, eventually_always=[heard])).assert_holds()


@pytest.mark.parametrize("transport", ["link", "tcp"])
@pytest.mark.parametrize(
    ("nodes", "moves", "text"),
    sample(
        [
            ({"caller": Caller("server")}, [], "has only sockets|is never linked to server"),
            ({}, [Inject("server", "hello")], "has only sockets"),
            (
                {"program": Acting("send", "listener", 1)},
                [],
                r"a Program cannot use self\.send\(\)",
            ),
            ({"program": Acting("broadcast", ["listener"], 1)}, [], "a Program cannot use"),
            ({"program": Acting("open", "server")}, [], r"a Program cannot use self\.open\(\)"),
            ({"program": Acting("close", "server")}, [], r"a Program cannot use self\.close\(\)"),
            ({"program": Acting("set_timer", "t")}, [], "use asyncio's timers"),
        ],
        rows=10,
    ),
)
def test_messages_and_sockets_do_not_mix(transport, nodes, moves, text):
    nodes = {"server": Server(), "listener": Listener(), **nodes}
    with pytest.raises(ModelError, match=text) as caught:
        check(Network(nodes, moves=moves, transport=transport, eventually_always=[heard]))
    assert "\n" not in str(caught.value)


def test_only_a_program_is_a_host():
    nodes = {"client": Client(host="listener"), "listener": Listener()}
    assert "'listener' is no Program's name" in str(check(Network(nodes, transport="tcp")).failure)


def few_served(server):
    return server.served <= 3


@pytest.mark.parametrize(
    ("limit", "is_bounded"), [({}, False), ({"connections": 3}, False), ({"connections": 2}, True)]
)
def test_connections_are_unlimited_unless_set_and_a_limit_is_a_bound(limit, is_bounded):
    nodes = {"server": Server(), "client": Client(3)}
    result = check(Network(nodes, transport="tcp", always=[few_served], **limit))
    assert (result["few_served"].status, result["few_served"].bounded) == ("holds", is_bounded)
