"""Decode the MQTT 3.1, 3.1.1 and 5 traffic of a connection, for display in a trace.

Each control packet becomes one `Unit`. The library Paho parses only inside its client, and only
what a server sends, so this module has its own parser. Names and numbers follow the OASIS standard
for version 5.

A peer hangs up on a packet that the standard forbids, so a trace must not show it as valid.
Decoding therefore stops at a malformed packet. A well-formed packet that comes at the wrong time is
decoded, since the trace itself shows that mistake.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from .units import Dialogue, Field, Shown, Stream, Unit, literal, valid_units, word

# Matches the start of a CONNECT packet: its type, remaining length, protocol name and level.
CONNECT = re.compile(rb"\x10[\x80-\xff]{0,3}[\0-\x7f](?:\0\x04MQTT[\x04\x05]|\0\x06MQIsdp\x03)")
PACKETS = (
    *("", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", "SUBSCRIBE"),
    *("SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"),
)
CLIENT_ONLY = {"CONNECT", "SUBSCRIBE", "UNSUBSCRIBE", "PINGREQ"}
SERVER_ONLY = {"CONNACK", "SUBACK", "UNSUBACK", "PINGRESP"}
TOPIC = re.compile(r"[^+#]+")
# A wildcard is a whole level, and `#` is the last.
FILTER = re.compile(r"(?!\Z)((\+|[^+#/]*)/)*([+#]|[^+#/]*)")
SHARED_FILTER = re.compile(r"\$share/[^+#/]+/" + FILTER.pattern)
# The allowed nonzero codes: RETURN_CODES before version 5, and REASON_CODES in version 5.
RETURN_CODES = {"CONNACK": {1, 2, 3, 4, 5}, "SUBACK": {1, 2, 128}}
REASON_CODES = {
    "CONNACK": {*range(128, 139), 140, 144, 149, 151, *range(153, 158), 159},
    **{kind: {16, 128, 131, 135, 144, 145, 151, 153} for kind in ("PUBACK", "PUBREC")},
    **{kind: {146} for kind in ("PUBREL", "PUBCOMP")},
    "SUBACK": {1, 2, 128, 131, 135, 143, 145, 151, 158, 161, 162},
    "UNSUBACK": {17, 128, 131, 135, 143, 145},
    "DISCONNECT": {4, *range(128, 132), 135, 137, *range(139, 145), *range(147, 163)},
    "AUTH": {24, 25},
}


def require(condition: object) -> None:
    if not condition:
        raise ValueError


class Cursor:
    """Reads MQTT's data types from bytes. Raises ValueError if they are incomplete or invalid."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.position = 0

    @property
    def left(self) -> int:
        return len(self.data) - self.position

    def take(self, count: int) -> bytes:
        require(count <= self.left)
        self.position += count
        return self.data[self.position - count : self.position]

    def byte(self) -> int:
        return self.take(1)[0]

    def bit(self) -> int:
        value = self.byte()
        require(value <= 1)
        return value

    def short(self) -> int:
        return int.from_bytes(self.take(2))

    def long(self) -> int:
        return int.from_bytes(self.take(4))

    def varint(self, may_be_padded: bool = False) -> int:
        value = 0
        for shift in (0, 7, 14, 21):
            byte = self.byte()
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                require(byte or not shift or may_be_padded)
                return value
        raise ValueError(value)

    def text(self) -> str:
        text = self.take(self.short()).decode()
        require("\0" not in text)
        return text

    def string(self) -> str:
        return word(self.text().encode())

    def topic(self) -> str:
        text = self.text()
        require(TOPIC.fullmatch(text))
        return word(text.encode())

    def binary(self) -> str:
        return word(self.take(self.short()))

    def pair(self) -> str:
        return f"{self.string()}={self.string()}"


PROPERTIES: dict[int, tuple[str, Callable[[Cursor], object]]] = {
    1: ("payload format", Cursor.bit),
    2: ("message expiry", Cursor.long),
    3: ("content type", Cursor.string),
    8: ("response topic", Cursor.topic),
    9: ("correlation data", Cursor.binary),
    11: ("subscription id", Cursor.varint),
    17: ("session expiry", Cursor.long),
    18: ("assigned client id", Cursor.string),
    19: ("server keep alive", Cursor.short),
    21: ("authentication method", Cursor.string),
    22: ("authentication data", Cursor.binary),
    23: ("request problem information", Cursor.bit),
    24: ("delay", Cursor.long),
    25: ("request response information", Cursor.bit),
    26: ("response information", Cursor.string),
    28: ("server reference", Cursor.string),
    31: ("reason string", Cursor.string),
    33: ("receive maximum", Cursor.short),
    34: ("topic alias maximum", Cursor.short),
    35: ("topic alias", Cursor.short),
    36: ("maximum qos", Cursor.bit),
    37: ("retain available", Cursor.bit),
    38: ("user property", Cursor.pair),
    39: ("maximum packet size", Cursor.long),
    40: ("wildcards available", Cursor.bit),
    41: ("subscription ids available", Cursor.bit),
    42: ("shared subscriptions available", Cursor.bit),
}
# The properties that announce a client's or server's capabilities on every connection.
CAPABILITIES = {23, 25, 33, 34, 36, 37, 39, 40, 41, 42}
NEVER_ZERO = {11, 33, 35, 39}
USER_PROPERTY = 38  # may be anywhere, any number of times
# The properties allowed in each kind of packet, besides USER_PROPERTY. A kind that is not listed
# allows only a reason string.
ALLOWED_PROPERTIES = {
    "CONNECT": {17, 21, 22, 23, 25, 33, 34, 39},
    "will": {1, 2, 3, 8, 9, 24},
    "CONNACK": {17, 18, 19, 21, 22, 26, 28, 31, 33, 34, 36, 37, 39, 40, 41, 42},
    "PUBLISH": {1, 2, 3, 8, 9, 11, 35},
    "SUBSCRIBE": {11},
    "UNSUBSCRIBE": set[int](),
    "DISCONNECT": {17, 28, 31},
    "AUTH": {21, 22, 31},
}


def decode(client: Stream, server: Stream) -> Dialogue:
    if not (connect := CONNECT.match(client.data)):
        return [], []
    level = connect[0][-1]
    requests = valid_units(packets(client, level, is_from_client=True))
    return requests, valid_units(packets(server, level, is_from_client=False))


def packets(stream: Stream, level: int, is_from_client: bool) -> Iterator[Unit]:
    source = Cursor(stream.data)
    while source.left:
        number, flags = divmod(source.byte(), 16)
        data = source.take(source.varint(may_be_padded=level < 5))
        packet = Packet(data, PACKETS[number], level, is_from_client)
        packet.check_header(flags)
        packet.read(flags)
        yield Unit(
            end=source.position,
            protocol="MQTT",
            kind=PACKETS[number],
            subject=packet.subject,
            fields=packet.fields,
            content=packet.content,
        )


class Packet(Cursor):
    """Parses and validates the part of one control packet that follows its fixed header."""

    def __init__(self, data: bytes, kind: str, level: int, is_from_client: bool) -> None:
        super().__init__(data)
        self.kind = kind
        self.level = level  # 3 is version 3.1, and 4 is 3.1.1
        self.is_from_client = is_from_client
        self.subject = ""
        self.fields: list[Field] = []
        self.content = ""

    def add(self, name: str, value: object, shown: Shown = Shown.ALWAYS) -> None:
        self.fields.append(Field(name, str(value), shown))

    def add_unless_zero(self, name: str, value: int) -> None:
        self.add(name, value, Shown.ALWAYS if value else Shown.NEVER)

    def check_header(self, flags: int) -> None:
        kind = self.kind
        require(kind and kind not in (SERVER_ONLY if self.is_from_client else CLIENT_ONLY))
        if kind == "AUTH" or (kind == "DISCONNECT" and not self.is_from_client):
            require(self.level == 5)
        if kind in ("PUBREL", "SUBSCRIBE", "UNSUBSCRIBE"):
            require(flags == 2 or (flags == 10 and self.level == 3))  # 3.1 may set the DUP flag
        elif kind != "PUBLISH":
            require(not flags)

    def read(self, flags: int) -> None:
        match self.kind:
            case "CONNECT":
                self.connect()
            case "CONNACK":
                has_session = self.bit()
                code = self.code()
                require(not (has_session and code))
                self.add_unless_zero("session present", has_session)
                self.add_unless_zero("reason code", code)
                self.properties()
            case "PUBLISH":
                self.publish(flags)
            case "PUBACK" | "PUBREC" | "PUBREL" | "PUBCOMP":
                self.identifier()
                self.reason()
            case "SUBSCRIBE" | "UNSUBSCRIBE":
                self.identifier()
                self.properties()
                self.filters()
            case "SUBACK" | "UNSUBACK":
                self.identifier()
                self.properties()
                require(bool(self.left) == (self.kind == "SUBACK" or self.level == 5))
                while self.left:
                    self.add("code", self.code())
            case "DISCONNECT" | "AUTH":
                self.reason()
        require(not self.left)

    def identifier(self) -> None:
        number = self.short()
        require(number)
        self.add("id", number)

    def code(self) -> int:
        code = self.byte()
        require(not code or code in (REASON_CODES if self.level == 5 else RETURN_CODES)[self.kind])
        return code

    def connect(self) -> None:
        require(self.text() == ("MQIsdp" if self.level == 3 else "MQTT"))
        self.add("protocol level", self.byte(), Shown.IF_IT_VARIES)
        flags = self.byte()
        require(not flags & 1)  # reserved
        clean = flags >> 1 & 1
        self.add("clean", clean)
        self.add("keep alive", self.short(), Shown.IF_IT_VARIES)
        self.properties()
        client_id = self.text()
        require(client_id or clean or self.level == 5)
        self.subject = word(client_id.encode())
        if flags & 0x04:
            found = self.properties(is_of_will=True)
            self.add("will", f"{self.topic()} {self.payload(self.short(), found)}")
            self.add_unless_zero("will qos", qos_in(flags >> 3))
            self.add_unless_zero("will retain", flags >> 5 & 1)
        else:
            require(not flags & 0x38)  # the will's QoS and retain
        if flags & 0x80:
            self.add("user", self.string(), Shown.IF_IT_VARIES)
        if flags & 0x40:
            require(flags & 0x80 or self.level == 5)
            self.add("password", self.binary(), Shown.IF_IT_VARIES)

    def publish(self, flags: int) -> None:
        topic = self.text()
        self.subject = word(topic.encode())
        qos = qos_in(flags >> 1)
        dup = flags >> 3
        require(qos or not dup)
        self.add_unless_zero("qos", qos)
        if qos:
            self.identifier()
        self.add_unless_zero("dup", dup)
        self.add_unless_zero("retain", flags & 1)
        found = self.properties()
        require(TOPIC.fullmatch(topic) if topic else "topic alias" in found)
        require(not (self.is_from_client and "subscription id" in found))
        self.content = self.payload(self.left, found)

    def payload(self, size: int, properties: dict[str, object]) -> str:
        data = self.take(size)
        if properties.get("payload format"):
            data.decode()  # raises unless it is UTF-8, as the packet claims
        return literal(data)

    def filters(self) -> None:
        require(self.left)
        topics = []
        while self.left:
            topic = self.text()
            is_shared = self.level == 5 and topic.startswith("$share/")
            require((SHARED_FILTER if is_shared else FILTER).fullmatch(topic))
            topics.append(word(topic.encode()))
            if self.kind == "SUBSCRIBE":
                options = self.byte()
                require(options < (0x30 if self.level == 5 else 4))  # the rest is reserved
                require(not (is_shared and options & 4))  # "no local"
                self.add("qos", qos_in(options))
                self.add_unless_zero("options", options & ~3)
        self.subject = " ".join(topics)

    def reason(self) -> None:
        """Read a packet's optional reason code and properties. A missing code means success."""
        if self.left and self.level == 5:
            self.add_unless_zero("reason code", self.code())
            found = self.properties() if self.left else {}
            require(self.kind != "AUTH" or "authentication method" in found)
            require(self.is_from_client or "session expiry" not in found)

    def properties(self, is_of_will: bool = False) -> dict[str, object]:
        source = Cursor(self.take(self.varint()) if self.level == 5 else b"")
        allowed = ALLOWED_PROPERTIES.get("will" if is_of_will else self.kind, {31})
        found: dict[str, object] = {}
        while source.left:
            number = source.varint()
            name, read = PROPERTIES[number]
            if number != USER_PROPERTY:
                require(number in allowed)
                require(name not in found or (self.kind, name) == ("PUBLISH", "subscription id"))
            found[name] = read(source)
            require(found[name] or number not in NEVER_ZERO)
            shown = Shown.IF_IT_VARIES if number in CAPABILITIES else Shown.ALWAYS
            self.add(f"will {name}" if is_of_will else name, found[name], shown)
        require("authentication method" in found or "authentication data" not in found)
        return found


def qos_in(bits: int) -> int:
    require(bits & 3 != 3)
    return bits & 3
