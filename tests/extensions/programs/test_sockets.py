"""What the sockets of programs do in a network: orders, faults, names and limits."""

import asyncio
import re
import socket
from contextlib import suppress

import pytest

from roamcheck import ALL, Inject, LinkDown, Network, Partition, Program, check
from roamcheck.nodes.errors import ModelError
from support.tables import sample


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


def network(client, server, hosts=None, settings=None, **options):
    """`settings` are those of the client."""
    client = Scripted(client, hosts=hosts or {}, **settings or {})
    nodes = {"client": client, "server": Scripted(server)}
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

    expected = [[b"x", b"x"], ["reset", b"x"], [b"x", "reset"], [b"", b"x"], [b"x", b""]]
    assert_outcomes(expected, result, pool, echo, disconnects=1)


def test_a_crash_looks_like_an_end_of_file_or_a_reset():
    expected = [b"x", b"", "reset", "ConnectionRefusedError"]
    assert_outcomes(expected, result, ask_once, echo, crashes={"server": 1})


def test_a_partition_can_leave_a_reader_waiting_for_ever():
    async def listen(node):
        reader, node.writer = await asyncio.open_connection("server", 80)
        return await reader.readexactly(5)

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


# ---- large writes --------------------------------------------------------------------------------


def serving(handle, **options):
    async def main(node):
        async def serve(reader, writer):
            node.writer = writer
            node.log.append(await handle(reader, writer))

        await asyncio.start_server(serve, port=80, **options)

    return main


def sending(*writes):
    async def main(node):
        _, writer = await asyncio.open_connection("server", 80)
        for data in writes:
            writer.write(data)
            await writer.drain()
        writer.close()
        return "sent"

    return main


async def dial():
    sock = socket.socket()
    sock.setblocking(False)
    await asyncio.get_running_loop().sock_connect(sock, ("server", 80))
    return sock


async def never_accept(node):
    node.listener = socket.create_server(("", 80))


async def count_one_read(reader, writer):
    """Read as a library does, so that only the sender splits."""
    first = await reader.readexactly(1)
    return len(first + reader._buffer)


@pytest.mark.parametrize(
    ("size", "settings", "expected"),
    sample(
        [
            (1_448, {}, [1_448]),
            (3_000, {}, [3_000, 1_448, 2_999]),
            (3_000, {"tcp_segment": ALL}, [3_000]),
            (4, {"tcp_segment": 1}, [1, 2, 3, 4]),
            (70_000, {}, [65_536, 1_448]),
        ],
        rows=2,
    ),
    ids=str,
)
def test_one_read_may_get_a_part_of_a_write(size, settings, expected):
    scripts = sending(b"x" * size), serving(count_one_read)
    assert_outcomes([[each] for each in expected], log, *scripts, settings=settings)


def test_only_one_write_is_split():
    async def reads(reader, writer):
        return len([None async for _ in chunks(reader)])

    async def chunks(reader):
        while data := await reader.read(9):
            yield data

    scripts = sending(b"ab", b"cd"), serving(reads)
    # Beside that write, one read is cut short.
    assert_outcomes([[1], [2], [3], [4]], log, *scripts, settings={"tcp_segment": 1})


@pytest.mark.parametrize(("settings", "expected"), [({}, [3]), ({"tcp_segment": 1}, [1, 2, 3])])
def test_a_write_to_localhost_is_split_only_on_request(settings, expected):
    async def both(node):
        with socket.create_server(("", 80)) as listener:
            _, node.writer = await asyncio.open_connection("127.0.0.1", 80)
            node.writer.write(b"abc")
            return len(listener.accept()[0].recv(9))

    assert_outcomes(expected, result, both, idle, settings=settings)


def test_a_long_transfer_arrives_in_order_and_in_few_states():
    def states(size):
        data = (b"0123456789a" * size)[:size]

        async def compare(reader, writer):
            return await reader.readexactly(size) == data

        def has_arrived(server):
            return server.log == [True]

        outcome = check(network(sending(data), serving(compare), when_quiescent=[has_arrived]))
        assert outcome.ok, outcome
        return int(re.search(r"all (\d+) states", str(outcome))[1])

    assert states(2_000_000) < 2 * states(200_000)


@pytest.mark.parametrize(
    ("writes", "expected"),
    [
        ([b"x" * 65_536, b"x" * 30_000], "sent"),
        ([b"x" * 200_000], None),
        ([b"x" * 1_000] * 200, None),
    ],
    ids=["within asyncio's buffer", "one write", "many writes"],
)
def test_drain_waits_for_a_peer_that_does_not_read(writes, expected):
    assert_outcomes([expected], result, sending(*writes), never_accept)


def test_small_writes_in_separate_steps_fill_the_window():
    async def trickle(node):
        node.sock = await dial()
        for _ in range(4):
            node.sock.send(b"xx")
            await asyncio.sleep(1)
        return "sent"

    def is_blocked(client):
        return client.result == "BlockingIOError"

    nodes = {"client": Scripted(trickle), "server": Scripted(never_accept, tcp_window=4)}
    outcome = check(Network(nodes, transport="tcp", sometimes=[is_blocked]))
    assert outcome.ok, outcome
    assert "tcp_window=4" in str(outcome)


@pytest.mark.parametrize(("buffer", "expected"), [(1, 4_608), (4_096, 8_192), (1 << 20, 65_536)])
def test_send_takes_a_part(buffer, expected):
    async def send(node):
        with await dial() as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, buffer)
            return sock.send(b"x" * 100_000)

    assert_outcomes([expected], result, send, never_accept)


@pytest.mark.parametrize("style", ["sock_sendall", "writelines", "sendfile"])
def test_a_slow_reader_gets_everything(style, tmp_path):
    data = b"x" * 70_000
    path = str(tmp_path / "data")
    (tmp_path / "data").write_bytes(data)

    async def send(node):
        loop = asyncio.get_running_loop()
        sock = await dial()
        if style == "writelines":
            _, writer = await asyncio.open_connection(sock=sock)
            writer.writelines([data[:9], data[9:]])
            return writer.close()
        with sock, open(path, "rb") as file:
            is_file = style == "sendfile"
            await (loop.sock_sendfile(sock, file) if is_file else loop.sock_sendall(sock, data))

    async def read_slowly(reader, writer):
        for _ in range(2):
            await asyncio.sleep(1)
            await reader.readexactly(35_000)
        return await reader.read()

    scripts = send, serving(read_slowly, limit=1_024)
    assert_outcomes([[b""]], log, *scripts, settings={"tcp_segment": ALL})


@pytest.mark.parametrize("is_local", [False, True])
@pytest.mark.parametrize("reads_meanwhile", [False, True])
def test_two_peers_that_write_first_wait_for_each_other(reads_meanwhile, is_local):
    async def exchange(reader, writer):
        writer.write(b"x" * 200)
        writer.transport.set_write_buffer_limits(0)
        if not reads_meanwhile:
            await writer.drain()
        await reader.readexactly(200)
        await writer.drain()
        return "done"

    async def client(node):
        if not is_local:
            return await exchange(*await asyncio.open_connection("server", 80, limit=1))
        ends = [await asyncio.open_connection(sock=s, limit=1) for s in socket.socketpair()]
        return (await asyncio.gather(*(exchange(*end) for end in ends)))[0]

    nodes = {"client": client, "server": serving(exchange, limit=1)}
    nodes = {name: Scripted(script, tcp_window=16) for name, script in nodes.items()}

    def is_expected(client):
        return client.result == ("done" if reads_meanwhile else None)

    network = Network(nodes, transport="tcp", when_quiescent=[is_expected])
    assert check(network, accept=["idle-network"] if is_local else []).ok


@pytest.mark.parametrize("is_copied", [False, True])
def test_a_subscriber_can_join_while_a_broadcast_drains(is_copied):
    async def broadcast(node):
        async def serve(reader, writer):
            writers[len(writers)] = writer
            for each in [*writers.values()] if is_copied else writers.values():
                each.transport.set_write_buffer_limits(0)
                each.write(b"news")
                await each.drain()

        writers = {}
        await asyncio.start_server(serve, port=80)

    async def subscribe(node):
        node.streams = [await asyncio.open_connection("server", 80) for _ in range(2)]

    assert check(network(subscribe, broadcast, settings={"tcp_window": 3})).ok == is_copied


@pytest.mark.parametrize(("unread", "expected"), [(0, [3_000]), (1, [3_000, 2 * 1_448, 1_448, 0])])
def test_a_reset_may_cut_off_a_large_write(unread, expected):
    async def answer(node):
        loop = asyncio.get_running_loop()
        with socket.create_server(("", 80)) as listener:
            listener.setblocking(False)
            with (await loop.sock_accept(listener))[0] as sock:
                for _ in range(3 - unread):
                    await loop.sock_recv(sock, 1)
                await loop.sock_sendall(sock, b"x" * 3_000)

    async def fetch(node):
        size = 0
        with await dial() as sock, suppress(ConnectionResetError):
            sock.send(b"GET")
            while data := await asyncio.get_running_loop().sock_recv(sock, 9_000):
                size += len(data)
        return size

    assert_outcomes(expected, result, fetch, answer)


@pytest.mark.parametrize("value", [0, 1.5, None])
def test_a_size_must_be_a_positive_integer(value):
    with pytest.raises(ModelError, match="tcp_window must be a positive number of bytes or ALL"):
        check(network(idle, idle, settings={"tcp_window": value}))


# ---- partitions ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "remedy", sample(["none", "TCP_USER_TIMEOUT", "SO_KEEPALIVE", "timeout"], rows=3)
)
def test_a_reader_learns_of_a_partition_only_by_keepalive_or_a_timeout(remedy):
    async def wait(node):
        node.sock = await dial()
        node.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, remedy == "SO_KEEPALIVE")
        node.sock.setsockopt(socket.IPPROTO_TCP, 18, 1_000 * (remedy == "TCP_USER_TIMEOUT"))
        async with asyncio.timeout(5 if remedy == "timeout" else None):
            return await asyncio.get_running_loop().sock_recv(node.sock, 1)

    async def answer(reader, writer):
        await asyncio.sleep(1)
        writer.write(b"x")

    def ends(client):
        return client.result is not None

    moves = [Partition("client", "server")]
    outcome = check(network(wait, serving(answer), moves=moves, eventually_always=[ends]))
    assert outcome.ok == (remedy in ("SO_KEEPALIVE", "timeout")), outcome


def test_a_write_into_a_partition_arrives_after_it_heals_or_fails():
    async def ask_later(node):
        node.streams = await asyncio.open_connection("server", 80)
        await asyncio.sleep(1)
        return await ask(node.streams)

    # Without an answer only if the request was acknowledged, and the server has given up.
    expected = [b"x", b"", "TimeoutError", "reset", None]
    assert_outcomes(expected, result, ask_later, tolerant_echo, partitions=1)


async def tolerant_echo(node):
    async def handle(reader, writer):
        with suppress(OSError):
            writer.write(await reader.read(9))

    await serving(handle)(node)


# ---- ports ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_a_new_socket_does_not_get_the_port_of_the_last_one(kind):
    async def reopen(node):
        while True:
            with socket.socket(type=kind) as sock:
                sock.bind(("", 0))
                assert sock.getsockname()[1] != node.result
                node.result = sock.getsockname()[1]
            await asyncio.sleep(1)

    assert "PASSED" in str(check(network(reopen, idle), max_states=20))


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
    sample(
        [
            ({}, [b"ab"]),
            ({"losses": 1}, [b"ab", b"a", b"b"]),
            ({"duplicates": 1}, [b"ab", b"aab", b"abb"]),
            ({"order": "any"}, [b"ab", b"ba"]),
            ({"transport": "tcp"}, [b"ab", b"ba"]),
        ],
        rows=4,
    ),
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
    sample(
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
        rows=4,
        seed=1,
    ),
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
        (lambda: udp().setsockopt(0, 39, bytes(12)), "this multicast option"),  # names a source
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
