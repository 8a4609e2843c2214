"""C libraries that dial by themselves are stopped before a listener hears of them."""

import re
import select
import socket
import subprocess
import sys
import textwrap
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec

import pytest

from support.tables import sample

PRELUDE = """\
import asyncio, ctypes, os, socket, struct, time
from dataclasses import dataclass
from roamcheck import *
PORT = {port}
DSN = f"host=127.0.0.1 port={{PORT}} user=u dbname=d connect_timeout=2 sslmode=disable"
ADDRESS = f"127.0.0.1:{{PORT}}"
RAW_ADDRESS = struct.pack("H", socket.AF_INET) + struct.pack("!H4B8x", PORT, 127, 0, 0, 1)
async def stub(node, *args, **kwargs):
    pass
{setup}
{prefix}def dial():
{call}
"""
KINDS = {
    "program": """
class App(Program):
    stubs = {stubs}
    async def main(self):
        if asyncio.iscoroutine(result := dial()):
            await result
def model():
    return Network({{"app": App()}}, transport="tcp", harmless={harmless})
""",
    "class": """
class App(Node):
    stubs = {stubs}
    def start(self):
        dial()
    def receive(self, sender, message):
        pass
def model():
    return Network({{"app": App()}}, harmless={harmless})
""",
    "frozen": """
@dataclass(frozen=True)
class App:
    def start(self):
        dial()
        return self, []
    def receive(self, sender, message):
        return self, []
def model():
    return Network({{"app": App()}}, harmless={harmless})
""",
    # Only a later execution dials, in code that the guards have already seen.
    "deviation": """
class App(Program):
    async def main(self):
        for _ in range(3):
            await asyncio.sleep(1)
            if self.choose([False, True]):
                dial()
def model():
    return Network({{"app": App()}}, transport="tcp", harmless={harmless})
""",
    "property": """
class App(Node):
    def receive(self, sender, message):
        pass
def is_fine(app):
    dial()
    return True
def model():
    return Network({{"app": App()}}, always=[is_fine], harmless={harmless})
""",
}
C_SOCKET = "LIBC = ctypes.CDLL('libc.so.6'); FD = LIBC.socket(2, 1, 0)"
C_CONNECT = "LIBC.connect(FD, RAW_ADDRESS, 16)"
GREETING = [
    (b"R", bytes(4)),
    (b"S", b"client_encoding\0UTF8\0"),
    (b"S", b"DateStyle\0ISO\0"),
    (b"S", b"server_version\00015.0\0"),
    (b"Z", b"I"),
]
KAFKA = "{'bootstrap.servers': ADDRESS, 'group.id': 'g', 'log_level': 0}"
ZMQ = "import zmq, zmq.asyncio; CONTEXT = zmq.Context()"
# By name: the package, what the model does at import, its call, and the name in the refusal.
DIALS = {
    "psycopg": ("psycopg", "import psycopg", "psycopg.connect(DSN)", "psycopg.connect"),
    "psycopg in ctypes": (
        "psycopg",
        "os.environ['PSYCOPG_IMPL'] = 'python'; from psycopg import connect",
        "connect(DSN)",
        "dials.connect",
    ),
    "psycopg async": (
        "psycopg",
        "import psycopg",
        "await psycopg.AsyncConnection.connect(DSN)",
        "psycopg.AsyncConnection.connect",
    ),
    "psycopg2": ("psycopg2", "import psycopg2", "psycopg2.connect(DSN)", "psycopg2.connect"),
    "mysqlclient": (
        "MySQLdb",
        "import MySQLdb",
        "MySQLdb.connect(host='127.0.0.1', port=PORT, connect_timeout=2)",
        "MySQLdb.connect",
    ),
    "pymssql": (
        "pymssql",
        "import pymssql",
        "pymssql.connect('127.0.0.1', 'u', 'p', port=PORT, login_timeout=2)",
        "pymssql.connect",
    ),
    "grpc": ("grpc", "import grpc", "grpc.insecure_channel(ADDRESS)", "grpc.insecure_channel"),
    "grpc.aio": (
        "grpc",
        "import grpc",
        "grpc.aio.insecure_channel(ADDRESS)",
        "grpc.aio.insecure_channel",
    ),
    "grpc channel from import": (
        "grpc",
        "import grpc; CALL = grpc.insecure_channel(ADDRESS).unary_unary('/a/b')",
        "CALL(b'', timeout=1)",
        "dials.CALL",
    ),
    "kafka": (
        "confluent_kafka",
        "import confluent_kafka",
        f"confluent_kafka.Consumer({KAFKA})",
        "confluent_kafka.Consumer",
    ),
    "zmq": (
        "zmq",
        f"{ZMQ}; S = CONTEXT.socket(zmq.PUSH)",
        "S.connect(f'tcp://{ADDRESS}')",
        "zmq.Socket.connect",
    ),
    "zmq.asyncio": (
        "zmq",
        ZMQ,
        "zmq.asyncio.Context().socket(zmq.PUSH).connect(f'tcp://{ADDRESS}')",
        "zmq.sugar.socket.Socket.connect",
    ),
    "curl_cffi": (
        "curl_cffi",
        "import curl_cffi",
        "curl_cffi.get(f'http://{ADDRESS}', timeout=2, proxy='')",
        "curl_cffi.get",
    ),
}
# These need no stub by name, or have none.
OTHER_DIALS = {
    "ctypes": ("ctypes", C_SOCKET, C_CONNECT),
    "endless retries": ("ctypes", C_SOCKET, f"while {C_CONNECT}:\n    pass"),
    "first imported in a step": ("psycopg2", "", "import psycopg2\npsycopg2.connect(DSN)"),
    "kafka first imported in a step": (
        "confluent_kafka",
        "",
        f"import confluent_kafka\nconfluent_kafka.Producer({KAFKA})",
    ),
    "psycopg pool": (
        "psycopg_pool",
        "import psycopg_pool",
        "await psycopg_pool.AsyncConnectionPool(DSN, open=False).open(wait=True)",
    ),
    "pycurl": (
        "pycurl",
        "import pycurl",
        "c = pycurl.Curl(); c.setopt(c.URL, ADDRESS); c.setopt(c.PROXY, '')\n"
        "c.setopt(c.TIMEOUT, 2); c.perform()",
    ),
    "a library's new thread": (
        "pynng",
        "import pynng",
        "pynng.Push0().dial(f'tcp://{ADDRESS}', block=False)",
    ),
    "pynng": ("pynng", "import pynng", "pynng.Push0().dial(f'tcp://{ADDRESS}', block=True)"),
}
# By name: the package, how the model connects at import, and how a step sends the word "secret".
SENDS = {
    "ctypes": ("ctypes", f"{C_SOCKET}; {C_CONNECT}", "LIBC.send(FD, b'secret', 6, 0)"),
    "zmq": (
        "zmq",
        f"{ZMQ}; S = CONTEXT.socket(zmq.STREAM); S.linger = 0; S.connect(f'tcp://{{ADDRESS}}')\n"
        "PEER = S.recv_multipart()[0]",
        "S.send_multipart([PEER, b'secret'])",
    ),
    "kafka": (
        "confluent_kafka",
        f"import confluent_kafka; P = confluent_kafka.Producer({KAFKA}); time.sleep(0.3)\n"
        "PRODUCE = P.produce",
        "PRODUCE('secret', b'secret')",
    ),
}


def row_needing(package, value):
    """Return a row that a sample draws only if the package is installed."""
    is_missing = find_spec(package) is None
    return pytest.param(value, marks=pytest.mark.skipif(is_missing, reason=f"needs {package}"))


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server


def is_dialled(listener):
    return bool(select.select([listener], [], [], 0)[0])


@pytest.fixture
def run(tmp_path, listener):
    """Check a model in a process of its own, since a library's threads outlive a check."""

    def check(package, setup, call, kind="program", stubs="{}", harmless=()):
        if find_spec(package) is None:
            pytest.skip(f"{package} is not installed")
        if package == "ctypes":  # a stand-in for any C code, so only its sockets must be stopped
            harmless = (*harmless, "ctypes.call_function")
        text = PRELUDE.format(
            port=listener.getsockname()[1],
            setup=setup,
            prefix="async " if "await" in call else "",
            call=textwrap.indent(call, "    "),
        )
        text += KINDS[kind].format(stubs=stubs, harmless=list(harmless))
        (tmp_path / "dials.py").write_text(text)
        options = ["--deviations", "1", "--workers", "1"] if "Program" in KINDS[kind] else []
        command = [sys.executable, "-m", "roamcheck", "check", "dials.py", *options]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=40)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    return check


@pytest.mark.parametrize(
    "name", sample([row_needing(DIALS[name][0], name) for name in DIALS], rows=3, seed=1)
)
def test_a_driver_is_refused_with_a_stub_that_works(run, listener, name):
    *model, function = DIALS[name]
    code, output = run(*model)
    assert code == 2, output
    assert f"calls {function}() at" in output
    assert "Traceback" not in output, output
    [stubs] = re.findall(r"stubs = (\{.*?\})", output)
    code, output = run(*model, stubs=stubs)
    assert code == 0, output
    assert not is_dialled(listener)


@pytest.mark.parametrize("name", OTHER_DIALS)
def test_any_c_code_is_refused_before_it_dials(run, listener, name):
    code, output = run(*OTHER_DIALS[name])
    assert (code, "would use a real socket" in output) == (2, True), output
    assert not is_dialled(listener)


@pytest.mark.parametrize(
    "kind", sample(["class", "frozen", "property", "deviation"], rows=3, seed=1)
)
@pytest.mark.parametrize("name", ["ctypes", row_needing("psycopg", "psycopg")])
def test_c_code_is_refused_wherever_it_runs(run, listener, name, kind):
    code, output = run(*(DIALS | OTHER_DIALS)[name][:3], kind=kind)
    assert (code, "would use a real socket" in output) == (2, True), output
    assert not is_dialled(listener)


@pytest.mark.parametrize("name", SENDS)
def test_a_connection_from_import_carries_nothing_of_a_step(run, listener, name):
    code, output = run(*SENDS[name])
    assert (code, "would use a real socket" in output) == (2, True), output
    with listener.accept()[0] as connection, connection.makefile("rb") as received:
        assert b"secret" not in received.read()


@pytest.mark.parametrize("package", ["psycopg", "psycopg2"])
def test_no_query_reaches_a_database_that_was_opened_at_import(run, listener, package):
    def serve():
        with listener.accept()[0] as connection, connection.makefile("rb") as received:
            received.read(int.from_bytes(received.read(4)) - 4)
            for kind, body in GREETING:
                connection.sendall(kind + (len(body) + 4).to_bytes(4) + body)
            return received.read()

    if find_spec(package) is None:
        pytest.skip(f"{package} is not installed")
    listener.settimeout(40)
    with ThreadPoolExecutor() as pool:
        received = pool.submit(serve)
        setup = f"import {package}; DB = {package}.connect(DSN); DB.autocommit = True"
        code, output = run(package, setup, "DB.cursor().execute('DELETE FROM carts')")
    assert (code, "would use a real socket" in output) == (2, True), output
    assert b"DELETE" not in received.result()


def test_a_thread_of_a_library_first_imported_in_a_step_is_stopped(run, listener):
    call = "import pynng\npynng.Push0().dial(f'tcp://{ADDRESS}', block=True)"
    code, output = run("pynng", "", call, kind="class")
    assert code == 2, output
    assert not is_dialled(listener)


def test_a_thread_from_import_is_stopped_with_a_warning(run, listener):
    setup = "import pynng; S = pynng.Push0()"
    _, output = run("pynng", setup, "S.dial(f'tcp://{ADDRESS}', block=False)", harmless=["S"])
    assert "which was made to fail" in output, output
    assert not is_dialled(listener)


@pytest.mark.parametrize(
    ("package", "setup", "call", "name"),
    [
        ("ctypes", C_SOCKET, C_CONNECT, "socket.connect"),
        (
            "psycopg2",
            "import contextlib, psycopg2",
            "with contextlib.suppress(psycopg2.Error):\n    psycopg2.connect(DSN, async_=True)",
            "psycopg2.connect",
        ),
    ],
    ids=["ctypes", "psycopg2"],
)
def test_a_harmless_call_really_dials(run, listener, package, setup, call, name):
    code, output = run(package, setup, call, harmless=[name])
    assert code == 0, output
    assert is_dialled(listener)


LOCAL_CALLS = [
    ("ctypes", f"{C_SOCKET}; A, B = socket.socketpair()", "LIBC.send(A.fileno(), b'', 0, 0)"),
    ("psycopg", "from psycopg import sql", "sql.Identifier('a').as_string()"),
    ("confluent_kafka", "import confluent_kafka as k", "k.TopicPartition('a', 1)"),
    ("grpc", "import grpc", "grpc.RpcError(grpc.StatusCode.OK)"),
]


@pytest.mark.parametrize(
    "model",
    sample([row_needing(model[0], model) for model in LOCAL_CALLS], rows=3),
    ids=lambda model: model[0],
)
def test_what_stays_in_the_process_is_not_refused(run, model):
    code, output = run(*model)
    assert (code, "warning" in output) == (0, False), output
