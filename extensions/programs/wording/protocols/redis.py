"""Decode the Redis traffic (RESP2 or RESP3) of a connection, for display in a trace.

Each command, reply or pushed message becomes one `Unit`. The parsers of redis-py read from a
socket, and hiredis is compiled, so this module has its own parser. An inline command, such as "GET
stock", is not recognized, since any line-based protocol looks like that.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from io import BytesIO

from .units import Dialogue, Stream, Unit, literal, phrase, valid_units, word

COMMAND_NAME = re.compile(rb"[A-Za-z][\w.-]*")
# After these commands, the server no longer sends exactly one reply for each command.
UNPAIRED = re.compile(r"[PS]?(UN)?SUBSCRIBE\b|MONITOR\b|P?SYNC\b|CLIENT REPLY\b", re.IGNORECASE)
GREETING = re.compile(r"HELLO\b|CLIENT (SETINFO|MAINT_NOTIFICATIONS)\b", re.IGNORECASE)
CONSTANTS = {b"_": "nil", b"$-1": "nil", b"*-1": "nil", b"#t": "true", b"#f": "false"}
NUMBER = re.compile(rb"[:(][+-]?\d+|,[+-]?(inf|nan|\d+(\.\d+)?([eE][+-]?\d+)?)")


def decode(client: Stream, server: Stream) -> Dialogue:
    sent = valid_units(commands(client))
    return sent, valid_units(replies(server, sent)) if sent else []


def commands(stream: Stream) -> Iterator[Unit]:
    """Yield a unit for each command. Its subject is the first argument, usually a key."""
    source = BytesIO(stream.data)
    while source.tell() < len(stream.data):
        count = size(read_line(source), b"*")
        name, *arguments = [read_bulk(source, size(read_line(source), b"$")) for _ in range(count)]
        if not COMMAND_NAME.fullmatch(name):
            return
        key, *rest = [*map(word, arguments)] or [""]
        unit = Unit(source.tell(), "Redis", name.decode(), key, content=" ".join(rest))
        yield unit._replace(is_greeting=bool(GREETING.match(unit.title)))


def replies(stream: Stream, sent: Sequence[Unit]) -> Iterator[Unit]:
    source = BytesIO(stream.data)
    unanswered = iter(sent)
    while source.tell() < len(stream.data):
        marker = stream.data[source.tell() : source.tell() + 1]
        is_greeting = False
        if marker == b">":
            kind = "push"
        elif (command := next(unanswered, None)) and not UNPAIRED.match(command.title):
            kind = f"reply to {command.kind}"
            is_greeting = command.is_greeting and marker not in b"-!"
        else:
            kind = "reply"
            unanswered = iter(())
        content = f"({read_value(source)})"  # in parentheses, since a sentence continues after it
        yield Unit(source.tell(), "Redis", kind, content=content, is_greeting=is_greeting)


def read_value(source: BytesIO) -> str:
    """Read a value of any type, and return its text. Only bulk strings have quotes."""
    line = read_line(source)
    marker = line[:1]
    if line in CONSTANTS:
        return CONSTANTS[line]
    if NUMBER.fullmatch(line) or marker == b"+":
        return phrase(line[1:])
    if marker == b"-":
        return f"error {phrase(line[1:])}"
    count = size(line, marker)
    match marker:
        case b"$":
            return literal(read_bulk(source, count))
        case b"=":
            return literal(read_bulk(source, count)[len(b"txt:") :])
        case b"!":
            return f"error {phrase(read_bulk(source, count))}"
        case b"*" | b">" | b"~":
            return f"[{', '.join(read_value(source) for _ in range(count))}]"
        case b"%" | b"|":
            pairs = ", ".join(f"{read_value(source)}: {read_value(source)}" for _ in range(count))
            # Attributes precede the value that they belong to.
            return f"{{{pairs}}}" if marker == b"%" else f"{read_value(source)} with {{{pairs}}}"
    raise ValueError(line)


def read_line(source: BytesIO) -> bytes:
    line = source.readline()
    if not line.endswith(b"\r\n"):
        raise ValueError(line)
    return line[:-2]


def size(line: bytes, marker: bytes) -> int:
    """Return the number in a line such as b"*3"."""
    if line[:1] != marker or not line[1:].isdigit():
        raise ValueError(line)
    return int(line[1:])


def read_bulk(source: BytesIO, length: int) -> bytes:
    data = source.read(length)
    if source.read(2) != b"\r\n":
        raise ValueError(data)
    return data
