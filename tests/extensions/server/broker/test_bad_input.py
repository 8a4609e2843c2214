"""Invalid messages, calls, secrets, options and peers files."""

import asyncio
import json
from unittest.mock import Mock

import pytest

from roamcheck import UsageError
from roamcheck.server.broker import BrokerError, Client
from roamcheck.server.broker.link import FORMAT
from roamcheck.server.wire import json_line
from support.brokers import in_event_loop, publish, take, until
from support.commands import roamcheck

HELLO = json_line({"format": FORMAT, "hello": "raw", "to": "b1"})
JOIN = ["BmigOnce", [], []]
EVENT = '["e",{},0,"json"]'


def frame(*message):
    return HELLO + json_line({"frame": 1, "messages": [message]})


BAD_LINES = {
    "invalid JSON": b"\xff{\n",
    "nested too deeply": b"[" * 100_000 + b"\n",
    "exceeds the limit": b"x" * 4_200_000,
    FORMAT: b'{"hello": "s1"}\n',
    "expected the format": HELLO.replace(b"broker/2", b"broker/1"),
    "name of a broker": HELLO.replace(b"raw", b"b2"),
    "this is b1": HELLO.replace(b"b1", b"b2"),
    "never sent": HELLO + b'{"ack": 9}\n',
    "expected frame 1": HELLO + b'{"frame": 2, "messages": []}\n',
    "expected one of": frame("Turn", []),
    "has the fields": frame("Pub"),
    "expected str": frame("Pub", 1),
    "expected an event": frame("Pub", "[]"),
    "not a value": frame("Pub", '["e",{"a":[]},0,"json"]'),
    "base64": frame("Pub", '["e",{},"?","base64"]'),
    "only brokers": frame("Pub", '["e",{},1,"lost"]'),
    "finite numbers": frame("Pub", '["e",{},[1e999],"json"]'),
    "[ID, ATTRIBUTES": frame("Requeue", f'["e",{{}},{"9" * 4300},"lost"]'),
    "an event ID": frame("Requeue", EVENT.replace("e", "e" * 100, 1)),
    "start at 1": frame("Sub", "{}", "raw", 0, []),
    "from 0 to": frame("Mig", "raw", "b2", 2**63),
    "no such operator": frame("Sub", '{"a":{"near":1}}', "raw", 1, []),
    "expected the subscriber raw": frame("Uns", "{}", "other", 1, []),
}


@pytest.mark.parametrize("error", BAD_LINES)
@in_event_loop
async def test_bad_message_gets_an_error_and_affects_only_its_sender(brokers, error):
    brokers.start("b1")
    client = await brokers.client("b1", {})
    reader, writer = await asyncio.open_connection(*brokers.ports["b1"].getsockname())
    writer.write(BAD_LINES[error])
    assert error in json.loads((await reader.read()).splitlines()[-1])["$error"]
    writer.close()
    await publish(client, ["next"])
    assert await take(client, 1) == ["next"]


BAD_BROKER_MESSAGES = {
    "invalid JSON": [JOIN, ["PubFor", "not json", ["s"]]],
    "may have 262,144 bytes": [JOIN, ["PubFor", EVENT + " " * 300_000, ["s"]]],
    "first message": [["Turn", [["s", 2**62]]]],
    "only then": [JOIN, JOIN],
    "got the broker b1": [JOIN, ["PubFor", EVENT, ["b1"]]],
    "got the broker b2": [JOIN, ["BsubClaim", "b2", ["{}"], 1, True]],
    "got the broker b3": [["BmigOnce", [["b3", 1]], []]],
}


@pytest.mark.parametrize("error", BAD_BROKER_MESSAGES)
@in_event_loop
async def test_bad_message_from_a_broker_affects_only_its_sender(brokers, error):
    brokers.start("b1")
    client = await brokers.client("b1", {}, name="s")
    reader, writer = await asyncio.open_connection(*brokers.ports["b1"].getsockname())
    tree = brokers.services["b1"].peers.tree_digest()
    writer.write(json_line({"format": FORMAT, "hello": "b2", "to": "b1", "tree": tree}))
    writer.write(json_line({"frame": 1, "messages": BAD_BROKER_MESSAGES[error]}))
    assert error in json.loads((await reader.read()).splitlines()[-1])["$error"]
    writer.close()
    await publish(client, ["next"])
    assert await take(client, 1) == ["next"]


@pytest.mark.parametrize(
    "argument",
    [
        {"peers": None},
        {"broker": ["b1"]},
        {"name": "b2"},
        {"secret_file": 3},
        {"timeout": "5"},
        {"timeout": -1},
    ],
    ids=str,
)
def test_client_refuses_an_invalid_argument_before_it_connects(brokers, argument):
    with pytest.raises(UsageError):
        Client(**{"peers": brokers.path, "broker": "b1", **argument})


@in_event_loop
async def test_invalid_calls_leave_the_client_usable(brokers):
    brokers.start("b1")
    client = await brokers.client("b1", {})
    payloads = object(), "x" * 300_000, float("nan"), {1: 2}, json.loads("[" * 40 + "]" * 40)
    calls = client.subscribe("a > 1"), client.unsubscribe({"a": 1}), client.migrate("b9")
    for call in (
        *calls,
        client.resume("b2"),
        *(client.publish({}, payload) for payload in payloads),
    ):
        with pytest.raises(UsageError):
            await call
    await publish(client, [1])
    assert await take(client, 1) == [1]


@in_event_loop
async def test_absent_broker_times_out(brokers):
    with pytest.raises(BrokerError, match=r"b1 at 127.*no answer"):
        await brokers.client("b1", timeout=0.02)
    client = brokers.clients[0]
    await until(lambda: client._dial_failure)
    with pytest.raises(BrokerError, match="Connection refused"):
        await client.wait_for_brokers()


@in_event_loop
async def test_broker_reports_that_its_parent_is_down(brokers):
    brokers.start("b2")
    await until(lambda: brokers.warnings)
    port = brokers.ports["b1"].getsockname()[1]
    assert brokers.warnings == [f"b1 at 127.0.0.1:{port}: Connection refused; retrying"]


@in_event_loop
async def test_only_clients_with_the_secret_connect(brokers, monkeypatch, tmp_path):
    brokers.start(secret=b"a" * 16)
    with pytest.raises(BrokerError, match="secret is required"):
        await brokers.client("b1")
    monkeypatch.setenv("ROAMCHECK_SECRET", "b" * 16)
    with pytest.raises(BrokerError, match="secrets differ"):
        await brokers.client("b1")
    (tmp_path / "secret").write_text("a" * 16)
    await brokers.client("b3", secret_file=tmp_path / "secret")
    assert "a new connection: the secrets differ" in brokers.warnings


@in_event_loop
async def test_brokers_with_different_trees_do_not_link(brokers):
    brokers.start("b1")
    brokers.path.write_text(brokers.path.read_text().partition("parents")[0])
    brokers.start("b2")
    await until(lambda: "b1: the peers files describe different trees" in brokers.warnings)
    assert not brokers.services["b1"].links


PEERS = 'b1 = "127.0.0.1:1"\nb2 = "localhost:2"\nb3 = "[::1]:3"\n'


@pytest.mark.parametrize(
    ("text", "options", "error"),
    [
        ("", "", "no brokers"),
        ("b1 = 127.0.0.1:1", "", "line 1"),
        ('b1 = "127.0.0.1:0"', "", "got 0"),
        ("b1 = 7001", "", "HOST:PORT"),
        ('b1 = "127.0.0.1:70000"', "", "HOST:PORT"),
        ('"b\\n1" = "127.0.0.1:1"', "", "a name is"),
        ('b2 = "127.0.0.1:1"', "", "only b2"),
        (PEERS + 'b4 = "127.0.0.1:1"', "", "same address"),
        (PEERS + "parents = 1", "", "expected a table"),
        (PEERS + "parents = { b2 = [] }", "", "not a broker"),
        (PEERS + 'parents = { b1 = "b2" }', "", "root"),
        (PEERS + 'parents = { b2 = "b3", b3 = "b2" }', "", "cycle"),
        ('b1 = "0.0.0.0:1"', "", "secret is required"),
        (PEERS + 'b4 = "broker.invalid:1"', "", "secret is required"),
        (PEERS, "--secret-file absent", "secret file"),
        (PEERS, "--log logs", "--log applies to a model"),
        (PEERS, "--reading custody=on", "--reading applies to a model"),
    ],
)
def test_serve_refuses_bad_input_before_it_listens(brokers, monkeypatch, text, options, error):
    listen = Mock(side_effect=AssertionError("must not listen"))
    monkeypatch.setattr("roamcheck.app.cli.commands.serve.open_listener", listen)
    brokers.path.write_text(text)
    result = roamcheck("serve", "mft-pubsub-r", "b1", "--peers", brokers.path, *options.split())
    assert result.returncode == 2
    (line,) = result.stderr.splitlines()
    assert error in line
