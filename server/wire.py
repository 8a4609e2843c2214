"""JSON Lines over TCP, and links with cumulative acknowledgements."""

from __future__ import annotations

import asyncio
import json
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

MAX_LINE_BYTES = 1 << 26
MAX_CACHED_LINES = 5_000


class Connection(asyncio.Protocol):
    """One end of a connection. Lines sent in one iteration of the event loop share a write."""

    transport: asyncio.Transport

    def __init__(
        self,
        on_lines: Callable[[Connection, list[bytes]], None],
        on_close: Callable[[Connection], None],
    ) -> None:
        self.on_lines, self.on_close = on_lines, on_close
        self.partial_line, self.outgoing, self.delay = bytearray(), list[bytes](), 0.0
        self.delayed = deque[Callable[[], None]]()
        self.peer = ""  # set by the greeting
        self.answered = asyncio.Event()  # the other end has sent something, or hung up

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.answered.set()
        *lines, tail = data.split(b"\n")
        if lines:
            lines[0], self.partial_line = bytes(self.partial_line) + lines[0], bytearray()
        self.partial_line += tail
        if len(self.partial_line) > MAX_LINE_BYTES:
            self.transport.close()
        elif lines:
            self.after_delay(lambda: self.on_lines(self, lines))

    def connection_lost(self, exc: Exception | None) -> None:
        self.answered.set()
        self.after_delay(lambda: self.on_close(self))

    def after_delay(self, event: Callable[[], None]) -> None:
        if not self.delay:
            event()
            return
        self.delayed.append(event)  # asyncio may reorder calls that have equal deadlines
        asyncio.get_running_loop().call_later(self.delay, lambda: self.delayed.popleft()())

    def ignore_input(self) -> None:
        """Keep reading, but report nothing more."""
        self.on_lines, self.on_close = lambda *_: None, lambda _: None

    def half_close(self) -> None:
        """Send what is pending, then end of file. The socket closes when the peer does the same.

        Closing it with unread input would reset the connection and lose sent data.
        """
        self.flush()
        with suppress(OSError):  # the peer has reset it
            self.transport.write_eof()

    def send_line(self, line: bytes) -> None:
        if not self.outgoing:
            asyncio.get_running_loop().call_soon(self.flush)
        self.outgoing.append(line)

    def flush(self) -> None:
        if self.outgoing and not self.transport.is_closing():
            self.transport.write(b"".join(self.outgoing))
        self.outgoing.clear()


ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False)


def json_line(data: Any) -> bytes:
    """Return `data` as one line of compact JSON."""
    return ENCODER.encode(data).encode(errors="backslashreplace") + b"\n"


class LineCodec:
    """Converts between messages and lines, and caches the lines."""

    def __init__(
        self, encode: Callable[[Any], Any], decode: Callable[[Any], Any], key: Callable[[Any], Any]
    ) -> None:
        self.encode, self.decode, self.key = encode, decode, key
        self.lines: dict[Any, bytes] = {}  # by the key of the message

    def from_line(self, line: bytes) -> Any:
        message = self.decode(json.loads(line))
        self.remember(message, line + b"\n")
        return message

    def to_line(self, message: Any) -> bytes:
        """Return a message's line. Forwarded and multicast messages hit the cache."""
        line = self.lines.get(self.key(message))
        return line or self.remember(message, json_line(self.encode(message)))

    def remember(self, message: Any, line: bytes) -> bytes:
        """Cache and return the line. A full cache is emptied."""
        if len(self.lines) > MAX_CACHED_LINES:
            self.lines.clear()
        self.lines[self.key(message)] = line
        return line


class Link:
    """A node's end of a link."""

    def __init__(self, peer: str, number: int | None = None) -> None:
        self.peer, self.number = peer, number  # only TCP connections have numbers
        self.wire: Connection | None = None
        self.up = True  # False from a disconnect until the node detects it
        self.unacknowledged = deque[Any]()
        self.sent = self.acknowledged = self.delivered = self.last_ack_sent = 0
        self.inbox = deque[Any]()
        self.stale_count = 0  # the peer's first messages, sent before the two last parted

    def connect(self, wire: Connection, codec: LineCodec) -> None:
        """Attach a connection, and send the messages that waited for it."""
        self.wire = wire
        for message in self.unacknowledged:
            wire.send_line(codec.to_line(message))

    def send(self, message: Any, codec: LineCodec) -> None:
        self.sent += 1
        self.unacknowledged.append(message)
        if self.wire is not None and self.up:
            self.wire.send_line(codec.to_line(message))

    def on_ack(self, count: int) -> None:
        """Record that the peer has consumed the first `count` messages."""
        while self.acknowledged < count and self.unacknowledged:
            self.acknowledged += 1
            self.unacknowledged.popleft()

    def send_ack(self) -> None:
        """Send a cumulative acknowledgement if more messages have been delivered."""
        if self.last_ack_sent < self.delivered and self.wire is not None and self.up:
            self.last_ack_sent = self.delivered
            self.wire.send_line(b'{"took":%d}\n' % self.delivered)
