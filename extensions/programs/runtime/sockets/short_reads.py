"""Let one read of the user's own code return only a part of the bytes that have arrived.

TCP may split even a small write, which breaks code that takes `read(100)` for one message. Trying
each split in the sender costs ten times the states. So the reader makes the split, in the middle,
and only where the user's code would see it. Libraries, `readline` and the like cost nothing.

The rest of the bytes can be read at once. A program gets one short read, until it restarts.
"""

from __future__ import annotations

import sys
from asyncio import StreamReader
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import CURRENT
from roamcheck.programs.runtime.fidelity import SHORT_READS, is_faithful
from roamcheck.programs.runtime.frames import is_users, module_of
from roamcheck.programs.runtime.precision import precision_of

ONE_SHORT_READ = "at most one read of {} gets only half of what has arrived"
REAL_READ = StreamReader.read
# The methods in which asyncio's transport reads, and the protocol's method that gets the bytes.
RECEIVERS = {
    "_read_ready__data_received": "data_received",
    "_read_ready__get_buffer": "buffer_updated",
}


def chosen_length(length: int, peer: Any) -> int:
    """Return how many of `length` bytes from the address `peer` a read gets: all, or half."""
    effects: Any = CURRENT.value
    if effects is None or length < 2 or not peer:  # the ends of a `socketpair` have no address
        return length
    kernel = effects.node._loop.kernel
    sender = kernel.resolver.node_at(peer[0])
    if kernel.has_short_read or sender == kernel.name:  # real loopback splits no small write
        return length
    if precision_of(effects).unsplit & {sender, kernel.name} or not is_faithful(SHORT_READS):
        return length
    kernel.assume(ONE_SHORT_READ)
    half = length // 2
    if not effects.departs("whole read", f"read {half:,} of {length:,} bytes"):
        return length
    kernel.has_short_read = True
    return half


def outside_caller() -> FrameType:
    """Return the innermost frame that is not a part of the simulated sockets or of the stubs."""
    frame = sys._getframe(1)
    while frame.f_back and module_of(frame).startswith((__package__, "roamcheck.nodes.")):
        frame = frame.f_back
    return frame


def is_users_recv() -> bool:
    """Return whether the running `recv` is the user's own, or feeds the user's `Protocol`."""
    frame = outside_caller()
    if method := RECEIVERS.get(frame.f_code.co_name):
        receiver = getattr(frame.f_locals["self"]._protocol, method, None)
        namespace = getattr(receiver, "__globals__", None)
        return namespace is not None and origin_of(namespace) is Origin.USER
    return is_users(frame)


def read_stream(_node: object, reader: Any, n: int = -1) -> Any:
    """Replace `StreamReader.read`.

    This is no coroutine, because only the call shows who reads: `gather` may await the result in
    a task of its own.
    """
    transport = reader._transport
    # TLS decrypts a record only once all of it has arrived.
    is_plain = hasattr(transport, "_sock") and not isinstance(transport._protocol, SSLProtocol)
    if is_plain and is_users(outside_caller()) and is_faithful(SHORT_READS):
        return read(reader, n)
    return REAL_READ(reader, n)


async def read(reader: Any, n: int) -> bytes:
    """Read as asyncio does, and perhaps put a half back. A trace may name a task after this."""
    data = await REAL_READ(reader, n)
    if n < 0:  # reads up to the end of file
        return data
    length = chosen_length(len(data), reader._transport.get_extra_info("peername"))
    reader._buffer[:0] = data[length:]
    return data[:length]


READ_STUBS: dict[str, Callable[..., Any]] = {"asyncio.StreamReader.read": read_stream}
