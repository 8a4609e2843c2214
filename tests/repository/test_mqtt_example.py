"""The broker of `init --example mqtt` replies as mosquitto does, and finds a client's faults."""

import asyncio
import runpy
import shlex
import socket
from contextlib import ExitStack, suppress
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from roamcheck import ModelError, check, load
from support import mosquitto
from support.commands import roamcheck

EXAMPLES = Path(__file__).parents[2] / "examples" / "programs"
with patch("roamcheck.Program", object):  # so that the broker runs outside a network
    mqtt = SimpleNamespace(**runpy.run_path(str(EXAMPLES / "mqtt_server.py")))

# Each step is a connection's name and a packet; see `encode`. The name's letter is the client id.
SCRIPTS = {
    "qos 0": "a connect; a sub t=0; b connect; b pub t x; b pub u y; b pub t -",
    "qos 1": "a connect; a sub t=1; b connect; b pub t x 1 7; b pub t x 1 7 dup; b pub u y 1 8",
    "qos 2": "a connect; a sub t=2; b connect; b pub t x 2 7; b pub t x 2 7 dup; b rel 7; b rel 7;"
    " a rec 1; a rec 1; a comp 1; b pub t y 2 7; b rel 7",
    "lower qos": "a connect; a sub t=1 u=2 v=0; b connect; b pub u x; b pub v y 1 1;"
    " b pub t z 2 2; b rel 2; b pub u w 1 3; a sub t=0; b pub t x 1 4",
    "unknown ids": "a connect; a ack 9; a rec 9; a rel 9; a comp 9",
    "queue": "a connect keep; a sub t=2; a cut; b connect; b pub t x; b pub t y 1 1;"
    " b pub t z 2 2; b rel 2; a2 connect keep",
    "resend qos 1": "a connect keep; a sub t=1; b connect; b pub t x 1 1; b pub t y 1 2;"
    " b pub t z 1 3; a ack 1; a cut; a2 connect keep",
    "resend qos 2": "a connect keep; a sub t=2; b connect; b pub t x 2 1; b rel 1; b pub t y 2 2;"
    " b rel 2; a rec 1; a cut; a2 connect keep; a2 comp 1; a2 rec 2; a2 comp 2; a3 connect keep",
    "resumed publish": "a connect; a sub t=0; b connect keep; b pub t x 2 1; b cut;"
    " b2 connect keep; b2 pub t x 2 1 dup; b3 connect keep; b3 rel 1",
    "takeover": "a connect keep; a sub t=1; b connect; b pub t x 1 1; a2 connect keep; b pub t y",
    "clean start": "a connect keep; a sub t=1; b connect; b pub t x 1 1; a2 connect; b pub t y;"
    " a2 sub t=1; a2 bye; a3 connect keep; b pub t z",
    "takeover of a clean session": "a connect; a sub t=0; a2 connect keep; a2 pub t x",
    "unsubscribe": "a connect; a sub t=0 u=0; a unsub t v; a pub t x; a pub u y",
    "wildcards": "a connect; a sub t/#=0; b connect; b sub +/u=0 +=0; c connect; c sub #=0;"
    " c pub t x; c pub t/ x; c pub t/u x; c pub /u x; c pub t/u/v x; c pub tt/v x",
    "retained": "a connect; a sub t=0; b connect; b pub t x 1 1 retain; b pub t y 1 2 retain;"
    " c connect; c sub +=2; a sub t=0; b pub t - 0 0 retain; a sub t=0",
    "will": "a connect; a sub w=2; b connect will; b bye; c connect will; c cut; a sub w=0",
    "will at a takeover": "a connect; a sub w=0; b connect will; b2 connect",
    "will on request": "a connect; a sub w=0; b connect will; b bye will",
    "password and limits": "a connect login limits; a sub t=0; a pub t x",
    "long packet": f"a connect; a pub {'t' * 200} x 1 1",
    "early or late CONNECT": "a pub t x; b connect; b connect",
}
ACKS = {"ack": mqtt.PUBACK, "rec": mqtt.PUBREC, "rel": mqtt.PUBREL, "comp": mqtt.PUBCOMP}
CLOSED = "closed"


def encode(level, name, verb, *words):
    none = b"\0" if level == 5 else b""  # no properties
    if verb == "connect":
        flags, properties, tail = 2, b"", mqtt.string(name[0])
        if "keep" in words:
            flags, properties = 0, bytes.fromhex("11ffffffff")
        if "limits" in words:
            properties += bytes.fromhex("1701 1901 210009 220009 2700001000")
        if "will" in words:
            flags |= 0x2C  # retained, with QoS 1
            tail += none + mqtt.string("w") + mqtt.string(name)
        if "login" in words:
            flags |= 0xC0
            tail += mqtt.string("user") + mqtt.string("word")
        keep_alive = 1 if "silent" in words else 6000
        head = mqtt.string("MQTT") + bytes([level, flags]) + keep_alive.to_bytes(2)
        if level == 5:
            head += bytes([len(properties)]) + properties
        return mqtt.packet(mqtt.CONNECT, head + tail)
    if verb == "pub":
        topic, payload, qos, number, *_ = *words, 0, 0
        head = mqtt.string(topic) + (int(number).to_bytes(2) if int(qos) else b"")
        flags = ("dup" in words) << 3 | int(qos) << 1 | ("retain" in words)
        return mqtt.packet(mqtt.PUBLISH, head + none + payload.strip("-").encode(), flags)
    if verb == "sub":
        filters = (mqtt.string(word[:-2]) + bytes([int(word[-1])]) for word in words)
        return mqtt.packet(mqtt.SUBSCRIBE, b"\0\1" + none + b"".join(filters))
    if verb == "unsub":
        return mqtt.packet(mqtt.UNSUBSCRIBE, b"\0\1" + none + b"".join(map(mqtt.string, words)))
    if verb == "bye":
        return mqtt.packet(mqtt.DISCONNECT, b"\4\0" if words and level == 5 else b"")
    if verb == "hex":
        return bytes.fromhex("".join(words))
    return mqtt.packet(ACKS[verb], int(words[0]).to_bytes(2))


class RealEnd:
    def __init__(self, connection):
        self.connection, self.send = connection, connection.sendall

    def cut(self):
        self.connection.shutdown(socket.SHUT_WR)

    def replies(self, until_closed=False):
        packets = []
        try:
            while until_closed:
                packets.append(mosquitto.read_packet(self.connection))
            for _ in range(2):  # since mosquitto may write a message after the first answer
                with suppress(ConnectionError):  # its last words can still be read
                    self.send(mosquitto.PINGREQ)
                while (packet := mosquitto.read_packet(self.connection)) != mosquitto.PINGRESP:
                    packets.append(packet)
        except EOFError, ConnectionError:
            packets.append(CLOSED)
        return packets


class ExampleEnd:
    """A client's end of a connection to the example, and also the broker's transport."""

    def __init__(self, broker):
        self.packets = []
        self.write = self.packets.append
        self.connection = mqtt.Connection(broker)
        self.connection.connection_made(self)

    def is_closing(self):
        return CLOSED in self.packets

    def close(self):
        self.packets.append(CLOSED)

    def send(self, data):
        for byte in data:
            self.connection.data_received(bytes([byte]))

    def cut(self):
        self.connection.connection_lost(None)

    def replies(self, until_closed=False):
        if until_closed and not self.is_closing():
            assert self.connection.timer.when() == 1.5
            self.connection.timer._run()
        if not self.is_closing():
            self.send(mosquitto.PINGREQ)
            assert self.packets.pop() == mosquitto.PINGRESP
        packets = self.packets.copy()
        self.packets.clear()
        return packets


def play(script, level, new_end):
    """Return the step, the recipient and the bytes of each reply."""
    ends, log = {}, []
    for step in script.split("; "):
        name, *words = step.split()
        if name not in ends:
            ends[name] = new_end()
        if words == ["cut"]:
            ends[name].cut()
        else:
            ends[name].send(encode(level, name, *words))
        # The sender comes first: once it has its answer, the step has had all its effects.
        for each in dict.fromkeys([name, *ends]):
            packets = ends[each].replies(each == name and words[-1] in ("cut", "silent"))
            log += [(step, each, packet) for packet in packets]
            if CLOSED in packets:
                del ends[each]
    return log


def on_mosquitto(script, level):
    # Turn off the two features that its CONNACK would announce.
    settings = "max_topic_alias 0", "max_inflight_messages 0"
    with mosquitto.mosquitto(*settings) as port, ExitStack() as stack:
        return play(script, level, lambda: RealEnd(stack.enter_context(mosquitto.connect(port))))


def on_example(script, level):
    async def run():
        asyncio.get_running_loop().time = float  # the clock stands at 0
        broker = mqtt.Broker()
        broker.subscribed = asyncio.Event()
        return play(script, level, lambda: ExampleEnd(broker))

    return asyncio.run(run())


@pytest.mark.needs("mosquitto")
@pytest.mark.parametrize("level", [4, 5])
@pytest.mark.parametrize("name", SCRIPTS)
def test_the_replies_are_those_of_mosquitto(name, level):
    assert on_example(SCRIPTS[name], level) == on_mosquitto(SCRIPTS[name], level)


@pytest.mark.slow
@pytest.mark.needs("mosquitto")
def test_a_silent_client_is_dropped_as_by_mosquitto():
    script = "a connect; a sub w=0; b connect will silent"
    assert on_example(script, 4) == on_mosquitto(script, 4)


@pytest.mark.parametrize(
    ("steps", "delivered"),
    [
        # [MQTT-4.3.3-2]; mosquitto 2.0.11 delivers only y.
        ("b connect keep; b pub w x 2 1; b2 connect keep; b2 pub w y 2 1; b2 rel 1", "x"),
        # [MQTT-3.1.2-8]; it delivers nothing.
        ("b connect keep will; b2 connect keep", "b"),
    ],
    ids=["reused id", "will at a resumption"],
)
def test_the_standard_decides_where_mosquitto_differs(steps, delivered):
    log = on_example(f"a connect; a sub w=0; {steps}", 4)
    _, _, *messages = (packet for _, name, packet in log if name == "a")
    assert messages == [encode(4, "b", "pub", "w", delivered)]


@pytest.mark.parametrize(
    ("steps", "error"),
    [
        ("b hex 100f 00064d5149736470 03 02 0000 000162", "no protocol level 3"),
        ("b hex 100c 00044d515454 04 02 0000 0000", "no assigned client ids"),
        ("b hex 1013 00044d515454 05 00 0000 05110000003c 000162", "no session expiry"),
        ("b hex 1013 00044d515454 05 00 0000 052700000002 000162", "no limit on sizes"),
        ("a sub t=1" + "; a pub t x 1 1" * 10, "no flow control"),
        ("a hex 3007 000174 03230001", "no MQTT 5 property 0x23"),
        ("a hex e007 00 051100000000", "no MQTT 5 property 0x11"),
        ("a hex 5003 0001 80", "no refusal of a message"),
        ("a hex f000", "packet of type 15"),
        ("a sub t=4", "no subscription options"),
        ("a sub $share/g/t=0", "shared subscriptions"),
        ("a sub t=0 +=1; a pub t x", "no overlapping filters"),
    ],
)
def test_a_packet_that_is_not_compared_is_refused(steps, error):
    with pytest.raises(ModelError, match=error):
        on_example(f"a connect limits; {steps}", 5)


@pytest.mark.parametrize(
    ("steps", "error"),
    [
        ("a sub #/t=0", "its topic is '#/t'"),
        ("a pub + x", "its topic is"),
        ("a pub t x 3 1", "its QoS is 3"),
        ("a pub t x 1 0", "its packet id is 0"),
        ("a hex 6002 0001", "has the flags 0"),
        ("a sub", "ends too early"),
        ("a sub t=2; a pub t x 2 1; a rel 1; a ack 1", "awaits type 5"),
    ],
)
def test_a_malformed_packet_is_the_clients_fault(steps, error):
    with pytest.raises(mqtt.Malformed, match=error):
        on_example(f"a connect limits; {steps}", 5)


def raw_connect(level, flags, tail="", properties=""):
    """Return a step in which "b" connects. `tail` follows its client id."""
    if level == 5:
        properties = f"{len(properties) // 2:02x}{properties}"
    body = f"00044d515454 {level:02x} {flags:02x} 1000 {properties} 000162 {tail}"
    return f"b hex {mqtt.packet(mqtt.CONNECT, bytes.fromhex(body)).hex()}"


# By the fault, the protocol level and the steps.
BAD_CONNECTS = {
    f"{name}, level {level}": (level, raw_connect(level, *fields))
    for level in (4, 5)
    for name, fields in {
        "reserved flag": (0x03,),
        "will QoS without a will": (0x0A,),
        "will retain without a will": (0x22,),
        "missing user": (0x82,),
        "missing password": (0xC2, "000175"),
        "user without its flag": (0x02, "000175"),
        "user is not UTF-8": (0x82, "0001ff"),
        "null character": (0x82, "000100"),
    }.items()
} | {
    "password without a user": (4, raw_connect(4, 0x42, "000170")),
    "repeated property": (5, raw_connect(5, 2, properties="17011701")),
    "receive maximum of 0": (5, raw_connect(5, 2, properties="210000")),
    "neither yes nor no": (5, raw_connect(5, 2, properties="1702")),
}
MALFORMED = BAD_CONNECTS | {  # mosquitto 2.0.11 tolerates these three
    "DUP at QoS 0": (4, "b connect; b pub t x 0 0 dup"),
    "reason code in 3.1.1": (4, "b connect; b hex 4003 0001 00"),
    "ping with a body": (4, "b connect; b hex c001 00"),
}


@pytest.mark.parametrize("name", MALFORMED)
def test_what_the_standard_forbids_is_malformed(name):
    level, steps = MALFORMED[name]
    with pytest.raises(mqtt.Malformed):
        on_example(steps, level)


@pytest.mark.needs("mosquitto")
@pytest.mark.parametrize("name", BAD_CONNECTS)
def test_mosquitto_refuses_the_same_connects(name):
    level, steps = BAD_CONNECTS[name]
    assert on_mosquitto(steps, level) == [(steps, "b", CLOSED)]


def test_mqtt_5_allows_a_password_without_a_user():
    ((_, _, reply),) = on_example(raw_connect(5, 0x42, "0001ff"), 5)
    assert reply == mqtt.packet(mqtt.CONNACK, bytes(3))


@pytest.mark.parametrize(
    ("packet", "is_published"),
    [("e000", False), ("e00100", False), ("e00104", True), ("e00180", True), ("e0029300", True)],
)
def test_only_a_normal_disconnect_discards_the_will(packet, is_published):
    log = on_example(f"a connect; a sub w=0; b connect will; b hex {packet}", 5)
    assert (encode(5, "b", "pub", "w", "b") in [reply for _, _, reply in log]) == is_published


@pytest.mark.parametrize("role", ["receiver", "sender"])
def test_qos_0_may_lose_a_message(role):
    model = load(EXAMPLES / "mqtt_client.py", params={"role": role, "qos": 0})
    check(model, deviations=1).assert_holds()


def test_qos_0_may_not_always_lose_it(tmp_path):
    model = edited_client(tmp_path, "receiver", "self.got.append(body.read())", "pass", qos=0)
    with pytest.raises(AssertionError, match="all_arrive"):
        check(model, deviations=0).assert_holds()


@pytest.mark.parametrize("role", [pytest.param("receiver", marks=pytest.mark.slow), "sender"])
def test_the_written_example_passes(tmp_path, role):
    written = roamcheck("init", "--example", "mqtt", cwd=tmp_path)
    assert {path.name for path in tmp_path.iterdir()} == {"mqtt_client.py", "mqtt_server.py"}
    arguments = shlex.split(written.stdout.splitlines()[-1])[1:]
    assert roamcheck(*arguments, "--set", f"role={role}", cwd=tmp_path).returncode == 0


def test_the_broker_is_not_listed_as_a_model():
    assert "mqtt_server" not in roamcheck("init", "--example").stdout


# By the property that fails: the role, the deviations needed, and an edit of the client.
FAULTS = {
    "no_duplicate": ("receiver", 1, "deduplicates = True", "deduplicates = False"),
    "no_loss": ("receiver", 1, "[4, 0, 0, 0]", "[4, 2, 0, 0]"),
    "all_acknowledged": ("receiver", 0, "self.write(PUBCOMP, number)", "pass"),
    "no_exception": ("receiver", 0, "write(PUBCOMP, number)", "write(PUBCOMP, number, 2)"),
    "in_order": ("sender", 0, "(PAYLOADS, 1)", "(PAYLOADS[::-1], 1)"),
}


def edited_client(folder, role, old, new, qos=2):
    roamcheck("init", "--example", "mqtt", cwd=folder)
    path = folder / "mqtt_client.py"
    path.write_text(path.read_text().replace(old, new))
    return load(path, params={"role": role, "qos": qos})


@pytest.mark.parametrize("name", FAULTS)
def test_a_faulty_client_fails(tmp_path, name):
    role, deviations, old, new = FAULTS[name]
    model = edited_client(tmp_path, role, old, new)
    check(model, deviations=deviations, first=True).assert_violated(name)


def test_a_sender_that_promises_nothing_does_not_pass(tmp_path):
    model = edited_client(tmp_path, "sender", "self.sent.append(payload)", "pass")
    with pytest.raises(AssertionError, match="all_sent"):
        check(model, deviations=0).assert_holds()


def test_a_sender_that_awaits_a_lost_acknowledgement_for_ever_fails(tmp_path):
    roamcheck("init", "--example", "mqtt", cwd=tmp_path)
    path = tmp_path / "mqtt_client.py"
    edits = {
        "self.sent.append(payload)": "pass",
        "del self.pending[body.take(2)]": "self.sent.append(PAYLOADS[body.number(2) - 1])",
        "if self.qos == 0:": "if True:",  # it never sends a message again
    }
    for old, new in edits.items():
        path.write_text(path.read_text().replace(old, new))
    model = load(path, params={"role": "sender", "qos": 1})
    assert check(model, deviations=0).ok
    check(model, deviations=1, first=True).assert_violated("no_hang")


@pytest.mark.parametrize("limit", [None, 120])
def test_a_client_that_connects_late_loses_nothing(tmp_path, limit):
    late = f"clock_limit = {limit}\n    async def receiver(self):\n        await asyncio.sleep(30)"
    model = edited_client(tmp_path, "receiver", "async def receiver(self):", late)
    assert check(model, deviations=0).ok
