"""A dial or datagram reaches only the sockets of its own version of IP."""

import asyncio
import errno
import socket

import pytest

from roamcheck import Network, Program, check, replay
from support.sampling import search
from support.tables import sample

DUAL = "dual stack"


class Server(Program):
    overlaps = 0

    def __init__(self, host):
        self.host = host

    async def main(self):
        if self.host == DUAL:
            sock = socket.socket(socket.AF_INET6)
            sock.bind(("::", 7))
            await asyncio.start_server(self.serve, sock=sock)
        else:
            await asyncio.start_server(self.serve, self.host, 7)

    def serve(self, reader, writer):
        self.writer = writer


class Client(Program):
    overlaps = 0
    reached = None

    def __init__(self, host):
        self.host = host
        self.hosts = {"localhost": "server"}

    async def main(self):
        try:
            _, self.writer = await asyncio.open_connection(self.host, 7)
            self.reached = True
        except ConnectionRefusedError:
            self.reached = False


class Echo(Server):
    async def main(self):
        sock = datagram_socket("::" if self.host == DUAL else self.host)
        if self.host == "::":
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        sock.bind(("" if self.host == DUAL else self.host, 7))
        sock.sendto(*await asyncio.get_running_loop().sock_recvfrom(sock, 9))


class Sender(Client):
    reached = False

    async def main(self):
        sock = datagram_socket(self.host)
        sock.sendto(b"x", (self.host, 7))
        self.reached = bool(await asyncio.get_running_loop().sock_recv(sock, 9))


def datagram_socket(host):
    sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
    sock.setblocking(False)
    return sock


def network(client, server, expected):
    def agrees(client):
        return client.reached is expected

    return Network({"client": client, "server": server}, transport="tcp", when_quiescent=[agrees])


@pytest.mark.parametrize(
    ("dialled", "bound", "expected"),
    sample(
        [
            ("::1", "0.0.0.0", False),
            ("::ffff:127.0.0.1", "0.0.0.0", True),
            ("127.0.0.1", DUAL, True),
            ("::1", None, True),
            ("::1", "localhost", True),
            ("localhost", "::1", True),
            ("server", "::", True),
        ],
        rows=3,
    ),
)
def test_a_dial(dialled, bound, expected):
    result = check(network(Client(dialled), Server(bound), expected))
    assert result.ok, result
    assert ("resolves to IPv" in str(result)) == bool({dialled, bound} & {"localhost", "server"})


@pytest.mark.parametrize(
    ("target", "bound", "expected"),
    [
        ("127.0.0.1", "::", False),
        ("::1", "0.0.0.0", False),
        ("127.0.0.1", DUAL, True),
        ("::1", "::1", True),
    ],
)
def test_a_datagram_and_its_answer(target, bound, expected):
    result = check(network(Sender(target), Echo(bound), expected))
    assert result.ok, result


def test_a_sample_finds_the_wrong_family_and_its_trace_replays(tmp_path):
    wrong = network(Client("127.0.0.1"), Server("::"), expected=True)
    (path := tmp_path / "trace.jsonl").write_text(search(wrong, examples=2)["agrees"].trace.dumps())
    assert replay(path, wrong).property == "agrees"


class Binder(Program):
    error = 0

    async def main(self):
        datagram_socket("::").bind(("::", 7))
        try:
            datagram_socket("").bind(("", 7))
        except OSError as error:
            self.error = error.errno


def test_a_dual_stack_socket_holds_its_port_in_both_families():
    def is_in_use(node):
        return node.error == errno.EADDRINUSE

    assert check(Network({"node": Binder()}, when_quiescent=[is_in_use])).ok
