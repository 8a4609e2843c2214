"""A connection: lines of JSON."""

from __future__ import annotations

import asyncio
import json
from collections import deque
from collections.abc import Callable
from typing import Any

LONGEST = 1 << 26  # bytes of a line
RECENT = 5_000  # lines


class Wire(asyncio.Protocol):
    """One end.  What is said in one go leaves together."""

    transport: asyncio.Transport

    def __init__(
        self, hears: Callable[[Wire, list[bytes]], None], lost: Callable[[Wire], None]
    ) -> None:
        self.hears, self.lost = hears, lost
        self.rest, self.out, self.delay = bytearray(), list[bytes](), 0.0
        self.other = ""  # who is there
        self.answered = asyncio.Event()  # the other end has sent something, or hung up

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.answered.set()
        *lines, tail = data.split(b"\n")
        if lines:
            lines[0], self.rest = bytes(self.rest) + lines[0], bytearray()
        self.rest += tail
        if len(self.rest) > LONGEST:
            self.transport.close()
        elif lines and self.delay:
            asyncio.get_running_loop().call_later(self.delay, self.hears, self, lines)
        elif lines:
            self.hears(self, lines)

    def connection_lost(self, exc: Exception | None) -> None:
        self.answered.set()
        self.lost(self)

    def say(self, line: bytes) -> None:
        """Send a line."""
        if not self.out:
            asyncio.get_running_loop().call_soon(self.flush)
        self.out.append(line)

    def flush(self) -> None:
        """What was said leaves."""
        if not self.transport.is_closing():
            self.transport.write(b"".join(self.out))
        self.out.clear()


WRITER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False)


def as_line(data: Any) -> bytes:
    """JSON."""
    return WRITER.encode(data).encode(errors="backslashreplace") + b"\n"


class Language:
    """How messages are written on a line, and read."""

    def __init__(
        self, encode: Callable[[Any], Any], decode: Callable[[Any], Any], key: Callable[[Any], Any]
    ) -> None:
        self.encode, self.decode, self.key = encode, decode, key
        self.lines: dict[Any, bytes] = {}  # of what was read or written lately

    def read(self, line: bytes) -> Any:
        """The message on a line."""
        message = self.decode(json.loads(line))
        self.remember(message, line + b"\n")
        return message

    def written(self, message: Any) -> bytes:
        """The line of a message; most are handed on as they came, and to several."""
        line = self.lines.get(self.key(message))
        return line or self.remember(message, as_line(self.encode(message)))

    def remember(self, message: Any, line: bytes) -> bytes:
        """For a while."""
        if len(self.lines) > RECENT:
            self.lines.clear()
        self.lines[self.key(message)] = line
        return line


class Link:
    """A node's end of a link."""

    def __init__(self) -> None:
        self.wire: Wire | None = None
        self.up = True  # or it has fallen, and the node has yet to notice
        self.under_way = deque[Any]()  # what the other is not known to have taken
        self.sent = self.known = self.taken = self.told = 0
        self.came = deque[Any]()  # and was not taken yet
        self.before = 0  # so many of the other's messages are of earlier times as neighbours

    def connect(self, wire: Wire, language: Language) -> None:
        """The other is there, and hears what waited for it."""
        self.wire = wire
        for message in self.under_way:
            wire.say(language.written(message))

    def send(self, message: Any, language: Language) -> None:
        """A message for the other."""
        self.sent += 1
        self.under_way.append(message)
        if self.wire is not None and self.up:
            self.wire.say(language.written(message))

    def has_taken(self, number: int) -> None:
        """So many of the messages have arrived."""
        while self.known < number and self.under_way:
            self.known += 1
            self.under_way.popleft()

    def count(self) -> None:
        """Tell the other how many of its messages were taken."""
        if self.told < self.taken and self.wire is not None and self.up:
            self.told = self.taken
            self.wire.say(b'{"took":%d}\n' % self.taken)
