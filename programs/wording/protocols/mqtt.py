"""MQTT 3.1, 3.1.1 and 5. Each control packet is a unit.

Paho parses only inside its client, and only what a server sends, so this has its own parser. Names
and numbers are those of the OASIS standard for version 5.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from .units import Dialogue, Field, Shown, Stream, Unit, literal, valid_units, word

# The type, the remaining length, the protocol's name and its level.
CONNECT = re.compile(rb"\x10[\x80-\xff]{0,3}[\0-\x7f](?:\0\x04MQTT([\x04\x05])|\0\x06MQIsdp\x03)")
PACKETS = (
    *("", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", "SUBSCRIBE"),
    *("SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"),
)


class Cursor:
    """Reads the standard's types of data, and raises if there are too few bytes."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.position = 0

    @property
    def left(self) -> int:
        return len(self.data) - self.position

    def take(self, count: int) -> bytes:
        if count > self.left:
            raise EOFError
        self.position += count
        return self.data[self.position - count : self.position]

    def byte(self) -> int:
        return self.take(1)[0]

    def short(self) -> int:
        return int.from_bytes(self.take(2))

    def long(self) -> int:
        return int.from_bytes(self.take(4))

    def varint(self) -> int:
        value = 0
        for shift in (0, 7, 14, 21):
            byte = self.byte()
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
        raise ValueError(value)

    def string(self) -> str:
        return word(self.take(self.short()))

    def pair(self) -> str:
        return f"{self.string()}={self.string()}"


PROPERTIES: dict[int, tuple[str, Callable[[Cursor], object]]] = {
    1: ("payload format", Cursor.byte),
    2: ("message expiry", Cursor.long),
    3: ("content type", Cursor.string),
    8: ("response topic", Cursor.string),
    9: ("correlation data", Cursor.string),
    11: ("subscription id", Cursor.varint),
    17: ("session expiry", Cursor.long),
    18: ("assigned client id", Cursor.string),
    19: ("server keep alive", Cursor.short),
    21: ("authentication method", Cursor.string),
    22: ("authentication data", Cursor.string),
    23: ("request problem information", Cursor.byte),
    24: ("delay", Cursor.long),
    25: ("request response information", Cursor.byte),
    26: ("response information", Cursor.string),
    28: ("server reference", Cursor.string),
    31: ("reason string", Cursor.string),
    33: ("receive maximum", Cursor.short),
    34: ("topic alias maximum", Cursor.short),
    35: ("topic alias", Cursor.short),
    36: ("maximum qos", Cursor.byte),
    37: ("retain available", Cursor.byte),
    38: ("user property", Cursor.pair),
    39: ("maximum packet size", Cursor.long),
    40: ("wildcards available", Cursor.byte),
    41: ("subscription ids available", Cursor.byte),
    42: ("shared subscriptions available", Cursor.byte),
}
# What an end can do, which it announces on every connection.
CAPABILITIES = {23, 25, 33, 34, 36, 37, 39, 40, 41, 42}


def decode(client: Stream, server: Stream) -> Dialogue:
    if not (connect := CONNECT.match(client.data)):
        return [], []
    is_version_5 = connect[1] == b"\5"
    return valid_units(packets(client, is_version_5)), valid_units(packets(server, is_version_5))


def packets(stream: Stream, is_version_5: bool) -> Iterator[Unit]:
    source = Cursor(stream.data)
    while source.left:
        number, flags = divmod(source.byte(), 16)
        packet = Packet(source.take(source.varint()), is_version_5)
        packet.read(PACKETS[number], flags)
        yield Unit(
            end=source.position,
            protocol="MQTT",
            kind=PACKETS[number],
            subject=packet.subject,
            fields=packet.fields,
            content=packet.content,
        )


class Packet(Cursor):
    """Reads what follows the fixed header."""

    def __init__(self, data: bytes, is_version_5: bool) -> None:
        super().__init__(data)
        self.is_version_5 = is_version_5
        self.subject = ""
        self.fields: list[Field] = []
        self.content = ""

    def add(self, name: str, value: object, shown: Shown = Shown.ALWAYS) -> None:
        self.fields.append(Field(name, str(value), shown))

    def add_unless_zero(self, name: str, value: int) -> None:
        self.add(name, value, Shown.ALWAYS if value else Shown.NEVER)

    def read(self, kind: str, flags: int) -> None:
        match kind:
            case "CONNECT":
                self.connect()
            case "CONNACK":
                self.add_unless_zero("session present", self.byte())
                self.reason()
            case "PUBLISH":
                self.publish(flags)
            case "PUBACK" | "PUBREC" | "PUBREL" | "PUBCOMP":
                self.add("id", self.short())
                self.reason()
            case "SUBSCRIBE" | "UNSUBSCRIBE":
                self.add("id", self.short())
                self.properties()
                self.filters(has_options=kind == "SUBSCRIBE")
            case "SUBACK" | "UNSUBACK":
                self.add("id", self.short())
                self.properties()
                while self.left:
                    self.add("code", self.byte())
            case "DISCONNECT" | "AUTH":
                self.reason()
        if self.left or not kind:
            raise ValueError(kind)

    def connect(self) -> None:
        self.string()  # the protocol's name
        self.add("protocol level", self.byte(), Shown.IF_IT_VARIES)
        flags = self.byte()
        self.add("clean", flags >> 1 & 1)
        self.add("keep alive", self.short(), Shown.IF_IT_VARIES)
        self.properties()
        self.subject = self.string()  # the client's id
        if flags & 0x04:
            self.properties("will ")
            self.add("will", f"{self.string()} {literal(self.take(self.short()))}")
            self.add_unless_zero("will qos", flags >> 3 & 3)
            self.add_unless_zero("will retain", flags >> 5 & 1)
        if flags & 0x80:
            self.add("user", self.string(), Shown.IF_IT_VARIES)
        if flags & 0x40:
            self.add("password", self.string(), Shown.IF_IT_VARIES)

    def publish(self, flags: int) -> None:
        self.subject = self.string()
        qos = flags >> 1 & 3
        self.add_unless_zero("qos", qos)
        if qos:
            self.add("id", self.short())
        self.add_unless_zero("dup", flags >> 3)
        self.add_unless_zero("retain", flags & 1)
        self.properties()
        self.content = literal(self.take(self.left))

    def filters(self, has_options: bool) -> None:
        topics = []
        while self.left:
            topics.append(self.string())
            if has_options:
                options = self.byte()
                self.add("qos", options & 3)
                self.add_unless_zero("options", options & ~3)
        self.subject = " ".join(topics)

    def reason(self) -> None:
        """A packet may end before its reason code, which then means success, or its properties."""
        if self.left:
            self.add_unless_zero("reason code", self.byte())
        if self.left:
            self.properties()

    def properties(self, prefix: str = "") -> None:
        source = Cursor(self.take(self.varint()) if self.is_version_5 else b"")
        while source.left:
            number = source.varint()
            name, read = PROPERTIES[number]
            shown = Shown.IF_IT_VARIES if number in CAPABILITIES else Shown.ALWAYS
            self.add(prefix + name, read(source), shown)
