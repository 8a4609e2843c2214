"""Traces show writes as HTTP, WebSocket, Redis or MQTT, and anything else as bytes."""

import asyncio
import json
import re
import zlib
from random import Random
from types import SimpleNamespace

import pytest

from roamcheck import ALL, Network, Program, check, replay
from roamcheck.app.pages import export as pages
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.programs.segments import Segment
from roamcheck.programs.wording.protocols.transcript import Transcript
from support.fault_traces import scripted

KEYS = "39c4740d-abd3-426d-b055-7bc8ccb18e6e", "bcd8d11d-93ae-4cb5-bca6-bec35608671a"
GET = b"GET /a HTTP/1.1\r\nHost: s\r\n\r\n"
UPGRADE = b"GET /ws HTTP/1.1\r\nHost: s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n"
SWITCH = b"HTTP/1.1 101 Switching\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n%s\r\n"


class Reply(bytes):
    """A write of the server."""


def transcript_of(writes):
    """One connection, on which each step sends one write."""
    transcript = Transcript(SimpleNamespace(steps=()))
    transcript.messages = [
        TrackedMessage(
            *("sc" if isinstance(data, Reply) else "cs"),
            Segment("data", bytes(data)),
            sent_at=number,
            ended_at=number,
            connection_name=0,
        )
        for number, data in enumerate(writes, 1)
    ]
    return transcript


def texts(*writes):
    transcript = transcript_of(writes)
    return [transcript.text(bytes(data), number) for number, data in enumerate(writes, 1)]


def command(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def packet(first, body):
    return bytes([first, len(body)]) + body


def charge(key):
    return (
        "POST /charges HTTP/1.1\r\nHost: provider\r\nAccept: */*\r\nUser-Agent: shop/1.0\r\n"
        f"Idempotency-Key: {key}\r\nContent-Type: application/json\r\n\r\n"
    ).encode()


def websocket_writes():
    """The library websockets writes the frames. The second text refers to the first."""
    pytest.importorskip("websockets")
    from websockets.extensions.permessage_deflate import PerMessageDeflate
    from websockets.frames import Frame, Opcode

    client, server = ([PerMessageDeflate(False, False, 12, 12)] for _ in range(2))
    agreed = b"Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits=12\r\n"
    return [
        UPGRADE,
        Reply(SWITCH % agreed),
        Frame(Opcode.TEXT, b'{"reading": 21.5}').serialize(mask=True, extensions=client),
        Frame(Opcode.TEXT, b'{"reading": 21.6}').serialize(mask=True, extensions=client),
        Reply(Frame(Opcode.BINARY, b"\0\1").serialize(mask=False, extensions=server)),
        Reply(Frame(Opcode.PING, b"").serialize(mask=False)),
        Frame(Opcode.CLOSE, b"\x03\xe8bye").serialize(mask=True),
    ]


DIALOGUES = {
    "http": {
        b"PUT /a HTTP/1.1\r\nHost: s\r\nX-Try: 1\r\nContent-Length: 3\r\n\r\n": "PUT /a [X-Try: 1]",
        b"abc": "body 'abc'",
        Reply(b"HTTP/1.1 100 Continue\r\n\r\n"): "HTTP 100 Continue",
        Reply(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"): "HTTP 200 OK",
        Reply(b"2\r\nhi\r\n"): "body 'hi'",
        Reply(b"0\r\n\r\n"): "end of the body",
        b"HEAD /b HTTP/1.1\r\nHost: s\r\n\r\n" + GET: "HEAD /b; GET /a",
        Reply(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"): "HTTP 200 OK",
        Reply(b"HTTP/1.0 404 No\r\n\r\ngone"): "HTTP 404 No; body 'gone'",
    },
    "websocket": dict(
        zip(
            websocket_writes(),
            [
                "GET /ws [Upgrade: websocket]",
                "HTTP 101 Switching [Upgrade: websocket]",
                """WebSocket text '{"reading": 21.5}'""",
                """WebSocket text '{"reading": 21.6}'""",
                r"WebSocket binary b'\x00\x01'",
                "WebSocket ping",
                "WebSocket close 1000 'bye'",
            ],
            strict=True,
        )
    ),
    "redis": {
        command(b"HELLO", b"3"): "HELLO 3",
        Reply(b"%1\r\n+proto\r\n:3\r\n"): "reply to HELLO ({proto: 3})",
        command(b"SET", b"k", b"a b") + command(b"GET", b""): "SET k 'a b'; GET ''",
        Reply(b">2\r\n+invalidate\r\n_\r\n"): "push ([invalidate, nil])",
        Reply(b"-ERR no\r\n$-1\r\n"): "reply to SET (error ERR no); reply to GET (nil)",
        command(b"EXEC"): "EXEC",
        Reply(b"*4\r\n$3\r\nnil\r\n,1.5\r\n#t\r\n|1\r\n+a\r\n:1\r\n=5\r\ntxt:x\r\n"): (
            "reply to EXEC (['nil', 1.5, true, 'x' with {a: 1}])"
        ),
        command(b"SUBSCRIBE", b"a", b"b") + command(b"PING"): "SUBSCRIBE a b; PING",
        Reply(b"*1\r\n:1\r\n*1\r\n:2\r\n"): "reply ([1]); reply ([2])",
    },
    "mqtt 3.1.1": {
        packet(0x10, b"\0\4MQTT\4\6\0\x3c\0\2d1\0\1w\0\3bye"): (
            "CONNECT d1 [clean: 1, will: w 'bye']"
        ),
        Reply(packet(0x20, b"\1\0")): "CONNACK [session present: 1]",
        packet(0x82, b"\0\1\0\3a/#\1"): "SUBSCRIBE a/# [id: 1, qos: 1]",
        Reply(packet(0x90, b"\0\1\x80")): "SUBACK [id: 1, code: 128]",
        packet(0x3B, b"\0\1t\0\2hi"): "PUBLISH t [qos: 1, id: 2, dup: 1, retain: 1] 'hi'",
        Reply(packet(0x40, b"\0\2")): "PUBACK [id: 2]",
        packet(0xC0, b"") + packet(0xE0, b""): "PINGREQ; DISCONNECT",
    },
    "mqtt 5": {
        packet(0x10, b"\0\4MQTT\5\0\0\x3c\5\x11\0\0\0\x09\0\2d1"): (
            "CONNECT d1 [clean: 0, session expiry: 9]"
        ),
        Reply(packet(0x20, b"\0\0\3\x21\0\x0a")): "CONNACK",
        packet(0x30, b"\0\1t\7\x26\0\1k\0\1vhi"): "PUBLISH t [user property: k=v] 'hi'",
        Reply(packet(0xE0, b"\x8e")): "DISCONNECT [reason code: 142]",
    },
}


@pytest.mark.parametrize("name", DIALOGUES)
def test_each_write_is_decoded(name):
    assert texts(*DIALOGUES[name]) == [*DIALOGUES[name].values()]


@pytest.mark.parametrize("name", DIALOGUES)
def test_a_stream_is_decoded_wherever_it_is_split(name):
    def titles(writes):
        directions = transcript_of(writes).directions
        assert all(each.units[-1].end == len(each.stream.data) for each in directions)
        return [[u.title for u in each.units if u.kind != "body"] for each in directions]

    writes = [*DIALOGUES[name]]
    single = [type(data)([byte]) for data in writes for byte in data]
    assert titles(single) == titles(writes)


@pytest.mark.parametrize("name", DIALOGUES)
def test_damaged_bytes_never_raise(name):
    random = Random(0)
    for _ in range(40):
        writes = [*DIALOGUES[name]]
        index = random.randrange(len(writes))
        data = bytearray(writes[index])
        data[random.randrange(len(data))] = random.randrange(256)
        writes[index] = type(writes[index])(data[: random.choice([None, -1])])
        assert all(text.isprintable() and text for text in texts(*writes))
        assert len([*transcript_of(writes).decodings()]) == len(writes)


def test_parts_of_a_unit_are_named_as_such():
    data = command(b"GET", b"k") * 2
    assert texts(data[:3], data[3:6], data[6:-3], data[-3:]) == [
        "the start of GET k",
        "more of GET k",
        "the rest of GET k; the start of GET k",
        "the rest of GET k",
    ]


def test_a_greeting_is_one_only_if_it_succeeds_and_comes_alone():
    hello = command(b"HELLO", b"3")
    writes = [hello, Reply(b"+OK\r\n"), hello, Reply(b"-NO\r\n"), hello + command(b"GET", b"k")]
    transcript = transcript_of(writes)
    greetings = [transcript.is_greeting(data, n) for n, data in enumerate(writes, 1)]
    assert greetings == [True, True, True, False, False]


def test_writes_that_arrive_together_are_decoded_together():
    writes = [command(b"GET", b"a"), command(b"GET", b"b")]
    assert transcript_of(writes).text(b"".join(writes), 1) == "GET a; GET b"


@pytest.mark.parametrize(
    "writes",
    [
        [b"GET stock\r\n", Reply(b"+OK\r\n")],
        [b"GET /a HTTP/1.1\r\n"],
        [b"*1\r\n:1\r\n", Reply(b":1\r\n")],
        [command(b"12")],
        [b"\x10\x02hi", Reply(b"\x20\x02\0\0")],
        [b"\x81\x02hi"],
        [Reply(b"welcome\r\n"), command(b"GET", b"k")],
    ],
)
def test_a_protocol_of_the_user_stays_bytes(writes):
    assert texts(*writes) == [repr(bytes(data)) for data in writes]


def test_bytes_follow_the_last_valid_unit():
    assert texts(GET + b"junk", Reply(b"oops"), GET) == ["GET /a; b'junk'", "b'oops'", repr(GET)]


def test_frames_of_an_unknown_extension_stay_bytes():
    switch = Reply(SWITCH % b"Sec-WebSocket-Extensions: x-own\r\n")
    assert texts(UPGRADE, switch, Reply(b"\x81\2hi"))[-1] == r"b'\x81\x02hi'"


@pytest.mark.parametrize("control", [b"\x89\1!", b"\x8a\1!"])
def test_a_control_frame_leaves_the_compressed_message_around_it_intact(control):
    deflate = zlib.compressobj(wbits=-15)
    first, last, again = (
        deflate.compress(text) + deflate.flush(zlib.Z_SYNC_FLUSH)
        for text in (b"hello", b"world", b"helloworld")
    )
    switch = SWITCH % b"Sec-WebSocket-Extensions: permessage-deflate\r\n"
    frames = packet(0x41, first), control, packet(0x80, last[:-4]), packet(0xC1, again[:-4])
    shown = texts(UPGRADE, Reply(switch), *map(Reply, frames))[2:]
    assert [text.split()[-1] for text in shown] == ["'hello'", "'!'", "'world'", "'helloworld'"]


def test_a_stray_fragment_stays_bytes():
    assert texts(UPGRADE, Reply(SWITCH % b""), Reply(b"\x80\2hi"))[-1] == r"b'\x80\x02hi'"


CONNECTS = {
    3: packet(0x10, b"\0\6MQIsdp\3\2\0\0\0\1c"),
    4: packet(0x10, b"\0\4MQTT\4\2\0\0\0\1c"),
    5: packet(0x10, b"\0\4MQTT\5\2\0\0\0\0\1c"),
}
# The protocol's level, the sender, a valid packet and its invalid twin, both without their lengths.
MQTT_FAULTS = {
    "qos 3": (4, bytes, b"\x34\0\1t\0\1", b"\x36\0\1t\0\1"),
    "dup at qos 0": (4, bytes, b"\x31\0\1t", b"\x38\0\1t"),
    "reserved flags": (4, bytes, b"\xc0", b"\xc1"),
    "fixed flags": (4, bytes, b"\x62\0\1", b"\x6a\0\1"),
    "flags of 3.1": (3, bytes, b"\x6a\0\1", b"\x60\0\1"),
    "id 0": (4, bytes, b"\x40\0\1", b"\x40\0\0"),
    "wrong sender": (4, Reply, b"\xd0", b"\xc0"),
    "auth before 5": (4, bytes, b"\xe0", b"\xf0"),
    "reason before 5": (4, bytes, b"\xe0", b"\xe0\0"),
    "wildcard in a topic": (4, bytes, b"\x30\0\1/", b"\x30\0\1#"),
    "not utf-8": (4, bytes, b"\x30\0\2\xc3\xa9", b"\x30\0\1\xc3"),
    "null": (4, bytes, b"\x30\0\1t\0", b"\x30\0\2t\0"),
    "no topic": (5, bytes, b"\x30\0\0\3\x23\0\1", b"\x30\0\0\0"),
    "no filter": (4, bytes, b"\xa2\0\1\0\1#", b"\xa2\0\1"),
    "misplaced wildcard": (4, bytes, b"\xa2\0\1\0\3+/#", b"\xa2\0\1\0\3#/+"),
    "shared filter": (5, bytes, b"\xa2\0\1\0\0\x0a$share/g/#", b"\xa2\0\1\0\0\x09$share/g/"),
    "options": (5, bytes, b"\x82\0\1\0\0\1t\x2e", b"\x82\0\1\0\0\1t\x30"),
    "no code": (4, Reply, b"\xb0\0\1", b"\x90\0\1"),
    "return code": (4, Reply, b"\x20\0\5", b"\x20\0\6"),
    "reason code": (5, Reply, b"\x70\0\1\x92", b"\x40\0\1\x92"),
    "refused with a session": (4, Reply, b"\x20\1\0", b"\x20\1\1"),
    "misplaced property": (5, Reply, b"\x20\0\0\2\x24\1", b"\x20\0\0\2\1\1"),
    "repeated property": (5, Reply, b"\x30\0\1t\4\x0b\1\x0b\2", b"\x30\0\1t\4\1\1\1\1"),
    "property of 0": (5, Reply, b"\x20\0\0\3\x22\0\0", b"\x20\0\0\3\x21\0\0"),
    "padded length": (5, Reply, b"\x20\0\0\0", b"\x20\0\0\x80\0"),
    "payload format": (5, bytes, b"\x30\0\1t\2\1\0\xff", b"\x30\0\1t\2\1\1\xff"),
    "no method": (5, bytes, b"\xf0\x18\x08\x15\0\1m\x16\0\1\xff", b"\xf0\x18\0"),
}


@pytest.mark.parametrize("fault", MQTT_FAULTS)
def test_invalid_mqtt_stays_bytes(fault):
    level, sender, *twins = MQTT_FAULTS[fault]
    valid, invalid = (packet(data[0], data[1:]) for data in twins)
    shown = texts(CONNECTS[level], sender(valid), sender(invalid))
    assert shown[1].split()[0].isupper()
    assert shown[2] == repr(invalid)


@pytest.mark.parametrize(
    "rest",
    [b"\3\0\0\0\0", b"\x0a\0\0\0\0", b"\x1e\0\0\0\0\0\1w\0\0", b"\x42\0\0\0\0\0\0", b"\0\0\0\0\0"],
    ids=["reserved", "qos of no will", "will qos 3", "password of no user", "session of no id"],
)
def test_an_invalid_connect_is_not_mqtt(rest):
    writes = packet(0x10, b"\0\4MQTT\4" + rest), Reply(packet(0x20, b"\0\0"))
    assert all(text.startswith("b'") for text in texts(*writes))


def test_an_unusable_parser_leaves_bytes(monkeypatch):
    monkeypatch.setattr("roamcheck.programs.wording.protocols.websocket.FrameDecoder", None)
    writes = UPGRADE, Reply(SWITCH % b""), Reply(b"\x81\2hi")
    assert texts(*writes)[::2] == ["GET /ws [Upgrade: websocket]", r"b'\x81\x02hi'"]
    monkeypatch.setattr("roamcheck.programs.wording.protocols.http.h11", None)
    assert texts(GET) == [repr(GET)]


def test_a_boilerplate_header_is_shown_only_if_it_varies():
    assert texts(GET, GET) == ["GET /a"] * 2
    assert texts(GET, GET.replace(b": s", b": t")) == ["GET /a [Host: s]", "GET /a [Host: t]"]


@pytest.mark.parametrize(
    "message",
    [
        charge,
        lambda key: b"OWN " + charge(key),
        lambda key: command(b"SET", b"k", b"a, " * 500 + charge(key) + b"b, " * 500),
        lambda key: bytes(range(99)) + b"\0Idempotency-Key: " + key.encode() + bytes(99),
    ],
)
def test_shortening_keeps_what_differs_between_similar_messages(message):
    for key, text in zip(KEYS, texts(*map(message, KEYS)), strict=True):
        assert f"Idempotency-Key: {key}" in text
        assert len(text) < 120


def test_shortening_keeps_a_second_difference():
    fill = "and so on " * 9
    writes = [f'{fill}time={n} {fill}"term": "{n + 5}" {fill}'.encode() for n in (1, 2)]
    assert re.search('…time=2…term": "7…', texts(*writes)[1])


# ---- In a trace ----------------------------------------------------------------------------------

MARKUP = "</script><b>\x1b[2J"


class Provider(Program):
    overlaps = 0
    requests = 0

    async def serve(self, reader, writer):
        while await reader.readuntil(b"\r\n\r\n"):
            self.requests += 1
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n" + MARKUP.encode())

    async def main(self):
        await asyncio.start_server(self.serve, port=80)


class Shop(Program):
    overlaps = 0

    async def main(self):
        reader, self.writer = await asyncio.open_connection("provider", 80)
        for key in KEYS:
            self.writer.write(charge(key))
            await reader.read(99)


def once(provider):
    return provider.requests <= 1


def shop(describe=None):
    nodes = {"provider": Provider(), "shop": Shop()}
    return Network(nodes, transport="tcp", always=[once], describe=describe)


@pytest.fixture(scope="module")
def trace():
    return check(shop()).traces["once"]


def test_text_and_diagram_show_both_keys(trace):
    for text in (str(trace), export.mermaid(trace)):
        assert all(f"POST /charges [Idempotency-Key: {key}]" in text for key in KEYS)
        assert "User-Agent" not in text
        assert "\x1b" not in text


def test_the_page_has_whole_messages_as_text(trace, tmp_path):
    trace.save(tmp_path / "trace.jsonl")
    page = pages.render(trace, "html", tmp_path / "trace.jsonl")
    assert '["User-Agent","shop/1.0"]' in page
    assert f"provider receives POST /charges [Idempotency-Key: {KEYS[1]}]" in page
    assert "&lt;/script&gt;&lt;b&gt;\\x1b" in page
    assert "</script><b>" not in page


def test_json_and_stored_traces_have_bytes_as_before(trace, tmp_path):
    assert "POST /charges [" not in json.dumps(export.step_records(trace)) + trace.dumps()
    trace.save(tmp_path / "trace.jsonl")
    assert str(replay(tmp_path / "trace.jsonl", shop())).count("POST /charges [") > 1


def test_the_description_of_the_user_comes_first(tmp_path):
    trace = check(shop(lambda segment: "mine" if segment.data else None)).traces["once"]
    trace.save(tmp_path / "trace.jsonl")
    page = pages.render(trace, "html", tmp_path / "trace.jsonl")
    assert "provider receives mine" in str(trace)
    assert "POST /charges [" not in str(trace) + page


def test_a_write_on_a_connection_that_has_ended_is_decoded():
    class Late(Program):
        overlaps = 0
        is_done = False

        async def main(self):
            _, self.writer = await asyncio.open_connection("provider", 80)
            self.writer.write(command(b"MULTI"))
            await asyncio.sleep(1)
            self.writer.write(command(b"EXEC"))
            self.is_done = True

    def unfinished(late):
        return not late.is_done

    nodes = {"provider": Provider(), "late": Late()}
    network = Network(nodes, transport="tcp", disconnects=1, always=[unfinished])
    trace = scripted(network, "relink", "deliver(provider", "disconnect", "timeout")
    assert "EXEC is sent but cut off" in str(trace)


def test_the_greeting_of_redis_is_folded_with_the_handshake():
    class Server(Provider):
        tcp_segment = ALL  # both ends take a read for a message

        async def serve(self, reader, writer):
            while data := await reader.read(99):
                if b"GET" in data:
                    self.requests = 2
                writer.write(b"+OK\r\n")

    class Client(Program):
        overlaps = 0

        async def main(self):
            reader, writer = await asyncio.open_connection("provider", 80)
            for words in ((b"HELLO", b"3"), (b"CLIENT", b"SETINFO"), (b"GET", b"k")):
                writer.write(command(*words))
                await reader.read(99)

    network = Network({"provider": Server(), "client": Client()}, transport="tcp", always=[once])
    text = str(check(network).traces["once"])
    assert "provider receives GET k" in text
    assert "receives HELLO" not in text
