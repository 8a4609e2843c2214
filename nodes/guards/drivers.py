"""Stop gRPC, Kafka and ZeroMQ from using the network during a check, and suggest what to stub.

`native_sockets.py` stops a C library at the moment when it uses a socket. That is too late if the
library only queues the work for its own thread, which may be gone or busy when the check ends. So
these well-known libraries are stopped where Python hands them the work.

For the error message, this module also finds the name of the user's call into any library.
"""

from __future__ import annotations

import ast
import linecache
import re
import sys
from contextlib import suppress
from functools import cache
from inspect import CO_COROUTINE, getattr_static
from pathlib import Path
from traceback import walk_stack
from types import FrameType, ModuleType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.support.native_types import IMMUTABLE_TYPE

from .external import lookup
from .library_files import calls_by_end
from .outside import Harm, Rule, rules

GRPC = "grpc._cython.cygrpc:"
GRPC_CALLS = """Channel AioChannel AioServer Server.add_http2_port Server.start
    Channel.integrated_call Channel.segregated_call Channel.check_connectivity_state
    Channel.watch_connectivity_state Channel.close IntegratedCall.operate SegregatedCall.operate
    AioChannel.call AioChannel.check_connectivity_state AioChannel.watch_connectivity_state
    AioChannel.close AioServer.add_insecure_port AioServer.add_secure_port AioServer.start"""
KAFKA = "confluent_kafka.cimpl:"
KAFKA_CLIENTS = ("Producer", "Consumer", "ShareConsumer", "_AdminClientImpl")
# Kafka methods that are intercepted in C, so that even a reference saved at import is stopped. Keep
# the list short: `native/interception.h` can intercept only a fixed number of functions.
KAFKA_CALLS = "Producer.produce Producer.produce_batch Consumer.commit Consumer.subscribe"
ZMQ_SOCKETS = ("zmq.backend.cython._zmq:Socket.", "zmq.backend.cython.socket:Socket.")  # since 26
ZMQ_LAST_ENDPOINT = 32


def is_remote(_socket: object, address: str | bytes) -> bool:
    return not (address if isinstance(address, str) else address.decode()).startswith("inproc:")


def is_attached(socket: Any, *_: object) -> bool:
    """Return whether a socket of ZeroMQ has been bound or connected beyond its process."""
    address = b"" if socket.closed else socket.get(ZMQ_LAST_ENDPOINT)
    return bool(address) and is_remote(socket, address)


DRIVER_FUNCTIONS: dict[str, Rule] = {
    **rules(Harm.DIAL, GRPC_CALLS, GRPC, "grpc."),
    **rules(Harm.DIAL, KAFKA_CALLS, KAFKA, "confluent_kafka."),
    **{f"{KAFKA}{kind}.*": Rule(f"confluent_kafka.{kind}", Harm.DIAL) for kind in KAFKA_CLIENTS},
}
for owner in ZMQ_SOCKETS:
    DRIVER_FUNCTIONS |= rules(Harm.DIAL, "bind connect", owner, "zmq.Socket.", applies=is_remote)
    DRIVER_FUNCTIONS |= rules(
        Harm.DIAL,
        "send recv recv_into set close disconnect unbind",
        owner,
        "zmq.Socket.",
        applies=is_attached,
    )


@cache
def may_dial(module: ModuleType) -> bool:
    """Guess whether an extension opens connections, from symbols such as `PQconnectStart`."""
    if module_origin(module.__name__) is not Origin.LIBRARY:
        return False
    try:
        return re.search(rb"\0\w*connect\w*\0", Path(str(module.__file__)).read_bytes()) is not None
    except OSError:
        return True


class LibraryCall(NamedTuple):
    name: str  # the dotted name to list in `stubs` or `harmless`
    can_be_stubbed: bool
    is_awaited: bool = False


UNNAMED = LibraryCall("", can_be_stubbed=False)


def library_call(frame: FrameType) -> LibraryCall | None:
    """Return the call by which the user's code has entered the library that `frame` belongs to.

    Only the user's line tells which name to stub: `psycopg.connect` and `Connection.connect` run
    the same code, but a stub for one does not affect the other. Returns None inside an asyncio task
    that the library started.
    """
    entry = None
    for each, _ in walk_stack(frame):
        origin = origin_of(each.f_globals)
        if origin is Origin.USER:
            with suppress(LookupError, SyntaxError, ValueError):  # the source may be missing
                return written_call(each)._replace(is_awaited=is_coroutine(entry))
            break
        # The stack ends at the event loop, so this is the library's own task, such as a pool's
        # worker. Suggest no stub for it, since that would starve the pool.
        if each.f_code.co_qualname == "Handle._run":
            return None
        if origin is Origin.LIBRARY:
            entry = each
    if entry is None:
        return UNNAMED
    name = entry.f_code.co_qualname
    return LibraryCall(
        f"{entry.f_globals['__name__']}.{name}", "<" not in name, is_coroutine(entry)
    )


def is_coroutine(frame: FrameType | None) -> bool:
    return frame is not None and bool(frame.f_code.co_flags & CO_COROUTINE)


def written_call(frame: FrameType) -> LibraryCall:
    """Return the call that a frame is making. Raises LookupError if its source does not tell."""
    code = frame.f_code
    line, column = [*code.co_positions()][frame.f_lasti // 2][1::2]  # where the call ends
    function = calls_by_end("".join(linecache.getlines(code.co_filename)))[line, column].func
    local = dict(frame.f_locals)
    if isinstance(function, ast.Name) and function.id in frame.f_globals.keys() - local.keys():
        return LibraryCall(f"{frame.f_globals['__name__']}.{function.id}", True)
    if not isinstance(function, ast.Attribute):
        raise LookupError
    owner: Any = lookup(function.value, frame.f_globals | local)
    if is_a(owner, ModuleType):
        return LibraryCall(f"{owner.__name__}.{function.attr}", True)
    kind = owner if is_a(owner, type) else type(owner)
    if owner is None or getattr_static(kind, function.attr, None) is None:
        raise LookupError
    package = kind.__module__.partition(".")[0]
    is_exported = getattr_static(sys.modules.get(package), kind.__qualname__, None) is kind
    name = f"{package if is_exported else kind.__module__}.{kind.__qualname__}.{function.attr}"
    return LibraryCall(name, not kind.__flags__ & IMMUTABLE_TYPE)


def advice(call: LibraryCall | None, has_stubs: bool) -> str:
    if not has_stubs:
        return "model it as a message or a node; only a Node or a Program can have stubs"
    if call is None:
        return "stub the call of yours that starts this, such as the one that makes a pool"
    if not call.can_be_stubbed:
        return "move the call into a function of your own, and name that in the class's stubs"
    if call.is_awaited:
        stub = "async def stub(node, *args, **kwargs)"
        return f'write {stub}, and give the class stubs = {{"{call.name}": stub}}'
    return f'give the class stubs = {{"{call.name}": lambda node, *args, **kwargs: ...}}'
