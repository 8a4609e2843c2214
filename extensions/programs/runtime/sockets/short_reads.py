"""Let one read of a program return only a part of the bytes that have arrived.

TCP may split even a small write, which breaks code that takes `read(100)` for one message. Trying
each split in the sender costs ten times the states. So the reader makes the split, in the middle,
and only where the user's code or a library would see it. `readline` and the like cost nothing.

The rest of the bytes can be read at once. A program gets one short read, until it restarts.
A library gets one in each step instead: a correct parser then leaves no trace in the state.
"""

from __future__ import annotations

import sys
from asyncio import StreamReader
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable
from types import FrameType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import CURRENT
from roamcheck.programs.runtime.fidelity import LIBRARY_READS, SHORT_READS, is_faithful
from roamcheck.programs.runtime.frames import module_of
from roamcheck.programs.runtime.precision import precision_of

ONE_SHORT_READ = "at most one read of {} gets only half of what has arrived"
REAL_READ = StreamReader.read
# The methods in which asyncio's transport reads, and the protocol's method that gets the bytes.
RECEIVERS = {
    "_read_ready__data_received": "data_received",
    "_read_ready__get_buffer": "buffer_updated",
}


def chosen_length(length: int, peer: Any, is_users: bool) -> int:
    """Return how many of `length` bytes from the address `peer` a read gets: all, or half."""
    effects: Any = CURRENT.value
    if effects is None or length < 2 or not peer:  # the ends of a `socketpair` have no address
        return length
    kernel = effects.node._loop.kernel
    sender = kernel.resolver.node_at(peer[0])
    if kernel.has_own_tls and not is_users:
        return length
    owner = kernel if is_users else effects
    if (
        getattr(owner, "has_short_read", False) or sender == kernel.name
    ):  # real loopback splits no small write
        return length
    if precision_of(effects).unsplit & {sender, kernel.name} or not is_faithful(SHORT_READS):
        return length
    kernel.assume(ONE_SHORT_READ)
    half = length // 2
    if not effects.departs("whole read", f"read {half:,} of {length:,} bytes"):
        return length
    owner.has_short_read = True
    return half


def outside_caller() -> FrameType:
    """Return the innermost frame that is not a part of the simulated sockets or of the stubs."""
    frame = sys._getframe(1)
    while frame.f_back and module_of(frame).startswith((__package__, roles.NODES)):
        frame = frame.f_back
    return frame


def sees_chunks(namespace: dict[str, Any] | None) -> Origin | None:
    """Return whose code has these globals, if it is the user's or a library's."""
    origin = None if namespace is None else origin_of(namespace)
    is_seen = origin is Origin.USER or (origin is Origin.LIBRARY and is_faithful(LIBRARY_READS))
    return origin if is_seen else None


def chunk_reader() -> Origin | None:
    """Return whose code makes the running `recv`, or has the `Protocol` that it feeds."""
    frame = outside_caller()
    if method := RECEIVERS.get(frame.f_code.co_name):
        receiver = getattr(frame.f_locals["self"]._protocol, method, None)
        return sees_chunks(getattr(receiver, "__globals__", None))
    return sees_chunks(frame.f_globals)


def read_stream(_node: object, reader: Any, n: int = -1) -> Any:
    """Replace `StreamReader.read`.

    This is no coroutine, because only the call shows who reads: `gather` may await the result in
    a task of its own.
    """
    transport = reader._transport
    # TLS decrypts a record only once all of it has arrived.
    is_plain = hasattr(transport, "_sock") and not isinstance(transport._protocol, SSLProtocol)
    origin = sees_chunks(outside_caller().f_globals) if is_plain else None
    if origin and is_faithful(SHORT_READS):
        return read(reader, n) if origin is Origin.USER else read_for_library(reader, n)
    return REAL_READ(reader, n)


async def read(reader: Any, n: int) -> bytes:
    """Read as asyncio does, and perhaps put a half back. A trace may name a task after this."""
    data = await REAL_READ(reader, n)
    if n < 0:  # reads up to the end of file
        return data
    length = chosen_length(len(data), reader._transport.get_extra_info("peername"), True)
    reader._buffer[:0] = data[length:]
    return data[:length]


async def read_for_library(reader: Any, n: int) -> bytes:
    """Do as `read` does. An argument for that would change the states in stored traces."""
    data = await REAL_READ(reader, n)
    peer = reader._transport.get_extra_info("peername")
    length = len(data) if n < 0 else chosen_length(len(data), peer, False)
    reader._buffer[:0] = data[length:]
    return data[:length]


READ_STUBS: dict[str, Callable[..., Any]] = {"asyncio.StreamReader.read": read_stream}
