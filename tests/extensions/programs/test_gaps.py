"""A verdict names each gap that a program touches, and no other."""

import asyncio
import os
import signal
import socket
import time
import weakref

import pytest

from roamcheck import Network, Program, check
from roamcheck.checker.support.text import without_lists
from roamcheck.checker.sweeps.plans.assumptions import stated_phrases
from support.tables import sample

BACKGROUND = set()
WEAK = weakref.WeakSet()
PEERS = frozenset("ab")
SIGNALS = "no signal arrives, so the signal handlers of client never run"
START = "server starts listening before it is first dialled by client"
OVERLAPS = "no more inputs reach the busy loop of client, server than overlaps allows"
COLLECTED = "the unreferenced task ask of client is never garbage-collected"
SETS = "only one iteration order of each set is tried in libraries"
NO_TICK = "no time passes between timers in client (no tick)"
READINGS = "no property or C code tests the type of a clock reading of client"
SOME_DELAYS = "the clock of client shows only some lengths of a delay (tick adds more)"
HANG_UP = "a handler of server may raise ConnectionError if its client hangs up"


class Client(Program):
    overlaps = 0
    exits_with_main = False

    def __init__(self, run):
        self.run = run

    async def main(self):
        await self.run(self)


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=7)

    async def serve(self, reader, writer):
        if await reader.readline():
            writer.write(b"more than the client reads")
            await reader.read()
        writer.close()


class LateServer(Server):
    async def main(self):
        await asyncio.sleep(1)
        await super().main()


async def ask():
    reader, _writer = await asyncio.open_connection("server", 7)
    await reader.readline()


async def waits_for_an_event(node):
    event = asyncio.Event()
    asyncio.get_running_loop().call_soon(event.set)
    await event.wait()
    node.is_known = node.name in {"client", "server"}


async def handles_a_signal(node):
    signal.signal(signal.SIGTERM, lambda *_: None)


async def handles_a_signal_in_the_loop(node):
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, print)


async def ignores_a_signal(node):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)


async def sleeps_in_a_task(node):
    asyncio.create_task(asyncio.sleep(1))  # noqa: RUF006


async def reads_the_clock(node):
    time.monotonic()


async def builds_a_set(node):
    node.count = sum(1 for _ in {node.name, "other"})


async def iterates_a_constant(node):
    node.count = sum(1 for _ in PEERS)


async def waits_for_a_set(node):
    loop = asyncio.get_running_loop()
    await asyncio.wait([loop.create_future(), loop.create_future()])


async def drops_its_task(node):
    asyncio.create_task(ask())  # noqa: RUF006


async def keeps_its_task(node):
    node.task = asyncio.create_task(ask())


async def keeps_its_task_in_a_global(node):
    BACKGROUND.add(asyncio.create_task(ask()))


async def keeps_its_task_weakly(node):
    WEAK.add(asyncio.create_task(ask()))


async def tries_to_dial(node):
    try:
        _, node.writer = await asyncio.open_connection("server", 7)
    except ConnectionRefusedError:
        return


async def hangs_up(node):
    _, writer = await asyncio.open_connection("server", 7)
    writer.transport.pause_reading()
    writer.write(b"hello\n")
    await asyncio.sleep(1)
    writer.close()


def assumptions(nodes, **options):
    result = check(Network(nodes, transport="tcp", **options))
    assert result.ok
    return result.to_json()["program_assumptions"]


@pytest.mark.parametrize(
    ("run", "expected"),
    sample(
        [
            (waits_for_an_event, []),
            (handles_a_signal, [SIGNALS]),
            (handles_a_signal_in_the_loop, [SIGNALS]),
            (ignores_a_signal, []),
            (sleeps_in_a_task, [NO_TICK]),
            (reads_the_clock, [NO_TICK, READINGS, SOME_DELAYS]),
            (builds_a_set, [SETS]),
            (iterates_a_constant, [SETS]),
            (waits_for_a_set, [SETS]),
        ],
        rows=7,
    ),
)
def test_a_lone_program_gets_only_the_assumptions_that_it_touches(run, expected):
    assert assumptions({"client": Client(run)}) == expected


@pytest.mark.parametrize(
    ("run", "is_named"),
    [
        (drops_its_task, True),
        (keeps_its_task_weakly, True),
        (keeps_its_task, False),
        (keeps_its_task_in_a_global, False),
    ],
)
def test_a_task_is_named_if_the_collector_could_destroy_it(run, is_named):
    assert (COLLECTED in assumptions({"client": Client(run), "server": Server()})) == is_named


def test_the_order_of_starting_is_named_unless_a_refusal_was_explored():
    nodes = {"client": Client(tries_to_dial), "server": Server()}
    assert assumptions(nodes) == [OVERLAPS, START]
    assert START not in assumptions({"client": Client(tries_to_dial), "server": LateServer()})


def test_a_crash_refuses_the_dial_only_in_its_own_network():
    nodes = {"client": Client(tries_to_dial), "server": Server()}
    assert START not in assumptions(nodes, crashes={"server": 1})
    assert START in assumptions(nodes)


def test_a_hang_up_is_named_where_one_was_excused():
    assert HANG_UP in assumptions({"client": Client(hangs_up), "server": Server()})


@pytest.mark.parametrize(("run", "is_named"), [(tries_to_dial, True), (ignores_a_signal, False)])
def test_a_power_cut_is_named_if_a_peer_has_noticed_a_crash(run, is_named):
    assumed = assumptions({"client": Client(run), "server": Server()}, crashes={"server": 1})
    assert any("peers learn of every crash of server" in each for each in assumed) == is_named


@pytest.mark.parametrize(("target", "is_named"), [("drafts/new", False), ("new", True)])
def test_one_file_system_is_named_for_a_rename_between_folders(target, is_named):
    async def renames(node):
        os.makedirs("drafts/old")
        os.rename("drafts/old", target)

    assumed = assumptions({"client": Client(renames)})
    assert any("one file system" in each for each in assumed) == is_named


@pytest.mark.parametrize("is_late", [False, True])
def test_the_start_of_a_receiver_is_named_unless_a_datagram_came_too_early(is_late):
    async def announces(node):
        socket.socket(type=socket.SOCK_DGRAM).sendto(b"x", ("server", 7))

    async def answers(node):
        if is_late:
            await asyncio.sleep(1)
        sock = socket.socket(type=socket.SOCK_DGRAM)
        sock.setblocking(False)
        sock.bind(("", 7))
        sock.sendto(*await asyncio.get_running_loop().sock_recvfrom(sock, 1))

    assumed = assumptions({"client": Client(announces), "server": Client(answers)})
    started = "server has started before the first datagram from client arrives"
    assert [each for each in assumed if "first datagram" in each] == ([] if is_late else [started])


def test_every_form_of_a_verdict_has_one_merged_list():
    result = check(Network({name: Client(handles_a_signal) for name in "ab"}))
    line = SIGNALS.replace("client", "a, b")
    assert [each.code for each in result.doubts] == ["idle-network"]  # a gap is no doubt
    assert result.heading()[1] == "programs a, b: overlaps=0"
    assert result.heading()[3:] == [
        "assumes:",
        "  - FIFO links, which lose messages only when they are down",
        f"  - {line}",
    ]
    assert without_lists(result.heading())[3:] == [
        f"assumes: FIFO links, which lose messages only when they are down; {line}"
    ]
    assert line in stated_phrases(result.to_json())
