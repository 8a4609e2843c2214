"""What a user calls one delay or one fault is one deviation, wherever it ends."""

import asyncio
import socket
from contextlib import suppress

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live.ending import EXECUTION, QUIET


@pytest.fixture(autouse=True)
def short_executions(monkeypatch):
    monkeypatch.setattr(EXECUTION, "steps", 120)
    monkeypatch.setattr(EXECUTION, "last_step", 120)
    monkeypatch.setattr(QUIET, "seconds", 4)


class Script(Program):
    def __init__(self, work, *arguments, overlaps=0):
        self.work = work
        self.arguments = arguments
        self.overlaps = overlaps
        self.log = []

    async def main(self):
        await self.work(self.log, *self.arguments)


def run(nodes, log, level=1, **options):
    """Look for an execution in which the log of `a` is `log`."""

    def differs(a):
        return a.log != log

    network = Network(nodes, transport="tcp", always=[differs], **options)
    return check(network, deviations=level, first=True)["differs"]


def assert_one_deviation(nodes, log, **options):
    found = run(nodes, log, **options)
    assert found.failed
    assert len(found.trace.deviations) == 1
    return found.trace


async def echo(log):
    async def serve(reader, writer):
        with suppress(ConnectionError):
            while line := await reader.readline():
                log.append(line.strip().decode())
                writer.write(line)

    await asyncio.start_server(serve, port=80)


async def say(_, start, *words, host="a"):
    await asyncio.sleep(start)
    reader, writer = await asyncio.open_connection(host, 80)
    for word in words:
        writer.write(f"{word}\n".encode())
        await reader.readline()


def test_a_late_message_lands_between_two_inputs():
    nodes = {"a": Script(echo), "b": Script(say, 0, "late"), "c": Script(say, 1, "get", "put")}
    assert_one_deviation(nodes, ["get", "late", "put"])


@pytest.mark.parametrize("ending", ["end of file", "reset"])
@pytest.mark.parametrize("refusals", [0, 3])
def test_a_crash_shows_in_both_ways_and_ends_in_any_round(ending, refusals):
    async def reconnect(log):
        with suppress(OSError):
            reader, _writer = await asyncio.open_connection("b", 80)
            try:
                await reader.read()
                log.append("end of file")
            except ConnectionError:
                log.append("reset")
            for attempt in range(5 if log == [ending] else 0):
                with suppress(ConnectionRefusedError):
                    await asyncio.sleep(1)
                    await asyncio.open_connection("b", 80)
                    return log.append(attempt)

    nodes = {"a": Script(reconnect), "b": Script(echo)}
    assert_one_deviation(nodes, [ending, refusals], crashes={"b": 1})


def test_an_outage_ends_between_attempts_that_do_not_pause():
    async def insist(log):
        for _ in range(4):
            with suppress(OSError):
                await asyncio.open_connection("b", 80)
                return log.append("connected")
            log.append("refused")

    nodes = {"a": Script(insist), "b": Script(echo)}
    assert_one_deviation(nodes, ["refused", "refused", "connected"], crashes={"b": 1})


@pytest.mark.parametrize("requests", [1, 10**9])
def test_a_delay_ends_in_any_round_of_a_retry_loop(requests):
    async def ask(log):
        reader, writer = await asyncio.open_connection("b", 80)
        for _ in range(requests):
            writer.write(b"ping\n")
            for misses in range(5):
                with suppress(TimeoutError):
                    await asyncio.wait_for(reader.readline(), 0.5)
                    log[:] = [misses]
                    break
            await asyncio.sleep(20)

    assert_one_deviation({"a": Script(ask), "b": Script(echo)}, [3])


@pytest.mark.parametrize("is_numbered", [False, True])
def test_new_work_in_a_late_round_is_delayed(is_numbered):
    async def poll(log):
        reader, writer = await asyncio.open_connection("b", 80)
        for number in range(10**9):
            await asyncio.sleep(1)
            job = "pay" if number == 6 else f"peek {number if is_numbered else ''}"
            writer.write(f"{job}\n".encode())
            try:
                await asyncio.wait_for(reader.readline(), 0.5)
            except TimeoutError:
                return log.append(job)

    assert_one_deviation({"a": Script(poll), "b": Script(echo)}, ["pay"])


class Replies(asyncio.Protocol):
    """Logs each read at once, and again when the loop has gone round."""

    def __init__(self, log):
        self.log = log

    def data_received(self, data):
        busy(self.log, " ".join(data.decode().split()))


def busy(log, word):
    log.append(word)
    asyncio.get_running_loop().call_soon(log.append, f"{word} done")


async def request(log, word):
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_connection(lambda: Replies(log), "b", 80)
    transport.write(f"{word}\n".encode())
    return transport


def test_a_late_reply_reaches_a_loop_that_is_busy_with_a_timer():
    async def ask(log):
        def expire():
            log.append("timer")
            loop.call_soon(loop.call_soon, log.append, "timer done")

        loop = asyncio.get_running_loop()
        await request(log, "x")
        loop.call_later(2, expire)

    nodes = {"a": Script(ask, overlaps=1), "b": Script(echo)}
    trace = assert_one_deviation(nodes, ["timer", "x", "timer done", "x done"])
    assert "and arrives while a is still busy with a's 2 s timer" in " ".join(str(trace).split())


@pytest.mark.parametrize("order", ["xy", "yx"])
def test_a_delay_brings_two_replies_together(order):
    async def ask(log):
        await request(log, "x")
        await asyncio.sleep(1)
        await request(log, "y")

    nodes = {"a": Script(ask, overlaps=1), "b": Script(echo)}
    assert_one_deviation(nodes, [*order, *(f"{word} done" for word in order)])


def test_a_delay_joins_two_replies_in_one_read():
    async def ask(log):
        transport = await request(log, "x")
        await asyncio.sleep(1)
        transport.write(b"y\n")

    assert_one_deviation({"a": Script(ask), "b": Script(echo)}, ["x y", "x y done"])


def test_a_timer_that_a_late_message_starts_falls_between_two_others():
    async def grant(log):
        async def serve(reader, _):
            await reader.readline()
            loop.call_later(0.5, log.append, "expired")

        loop = asyncio.get_running_loop()
        loop.call_later(1, log.append, "first")
        loop.call_later(1.1, log.append, "second")
        await asyncio.start_server(serve, port=80)

    nodes = {"a": Script(grant), "b": Script(say, 0, "lock")}
    assert_one_deviation(nodes, ["first", "expired", "second"])


@pytest.mark.parametrize("protocol", ["tcp", "udp"])
def test_a_timeout_that_has_waited_for_a_slow_start_is_not_overdue(protocol):
    class Echo(asyncio.DatagramProtocol):
        def connection_made(self, transport):
            self.datagram_received = transport.sendto

    async def start_slowly(log):
        await asyncio.sleep(2)
        await echo(log)
        await asyncio.get_running_loop().create_datagram_endpoint(Echo, ("0.0.0.0", 80))

    async def ask(log):
        loop = asyncio.get_running_loop()
        timer = loop.call_later(1, log.append, "timeout")
        if protocol == "tcp":
            await say(log, 0, "x", "y", host="b")
        else:
            sock = socket.socket(type=socket.SOCK_DGRAM)
            sock.setblocking(False)
            await loop.sock_sendto(sock, b"x", ("b", 80))
            await loop.sock_recv(sock, 1)
        timer.cancel()

    assert run({"a": Script(ask), "b": Script(start_slowly)}, ["timeout"], level=0).ok


def test_no_connection_is_served_while_a_timer_is_overdue():
    async def expiring(log):
        asyncio.get_running_loop().call_later(1, log.append, "expired")
        await echo(log)

    assert run({"a": Script(expiring), "b": Script(say, 5, "use")}, ["use"]).ok
