"""What the sockets of programs do in a network: orders, faults, names and limits."""

import asyncio
import socket

import pytest

from roamcheck import Inject, LinkDown, Network, Program, check
from roamcheck.nodes.errors import ModelError

pytestmark = pytest.mark.integration


class Scripted(Program):
    """Runs a function of this module. Its result, or the name of its error, becomes `result`."""

    overlaps = 0
    result = None

    def __init__(self, script, **settings):
        self.script = script
        self.log = []
        vars(self).update(settings)

    async def main(self):
        try:
            self.result = await self.script(self)
        except OSError as error:
            self.result = type(error).__name__


def network(client, server, hosts=None, **options):
    nodes = {"client": Scripted(client, hosts=hosts or {}), "server": Scripted(server)}
    return Network(nodes, **{"transport": "tcp", **options})


def assert_outcomes(expected, observe, *scripts, **options):
    """Assert that `observe(client, server)` is one of `expected` at rest, and can be each."""

    def is_expected(client, server):
        return observe(client, server) in expected

    def reaches(number, outcome):
        def has_outcome(client, server):
            return observe(client, server) == outcome

        has_outcome.__name__ = f"outcome_{number}"
        return has_outcome

    each = [reaches(*pair) for pair in enumerate(expected)]
    result = check(network(*scripts, when_quiescent=[is_expected], sometimes=each, **options))
    assert result.ok, result


def result(client, server):
    return client.result


def log(client, server):
    return server.log


async def record(node):
    async def serve(reader, writer):
        node.log.append(await reader.read())
        writer.close()

    await asyncio.start_server(serve, port=80)


async def greet(node):
    def serve(reader, writer):
        writer.write(b"hello")
        node.writer = writer

    await asyncio.start_server(serve, port=80)


async def echo(node):
    async def serve(reader, writer):
        try:
            while data := await reader.read(9):
                writer.write(data)
        except ConnectionError:
            pass
        writer.close()

    await asyncio.start_server(serve, port=80)


async def idle(node):
    pass


async def ask(streams):
    reader, writer = streams
    writer.write(b"x")
    try:
        return await reader.read(9)
    except ConnectionError:
        return "reset"


async def ask_once(node):
    node.streams = await asyncio.open_connection("server", 80)
    return await ask(node.streams)


# ---- connections ---------------------------------------------------------------------------------


async def send_two(node):
    for word in b"old", b"new":
        _, writer = await asyncio.open_connection("server", 80)
        writer.write(word)
        writer.close()


def test_a_later_connection_can_overtake_an_earlier_one():
    assert_outcomes([[b"old", b"new"], [b"new", b"old"]], log, send_two, record)


def test_a_disconnect_breaks_one_socket_of_a_pool():
    async def pool(node):
        node.pool = [await asyncio.open_connection("server", 80) for _ in range(2)]
        return [await ask(streams) for streams in node.pool]

    expected = [[b"x", b"x"], ["reset", b"x"], [b"x", "reset"]]
    assert_outcomes(expected, result, pool, echo, disconnects=1)


def test_a_crash_looks_like_an_end_of_file_or_a_reset():
    expected = [b"x", b"", "reset", "ConnectionRefusedError"]
    assert_outcomes(expected, result, ask_once, echo, crashes={"server": 1})


def test_a_partition_can_leave_a_reader_waiting_for_ever():
    async def listen(node):
        reader, node.writer = await asyncio.open_connection("server", 80)
        return await reader.read(9)

    assert_outcomes([b"hello", "TimeoutError", None], result, listen, greet, partitions=1)


def test_a_connection_is_refused_until_the_server_listens():
    async def late(node):
        await asyncio.sleep(1)
        await echo(node)

    assert_outcomes([b"x", "ConnectionRefusedError"], result, ask_once, late)


def test_concurrent_dials_are_answered_in_any_order():
    async def dial_two(node):
        async def dial(label):
            _, writer = await asyncio.open_connection("server", 80)
            node.log.append(label)
            writer.close()

        await asyncio.gather(dial(1), dial(2))
        return node.log

    assert_outcomes([[1, 2], [2, 1]], result, dial_two, record)


@pytest.mark.parametrize("port", [80, 81])
def test_a_client_that_reconnects_for_ever_has_finitely_many_states(port):
    async def answer(node):
        await asyncio.start_server(lambda reader, writer: writer.close(), port=80)

    async def poll(node):
        while True:
            try:
                reader, writer = await asyncio.open_connection("server", port)
            except ConnectionRefusedError:
                continue
            await reader.read()
            writer.close()

    assert "PASSED" in str(check(network(poll, answer), max_states=2_000))


def test_a_limit_on_connections_bounds_the_verdict():
    def is_short(server):
        return len(server.log) <= 2

    text = str(check(network(send_two, record, connections=1, always=[is_short])))
    assert "holds (bounded)" in text
    assert "connections=1" in text


def test_a_write_to_a_closed_socket_fails_in_the_end():
    async def hang_up(node):
        await asyncio.start_server(lambda reader, writer: writer.close(), port=80)

    async def write_for_ever(node):
        reader, writer = await asyncio.open_connection("server", 80)
        await reader.read()
        while True:
            writer.write(b"x")
            await writer.drain()
            await asyncio.sleep(1)

    def fails(client):
        return client.result is not None

    assert check(network(write_for_ever, hang_up, eventually_always=[fails])).ok


@pytest.mark.parametrize(("seconds", "expected"), [(5, ["done"]), (3, ["done", "TimeoutError"])])
def test_each_segment_takes_the_latency(seconds, expected):
    async def hang_up(node):
        await asyncio.start_server(lambda reader, writer: writer.close(), port=80)

    async def wait_for_end(node):  # three segments to connect, and one to close
        async with asyncio.timeout(seconds):
            reader, node.writer = await asyncio.open_connection("server", 80)
            await reader.read()
        return "done"

    def is_expected(client):
        return client.result in (None, *expected)

    def has_last(client):
        return client.result == expected[-1]

    nodes = {"client": Scripted(wait_for_end, tick=1), "server": Scripted(hang_up, tick=1)}
    options = {"always": [is_expected], "sometimes": [has_last]}
    assert check(Network(nodes, transport="tcp", latency=1, **options)).ok


async def leave_unread(node):
    with socket.socket() as sock:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, ("server", 80))
        await asyncio.sleep(1)


@pytest.mark.parametrize("is_own_task", [True, False])
def test_only_its_own_handler_may_end_with_a_client_s_reset(is_own_task):
    async def careless(node):
        async def serve(reader, writer):
            writer.write(b"hello")
            node.writer = writer
            if is_own_task:
                await reader.read()
            else:
                asyncio.get_running_loop().create_task(reader.read())

        await asyncio.start_server(serve, port=80)

    assert check(network(leave_unread, careless)).ok == is_own_task


# ---- datagrams -----------------------------------------------------------------------------------


class Collector(asyncio.DatagramProtocol):
    def __init__(self, log):
        self.log = log

    def datagram_received(self, data, address):
        self.log.append(data)

    def error_received(self, error):
        self.log.append(type(error).__name__)


async def collect(node):
    loop = asyncio.get_running_loop()
    await loop.create_datagram_endpoint(lambda: Collector(node.log), ("0.0.0.0", 9))


async def send_datagrams(node):
    await asyncio.sleep(0)
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
        lambda: Collector(node.log), remote_addr=("server", 9)
    )
    transport.sendto(b"a")
    transport.sendto(b"b")


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, [b"ab"]),
        ({"losses": 1}, [b"ab", b"a", b"b"]),
        ({"duplicates": 1}, [b"ab", b"aab", b"abb"]),
        ({"order": "any"}, [b"ab", b"ba"]),
        ({"transport": "tcp"}, [b"ab", b"ba"]),
    ],
    ids=str,
)
def test_datagrams_suffer_the_faults_of_the_network(options, expected):
    def received(client, server):
        return b"".join(server.log)

    options = {"transport": "link", **options}
    assert_outcomes(expected, received, send_datagrams, collect, **options)


def test_a_datagram_for_a_closed_port_may_be_reported():
    def errors(client, server):
        return client.log[:1]

    expected = [[], ["ConnectionRefusedError"]]
    assert_outcomes(expected, errors, send_datagrams, idle, transport="link")


# ---- names ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("host", "hosts", "expected"),
    [
        ("server", {}, "10.0.0.2"),
        ("10.0.0.2", {}, "10.0.0.2"),
        ("DB.example.com.", {"db.example.com": "server"}, "10.0.0.2"),
        ("server", {"192.0.2.7": "server"}, "192.0.2.7"),
        ("127.0.0.1", {"localhost": "server"}, "127.0.0.1"),
        ("localhost", {"127.0.0.1": "server"}, "127.0.0.1"),
        ("::1", {"localhost": "server"}, "::1"),
        ("localhost", {}, "ConnectionRefusedError"),
        ("nobody", {}, "gaierror"),
        ("192.0.2.8", {}, "OSError"),
    ],
)
def test_a_host_is_resolved(host, hosts, expected):
    async def peer(node):
        _, node.writer = await asyncio.open_connection(host, 80)
        return node.writer.get_extra_info("peername")[0]

    assert_outcomes([expected], result, peer, greet, hosts=hosts)


def test_open_connections_of_one_client_have_different_addresses():
    async def remember(node):
        def serve(reader, writer):
            node.log.append(writer)

        await asyncio.start_server(serve, port=80)

    def addresses(client, server):
        return len({writer.get_extra_info("peername") for writer in server.log})

    assert_outcomes([2], addresses, send_two, remember)


# ---- refusals ------------------------------------------------------------------------------------


def udp():
    return socket.socket(type=socket.SOCK_DGRAM)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda: socket.socket(type=socket.SOCK_RAW), "SOCK_RAW is not modelled"),
        (lambda: socket.socket().makefile(), r"socket\.makefile\(\) at test_sockets"),
        (lambda: socket.socket().connect(("server", 80)), "it blocks the event loop"),
        (lambda: udp().recv(1), "it blocks the event loop"),
        (lambda: udp().sendto(b"", ("<broadcast>", 9)), "broadcast and multicast"),
        (lambda: udp().setsockopt(0, socket.IP_ADD_MEMBERSHIP, b""), "multicast"),
        (lambda: asyncio.get_running_loop().add_reader(0, int), "real file descriptors"),
    ],
)
def test_what_is_not_modelled_is_refused(call, message):
    async def script(node):
        call()

    with pytest.raises(ModelError, match=message):
        check(network(script, idle))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"transport": "link"}, r'needs Network\(transport="tcp"\)'),
        ({"hosts": {"db": "sever"}}, "name one of client, server"),
        ({"moves": [Inject("server", "hi")]}, "a Program has only sockets"),
        ({"moves": [LinkDown("client", "server")]}, "use disconnects or Partition"),
    ],
)
def test_an_unfit_network_is_refused(options, message):
    with pytest.raises(ModelError, match=message):
        check(network(ask_once, echo, **options))
