"""Whatever a program does on real loopback sockets, the checker explores."""

import asyncio
import errno
import os
import random
import socket
import sys
from itertools import cycle
from math import inf

import pytest

from roamcheck import Network, Program, check
from support.tables import sample

from .models.conversations import (
    NO_LINGER,
    STYLES,
    conversation,
    converse,
    error_name,
    listen,
    serve,
)

pytestmark = pytest.mark.skipif(
    sys.platform != "linux", reason="the virtual sockets are those of Linux"
)
FOUND = "comes-about"
RUNS = 12  # of each conversation on real sockets, with different sleeps
SEEDS = range(int(os.environ.get("ROAMCHECK_LOOPBACK_SEEDS", "12")))


# ---- two nodes -----------------------------------------------------------------------------------


async def real_outcome(style, client, server, rng):
    def sleep():
        return asyncio.sleep(rng.choice([0.0001, 0.002, 0.005]))

    listener = listen(0)
    address = listener.getsockname()
    # The client goes first, so it has dialled before the server can close its listener.
    dialling = converse(STYLES[style].connect(address), client, sleep)
    logs = await asyncio.gather(dialling, serve(listener, style, server, sleep))
    await asyncio.sleep(0)  # transports close in the next iteration
    return tuple(logs)


def assert_explored(style, client, server):
    async def outcomes():
        runs = (real_outcome(style, client, server, random.Random(n)) for n in range(RUNS))
        return sorted({await asyncio.wait_for(run, 30) for run in runs}, key=repr)

    missing = asyncio.run(outcomes())
    for overlaps in 0, 1, 2, inf:  # each costs several times as much as the one before
        verdicts = check(conversation(style, client, server, missing, overlaps)).properties
        statuses = [verdicts[f"outcome_{n}"].status for n in range(len(missing))]
        missing = [each for each, status in zip(missing, statuses, strict=True) if status != FOUND]
        if not missing:
            break
    assert not missing, (style, client, server)


SCRIPTS = {
    "echo": ("wr", "rw"),
    "two writes in one read": ("wzw", "zrr"),
    "half-close": ("werr", "rrw"),
    "both half-close": ("erzpe", "erzpe"),
    "close with data unread": ("wrrw", "z"),
    "data before a reset": ("wzrrr", "zw"),
    "writes after the end of file": ("rwzwwr", ""),
    "a write crosses the close": ("zwrw", "z"),
    "abort": ("zprrwe", "wlz"),
    "abort after a half-close": ("rzrww", "elz"),
    "write after own half-close": ("ew", "rr"),
    "reset before accept": ("wl", "zprr"),
    "a large write": ("b", "a"),
    "a slow reader": ("be", "zza"),
    "a large write to a peer that closes": ("zb", ""),
    "a large write, then an abort": ("blz", "za"),
    "never accepted": ("wrr", "-z"),
}


# Streams are built on protocols, and both cost more than raw sockets, so these two take turns.
@pytest.mark.parametrize(
    ("name", "style"),
    sample(
        [*zip(SCRIPTS, cycle(["raw"])), *zip(SCRIPTS, cycle(["streams", "protocols"]))],
        rows=2,
        seed=1,
    ),
)
def test_scripted_conversation(name, style):
    assert_explored(style, *SCRIPTS[name])


@pytest.mark.parametrize("seed", sample(SEEDS, rows=2))
def test_random_conversation(seed):
    rng = random.Random(seed)
    scripts = ["".join(rng.choices("wwwrrrzzzelp", k=rng.randint(1, 5))) for _ in range(2)]
    # If both read, both could wait for ever. So one of them first says that it writes no more.
    if all("r" in script for script in scripts):
        scripts[0] = scripts[0].replace("r", "er", 1)
    rng.shuffle(scripts)
    assert_explored([*STYLES][seed % len(STYLES)], *scripts)


def test_an_impossible_outcome_is_not_explored():
    swapped = ((None, b""), (b"x", None))
    assert check(conversation("raw", "wr", "rw", [swapped])).properties["outcome_0"].status == (
        "never"
    )


# ---- one node, where the outcome must be the same ------------------------------------------------


def attempt(function, *arguments):
    try:
        return function(*arguments)
    except (OSError, OverflowError) as error:
        return error_name(error)


def new_socket(kind=socket.SOCK_STREAM):
    sock = socket.socket(type=kind)
    sock.setblocking(False)
    return sock


async def unconnected():
    with new_socket() as sock:
        calls = (sock.recv, 1), (sock.send, b"x"), (sock.shutdown, socket.SHUT_WR)
        log = [attempt(*call) for call in (*calls, (sock.getpeername,), (sock.accept,))]
        log += [sock.getsockname(), attempt(sock.bind, ("127.0.0.1", 70_000))]
    return [*log, sock.fileno(), attempt(sock.recv, 1), attempt(sock.getsockname)]


async def ports():
    with listen(0) as first, listen(0) as second, new_socket() as third:
        address = first.getsockname()
        log = [address[0], address[1] > 0, address == second.getsockname()]
        log += [attempt(third.bind, address), attempt(first.bind, address), attempt(first.accept)]
        third.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return [*log, attempt(third.bind, address)]


async def options():
    with listen(0) as sock:
        keep_alive = socket.SOL_SOCKET, socket.SO_KEEPALIVE
        log = [sock.getsockopt(*keep_alive), sock.gettimeout(), sock.family, sock.type]
        sock.setsockopt(*keep_alive, True)
        sock.setsockopt(*NO_LINGER)
        names = socket.SO_KEEPALIVE, socket.SO_TYPE, socket.SO_ACCEPTCONN, socket.SO_ERROR
        log += [sock.getsockopt(socket.SOL_SOCKET, name) for name in names]
        return [*log, sock.getsockopt(*NO_LINGER[:2], 8)]


async def refused():
    with new_socket() as idle:  # it holds the port, and does not listen
        idle.bind(("127.0.0.1", 0))
        with pytest.raises(OSError) as raised:  # noqa: PT011
            await asyncio.open_connection(*idle.getsockname())
    return raised.value.errno == errno.ECONNREFUSED


async def own_server():
    async def echo(reader, writer):
        writer.write(await reader.read())
        peers.append(writer.get_extra_info("peername"))
        writer.close()

    peers = []
    async with await asyncio.start_server(echo, "127.0.0.1", 0) as server:
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
        writer.writelines([b"a", b"b"])
        writer.write_eof()
        log = [await reader.read(), peers == [writer.get_extra_info("sockname")]]
        writer.close()
        await writer.wait_closed()
    return log


async def pair():
    log = []
    for unread in b"", b"x":
        a, b = socket.socketpair()
        a.setblocking(False)
        log += [a.family, a.getpeername(), attempt(a.recv, 1), a.send(unread), b.send(b"abc")]
        b.close()
        log += [a.recv(2, socket.MSG_PEEK), a.recv(2), a.recv(2), attempt(a.recv, 2)]
        log += [attempt(a.recv, 2), attempt(a.send, b"x")]
        a.close()
    return log


async def full_buffers():
    """Only the amounts differ between systems."""
    loop = asyncio.get_running_loop()
    with listen(0) as listener, new_socket() as sock:
        await loop.sock_connect(sock, listener.getsockname())
        pairs = (sock, (await loop.sock_accept(listener))[0]), socket.socketpair()
        log = []
        for a, b in pairs:
            a.setblocking(False)
            b.setblocking(False)
            a.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4_096)
            sent = a.send(bytes(1_000_000))
            log.append(0 < sent < 1_000_000)
            while isinstance(taken := attempt(a.send, bytes(1_000)), int):
                sent += taken
            writing = asyncio.create_task(loop.sock_sendall(a, bytes(300_000)))
            await asyncio.sleep(0.01)
            log += [taken, writing.done()]
            sent += 300_000
            while sent:
                sent -= len(await loop.sock_recv(b, 50_000))
            log += [await writing, attempt(b.recv, 1)]
            a.close()
            b.close()
    return log


async def datagrams():
    loop = asyncio.get_running_loop()
    with new_socket(socket.SOCK_DGRAM) as a, new_socket(socket.SOCK_DGRAM) as b:
        a.bind(("127.0.0.1", 0))
        log = [attempt(b.send, b"x"), attempt(b.sendto, bytes(70_000), a.getsockname())]
        for data in b"long", b"", b"z":
            b.sendto(data, a.getsockname())
        for _ in range(3):
            data, sender = await loop.sock_recvfrom(a, 2)
            log += [data, sender == ("127.0.0.1", b.getsockname()[1])]
        # A connected socket takes only its peer's datagrams, so the port is closed to others.
        a.connect(a.getsockname())
        b.connect(a.getsockname())
        b.send(b"x")
        try:
            await loop.sock_recv(b, 1)
        except OSError as error:
            log.append(error_name(error))
        return [*log, attempt(b.recv, 1), attempt(a.recv, 1)]


async def numeric_names():
    numeric = socket.AI_NUMERICHOST
    return [
        socket.getaddrinfo("127.0.0.1", "80", type=socket.SOCK_STREAM, flags=numeric),
        socket.getaddrinfo(b"::1", 80, type=socket.SOCK_DGRAM, flags=numeric),
        socket.getaddrinfo(None, 0, socket.AF_INET, socket.SOCK_STREAM, 0, socket.AI_PASSIVE),
        attempt(socket.getaddrinfo, "node", 80, 0, 0, 0, numeric),
        socket.getnameinfo(("127.0.0.1", 80), socket.NI_NUMERICHOST | socket.NI_NUMERICSERV),
    ]


class Alone(Program):
    overlaps = 0
    log = None

    def __init__(self, script):
        self.script = script

    async def main(self):
        self.log = repr(await self.script())


@pytest.mark.parametrize(
    "script",
    sample(
        [
            unconnected,
            ports,
            options,
            refused,
            own_server,
            pair,
            full_buffers,
            datagrams,
            numeric_names,
        ],
        rows=6,
    ),
)
def test_a_script_within_one_node(script):
    real = repr(asyncio.run(script()))

    def agrees(node):
        return node.log == real

    result = check(Network({"node": Alone(script)}, eventually_always=[agrees]))
    assert result.ok, f"real: {real}\n{result}"
