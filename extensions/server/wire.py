"""Carry the messages of running nodes over TCP, as lines of JSON.

A `Connection` wraps one socket. A `Link` keeps each sent message until the peer acknowledges it.
"""

from __future__ import annotations

import asyncio
import json
import os
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from roamcheck.nodes.support.parsing import parse_json
from roamcheck.nodes.support.quoting import printable

MAX_LINE_BYTES = 1 << 26
MAX_UNSENT_BYTES = 1 << 27  # per connection, when the peer does not read
MAX_QUEUED_MESSAGES = 100_000  # per link and direction
MAX_REASON_LENGTH = 300
LINGER_SECONDS = 10  # how long a rejected peer has to read the error
ERROR_PREFIX = b'{"$error":'  # no encoded message begins like this
MAX_CACHED_LINES = 5_000
MAX_CACHED_LINE_BYTES = 1 << 16


class Connection(asyncio.Protocol):
    """One end of a connection. Lines sent in one iteration of the event loop share a write."""

    transport: asyncio.Transport

    def __init__(
        self,
        on_lines: Callable[[Connection, list[bytes]], None],
        on_close: Callable[[Connection], None],
        on_reject: Callable[[Connection, str], None] = lambda *_: None,
    ) -> None:
        self.on_lines = on_lines
        self.on_close = on_close
        self.on_reject = on_reject
        self.max_line_bytes = MAX_LINE_BYTES
        self.max_unsent_bytes = MAX_UNSENT_BYTES
        self.is_rejected = False
        self.has_sent_eof = False
        self.partial_line = bytearray()
        self.outgoing = list[bytes]()  # lines that wait for `flush`
        self.delay = 0.0  # seconds added to the latency of all input
        self.delayed = deque[Callable[[], None]]()  # input events that wait for `delay`
        self.peer = ""  # set by the greeting
        self.answered = asyncio.Event()  # the other end has sent something, or hung up

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        # asyncio leaves Nagle's algorithm on for the sockets of `socket.create_server`.
        with suppress(OSError):  # the peer has reset it
            transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def data_received(self, data: bytes) -> None:
        """Pass complete lines to `on_lines`, and reject the peer if a line is too long."""
        # After a rejection, input is read only to be discarded.
        if self.is_rejected:
            return
        self.answered.set()
        while len(self.partial_line) + len(data) > self.max_line_bytes:
            room = self.max_line_bytes + 1 - len(self.partial_line)
            end = data.rfind(b"\n", 0, room) + 1
            if end == 0:  # no newline within the limit
                self.reject(f"a line exceeds the limit of {self.max_line_bytes:,} bytes")
                return
            self.split_lines(data[:end])
            data = data[end:]
        self.split_lines(data)

    def split_lines(self, data: bytes) -> None:
        """Pass on the lines that `data` completes, and keep the unfinished rest."""
        *lines, tail = data.split(b"\n")
        if lines and self.partial_line:
            lines[0] = bytes(self.partial_line) + lines[0]
            self.partial_line = bytearray()
        self.partial_line += tail
        if lines:
            self.after_delay(lambda: self.on_lines(self, lines))

    def reject(self, reason: str) -> None:
        """Send an error and hang up. Calls `on_reject` now, and `on_close` soon afterwards."""
        if self.is_rejected:
            return
        self.is_rejected = True
        self.on_lines = lambda *_: None
        self.partial_line.clear()
        reason = printable(reason[:MAX_REASON_LENGTH])
        loop = asyncio.get_running_loop()
        self.on_reject(self, reason)
        self.send_line(json_line({"$error": reason}))
        self.half_close()
        loop.call_soon(self.report_close)
        loop.call_later(LINGER_SECONDS, self.transport.abort)

    def report_close(self) -> None:
        """Call `on_close`, at most once."""
        on_close = self.on_close
        self.ignore_input()
        on_close(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self.answered.set()
        self.after_delay(self.report_close)

    def after_delay(self, event: Callable[[], None]) -> None:
        """Call `event` after the connection's added latency, keeping the order of events."""
        if not self.delay:
            event()
            return
        self.delayed.append(event)  # asyncio may reorder calls that have equal deadlines
        asyncio.get_running_loop().call_later(self.delay, lambda: self.delayed.popleft()())

    def ignore_input(self) -> None:
        """Keep reading, but report nothing more."""
        self.on_lines = lambda *_: None
        self.on_close = lambda _: None

    def half_close(self) -> None:
        """Send what is pending, then end of file. The socket closes when the peer does the same.

        Closing it with unread input would reset the connection and lose sent data.
        """
        self.flush()
        self.has_sent_eof = True
        with suppress(OSError):  # the peer has reset it
            self.transport.write_eof()

    def send_line(self, line: bytes) -> None:
        if not self.outgoing:
            asyncio.get_running_loop().call_soon(self.flush)
        self.outgoing.append(line)

    def flush(self) -> None:
        """Write the pending lines, and reject a peer that has stopped reading."""
        lines, self.outgoing = self.outgoing, []
        if not lines or self.has_sent_eof or self.transport.is_closing():
            return
        # Measured before the write, so that one large batch is not an overflow.
        is_full = self.transport.get_write_buffer_size() > self.max_unsent_bytes
        self.transport.write(b"".join(lines))
        if is_full:
            self.reject(f"queue overflow: more than {self.max_unsent_bytes:,} bytes are unread")


ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False)


def json_line(data: Any) -> bytes:
    """Return `data` as one line of compact JSON."""
    return ENCODER.encode(data).encode(errors="backslashreplace") + b"\n"


def error_text(line: bytes) -> str:
    """Return the printable reason in a line that begins with `ERROR_PREFIX`."""
    try:
        return printable(str(parse_json(line)["$error"])[:MAX_REASON_LENGTH])
    except ValueError, RecursionError:
        return "an unreadable error"


def socket_error_text(error: OSError) -> str:
    """Return why a socket call failed, without the address that Python adds."""
    if error.errno and not isinstance(error, socket.gaierror):
        return os.strerror(error.errno)
    return error.strerror or str(error) or "timed out"


class LineCodec:
    """Converts between messages and lines, and caches the lines."""

    def __init__(
        self, encode: Callable[[Any], Any], decode: Callable[[Any], Any], key: Callable[[Any], Any]
    ) -> None:
        """Create a codec with an empty cache.

        `encode` turns a message into JSON data, and `decode` does the reverse. `key` returns a
        message's cache key.
        """
        self.encode = encode
        self.decode = decode
        self.key = key
        self.lines: dict[Any, bytes] = {}  # by the key of the message

    def from_line(self, line: bytes) -> Any:
        message = self.decode(parse_json(line.decode()))  # only UTF-8, since it is forwarded
        self.remember(message, line + b"\n")
        return message

    def to_line(self, message: Any) -> bytes:
        """Return the line that encodes `message`. The cache spares forwarded and multicast messages
        from being encoded again.
        """
        line = self.lines.get(self.key(message))
        return line or self.remember(message, json_line(self.encode(message)))

    def remember(self, message: Any, line: bytes) -> bytes:
        """Cache and return the line. A full cache is emptied."""
        if len(self.lines) > MAX_CACHED_LINES:
            self.lines.clear()
        if len(line) <= MAX_CACHED_LINE_BYTES:
            self.lines[self.key(message)] = line
        return line


class Link:
    """A node's end of a link."""

    def __init__(self, peer: str, number: int | None = None) -> None:
        """Start without a socket. The counters count messages since the link was created."""
        self.peer = peer
        self.number = number  # only TCP connections have numbers
        self.wire: Connection | None = None
        self.up = True  # False from a disconnect until the node detects it
        self.unacknowledged = deque[Any]()
        self.sent = 0
        self.acknowledged = 0  # how many of the sent messages the peer has consumed
        self.delivered = 0  # how many of the peer's messages have been consumed
        self.last_ack_sent = 0  # the value of `delivered` that the peer was last told
        self.dropped = 0  # how many messages a full queue has dropped
        self.inbox = deque[Any]()
        self.stale_count = 0  # how many messages the peer sent before the last graceful close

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

    def drop_oldest(self) -> None:
        """Drop the oldest unacknowledged message, and adjust the counters.

        If the link has a socket, the message was transmitted and can still arrive. Otherwise it no
        longer counts as sent.
        """
        self.unacknowledged.popleft()
        if self.wire is None:
            self.sent -= 1
        else:
            self.acknowledged += 1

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
