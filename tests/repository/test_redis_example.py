"""The Redis of `init --example redis` replies as a real server does, and can be checked."""

import asyncio
import re
import runpy
import shlex
import socket
import subprocess
import sys
from functools import partial
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import pytest

from roamcheck import ModelError, check, load
from support.commands import roamcheck

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "examples" / "programs"
FEATURES = ROOT / "tests" / "extensions" / "programs" / "models" / "redis_features.py"

# Each step is a client's name and its commands, which it sends in one write. `wait` lets 60 ms or
# more pass. Each short duration ends within the waits that follow it.
SCRIPTS = {
    "expiry": "a SET k v PX 10; a SET long v EX 9000; wait; a GET k; a GET long; a KEYS *",
    "lock": "a SET k a NX EX 9000; b SET k b NX; a PEXPIRE k 10; wait; b SET k b NX; a GET k",
    "renewal": "a MULTI, SET k v PX 10, PEXPIRE k 9000000, EXEC; wait; a GET k",
    "overwriting": "a MULTI, SET k v PX 10, SET k w, EXEC; wait; a GET k, TTL k, TTL none",
    "persist": "a MULTI, SET k v PX 10, PERSIST k, EXEC; wait; a GET k",
    "kept expiry": "a MULTI, SET k 1 PX 10, INCR k, SET k 5 KEEPTTL, EXEC; wait; a GET k",
    "new key": "a MULTI, SET k v PX 10, DEL k, RPUSH k x, EXEC; wait; a LLEN k",
    "psetex": "a MULTI, PSETEX k 900 v, GET k, EXEC; a PSETEX k 10 v; wait; a GET k",
    "ttl": "a MULTI, SETEX k 9000 v, TTL k, GETEX k EX 500, TTL k, EXEC",
    "past": "a SET k v, EXPIRE k 0, EXISTS k, SET k v, EXPIREAT k 5, GET k, SET k v EXAT 5, GET k",
    "date": "a SET k v EXAT 4000000000, EXISTS k, EXPIRE k 9 GT, EXPIRE k 9000 LT, EXPIRE k 9 NX",
    "moved expiry": "a MULTI, SET k v PX 10, RENAME k l, COPY l m, MOVE m 1, EXEC; wait;"
    " a KEYS *, SELECT 1, KEYS *",
    "flush": "a MULTI, SET k v PX 10, FLUSHALL, SET k w, EXEC; wait; a GET k",
    "pop": "a RPUSH q x y, BLPOP q 0, BRPOP none q 0, BLPOP q 0; b RPUSH q z, EXISTS q",
    "timeout": "a BLPOP q 0.01, BLMOVE q r LEFT LEFT 0.01, PING; wait; wait; b RPUSH q x, LLEN q",
    "first come": "b BLPOP q 0; a BLPOP q 0; c BLPOP q 0; d RPUSH q x y",
    "pipeline": "a BLPOP q 0, LPOP q; b RPUSH q x, LPOP q, RPUSH q y z, LPOP q",
    "hang up": "a BLPOP q 0, BLPOP q 0; a close; b RPUSH q x; b LLEN q",
    "blmove": "a BLMOVE q r RIGHT LEFT 0; b LPUSH q x y; b LRANGE q 0 -1, LRANGE r 0 -1",
    "chain": "a BLPOP r 0; b BLMOVE q r LEFT LEFT 0; c RPUSH q x, KEYS *",
    "rotation": "a RPUSH q x y z, BLMOVE q q LEFT RIGHT 0, LMOVE q q LEFT RIGHT, LRANGE q 0 -1",
    "lone rotation": "a RPUSH q x, LMOVE q q LEFT RIGHT, RPOPLPUSH q q, LRANGE q 0 -1",
    "brpoplpush": "a BRPOPLPUSH q r 0; b RPUSH q x, LRANGE r 0 -1",
    "blmpop": "a BLMPOP 0 2 p q LEFT COUNT 2; b RPUSH q x, KEYS *",
    "bzpop": "a BZPOPMIN z 0; b BZMPOP 0 1 z MAX; c ZADD z 1.5 x 2.5 y, KEYS *",
    "wrong type": "a BLPOP q 0; b BZPOPMIN q 0; d BLMPOP 0 1 q LEFT;"
    " c SET q v, BLPOP q 0, DEL q, RPUSH q x y",
    "wrong target": "a BLMOVE q r LEFT LEFT 0; b SET r v, RPUSH q x, LLEN q",
    "bad arguments": "a BLPOP q -1, BLMOVE q r UP LEFT 0, BLMOVE q, SET k v EX 0, NOTHING",
    "other database": "a SELECT 1, BLPOP q 0; b RPUSH q x, SELECT 1, RPUSH q y",
    "stream": "a XREAD BLOCK 0 STREAMS s $; b XADD s 1-1 f v",
    "group": "a XGROUP CREATE s g $ MKSTREAM, XREADGROUP GROUP g c BLOCK 0 STREAMS s >;"
    " b XADD s 1-1 f v, XACK s g 1-1",
    "publish": "a SUBSCRIBE m n; b PSUBSCRIBE n*; c PUBLISH n x, PUBLISH o y; a PING",
    "unsubscribe": "a UNSUBSCRIBE, SUBSCRIBE n, UNSUBSCRIBE; b PUBLISH n x; a GET k",
    "lost subscriber": "a SUBSCRIBE n; b SUBSCRIBE n; a close; c PUBLISH n x",
    "busy subscriber": "a SUBSCRIBE n; a GET k",
    "no notifications": "a PSUBSCRIBE *; b SET k v",
    "multi": "a MULTI, INCR k; b GET k; a INCR k, LPOP k, EXEC; b GET k",
    "discard": "a MULTI, SET k v, DISCARD, EXEC, MULTI, SET k v, NOTHING, EXEC, GET k",
    "atomic push": "a BLPOP q 0; b MULTI, RPUSH q x, LPOP q, BLPOP q 0, RPUSH q y, EXEC",
    "watch": "a WATCH k; b SET k 1; a MULTI, SET k 2, EXEC, WATCH k, MULTI, INCR k, EXEC",
    "unwatch": "a WATCH k, UNWATCH; b SET k 1; a MULTI, INCR k, EXEC",
    "watched expiry": "a SET k v PX 200, WATCH k; wait; wait; wait; wait; a MULTI, PING, EXEC",
    "watched pop": "a RPUSH q x y, WATCH q; b LMPOP 1 q LEFT; a MULTI, PING, EXEC",
    "watched stream": "a XADD s 1-1 f v, WATCH s; b XDEL s 9-9, XGROUP CREATE s g 0;"
    " a MULTI, PING, EXEC, WATCH s; b XDEL s 1-1; a MULTI, PING, EXEC, EXISTS s",
    "watched set": "a SADD k x, WATCH k; b SADD k x; a MULTI, PING, EXEC, WATCH k; b SADD k x y;"
    " a MULTI, PING, EXEC",
    "watched swap": "a SET k v, WATCH k; b SWAPDB 0 1; a MULTI, PING, EXEC",
    "no group": "a XREADGROUP GROUP g c STREAMS s >, XPENDING s g, XAUTOCLAIM s g c 0 0,"
    " XADD s 1-1 f v, XREADGROUP GROUP g c BLOCK 0 STREAMS s >",
    "no stream": "a SET s v, XREADGROUP GROUP g c STREAMS s >, XREAD STREAMS s 0",
    "lost group": "a XGROUP CREATE s g $ MKSTREAM, XREADGROUP GROUP g c BLOCK 0 STREAMS s >;"
    " b XGROUP DESTROY s g",
    "lost stream": "a XGROUP CREATE s g $ MKSTREAM, XREADGROUP GROUP g c BLOCK 0 STREAMS s >;"
    " b PEXPIRE s 10; wait",
    "quit": "a SET k v, QUIT, DEL k; b GET k",
}


@pytest.fixture(scope="module")
def real_port(tmp_path_factory):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = [
        "redis-server",
        "--bind",
        "127.0.0.1",
        "--port",
        str(port),
        "--save",
        "",
        "--hz",
        "500",
    ]
    folder = tmp_path_factory.mktemp("redis")
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as server:
        try:
            # The scripts empty the server, so the port must be known to belong to this one.
            assert any("Ready to accept connections" in line for line in server.stdout)
            yield port
        finally:
            server.kill()


@pytest.fixture
def example(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)
    pytest.importorskip("fakeredis")
    return import_module("redis_server")


class Client(asyncio.Protocol):
    received = b""

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.received += data


def request(command):
    words = command.split()
    return (f"*{len(words)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in words)).encode()


async def replies(port, script, protocol):
    """Run a script, and return what each client has received."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)

    async def settle(command="PING"):
        """After these round trips, the server has dealt with all that was sent before."""
        for each in (command, "PING", "PING"):
            writer.write(request(each))
            await reader.readline()

    await settle("FLUSHALL")
    clients = {name: Client() for name in "abcd"}
    for client in clients.values():
        await asyncio.get_running_loop().create_connection(lambda c=client: c, "127.0.0.1", port)
        client.transport.write(request(f"HELLO {protocol}"))
        while b"modules" not in client.received:
            await settle()
        client.received = b""
    for step in script.split(";"):
        name, _, commands = step.strip().partition(" ")
        if name == "wait":
            await settle("BLPOP nothing 0.06")
        elif commands == "close":
            clients[name].transport.close()
        else:
            clients[name].transport.write(b"".join(map(request, commands.split(","))))
        await settle()
    received = {name: normalized(client.received) for name, client in clients.items()}
    for client in clients.values():
        client.transport.close()
    await settle()
    writer.close()
    return received


def normalized(data):
    """Keep only an error's code, and one of RESP2's two nulls, which clients treat alike."""
    return re.sub(rb"(?m)^(-[A-Z]+) [^\r]*", rb"\1", data).replace(b"*-1\r\n", b"$-1\r\n")


@pytest.mark.needs("redis-server")
@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("name", SCRIPTS)
def test_the_replies_are_those_of_a_real_server(example, real_port, name, protocol):
    async def simulated():
        session = partial(example.Session, example.Server())
        async with await asyncio.get_running_loop().create_server(
            session, "127.0.0.1", 0
        ) as server:
            return await replies(server.sockets[0].getsockname()[1], SCRIPTS[name], protocol)

    expected = asyncio.run(asyncio.wait_for(replies(real_port, SCRIPTS[name], protocol), 60))
    assert any(expected.values())
    assert asyncio.run(asyncio.wait_for(simulated(), 60)) == expected


@pytest.mark.parametrize(
    "feature",
    [
        pytest.param("expiry", marks=pytest.mark.slow),
        pytest.param("blocking", marks=pytest.mark.slow),
        "pubsub",
    ],
)
def test_a_feature_works_with_redis_py_in_the_natural_run(example, feature):
    check(load(FEATURES, params={"feature": feature}), deviations=0).assert_holds()


def test_a_loop_that_renews_a_key_has_few_states(example):
    check(load(FEATURES, params={"feature": "heartbeat"}), max_states=100).assert_holds()


def test_a_command_that_would_have_no_effect_is_refused(example):
    with pytest.raises(ModelError, match="has no CONFIG SET"):
        check(load(FEATURES, params={"feature": "unsupported"}))


def test_a_faulty_initial_command_is_refused(example):
    async def start():
        example.Server().load([("SET", "k", 1), ("LPUSH", "k", b"v")])

    with pytest.raises(ModelError, match="WRONGTYPE"):
        asyncio.run(start())


@pytest.mark.slow
@pytest.mark.parametrize(("options", "code"), [([], 0), (["--set", "watch=false"], 1)])
def test_the_written_example_oversells_only_without_watch(example, tmp_path, options, code):
    written = roamcheck("init", "--example", "redis", cwd=tmp_path)
    assert {path.name for path in tmp_path.iterdir()} == {"redis_lock.py", "redis_server.py"}
    arguments = shlex.split(written.stdout.splitlines()[-1])[1:]
    command = [sys.executable, "-m", "roamcheck", *arguments, *options]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, "never_oversold is violated" in done.stdout) == (code, code == 1)


def test_the_model_cannot_be_named_after_the_library(tmp_path):
    result = roamcheck("init", "--example", "redis", "redis.py", cwd=tmp_path)
    assert (result.returncode, [*tmp_path.iterdir()]) == (2, [])


@pytest.mark.parametrize("version", ["none", "2.41.0"])
def test_another_fakeredis_gets_the_command_that_installs_the_pinned_one(monkeypatch, version):
    found = [] if version == "none" else [SimpleNamespace(version=version)]
    monkeypatch.setattr("importlib.metadata.distributions", lambda name: found)
    pin = re.search(r"fakeredis==[\d.]+", (ROOT / "pyproject.toml").read_text(encoding="utf-8"))[0]
    with pytest.raises(ImportError, match=rf"`pip install {pin}` \(installed: {version}\)"):
        runpy.run_path(EXAMPLES / "redis_server.py")
