"""Simulate TLS for checked programs: a handshake sends nothing, and data passes as plain bytes.

Real TLS would put random keys into every state, and OpenSSL's objects cannot be compared. So the C
object inside an `ssl.SSLObject` is replaced, while asyncio and anyio run as usual above it. Nothing
marks the bytes as TLS, so a mock server needs no certificate.

As in TLS, the side that closes sends a `close_notify` alert and waits for the peer to close too.
Data that arrives meanwhile is an error. A socket without asyncio's TLS layer answers the alert at
once. asyncio stops waiting after 30 s, but the search may fire any timer early, so every close
could fail. That timer therefore starts only if the peer leaves the alert unread.

Asking for a result of the handshake, such as the peer's certificate, ends the check with an error.
A user who knows the answer can stub that method of `ssl.SSLObject`.
"""

from __future__ import annotations

import os
import ssl
import sys
from asyncio.constants import SSL_SHUTDOWN_TIMEOUT
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, NoReturn, override

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import CURRENT, handler_effects
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.runtime.fidelity import LIBRARY_READS, is_faithful
from roamcheck.programs.runtime.frames import function_name, module_of, place_in, running_frames
from roamcheck.programs.runtime.precision import precision_of
from roamcheck.programs.runtime.readers import Reader
from roamcheck.programs.runtime.refusals import refuse, stop
from roamcheck.programs.segments import CLOSE_NOTIFY

from .endpoint import Socket
from .short_reads import outside_caller

PLAIN_TLS = (
    "TLS in {} is plain bytes: handshakes succeed at once with any peer, without certificates or"
    " ALPN, and every end of file is a clean close"
)
PROMPT_ANSWER = "a close of TLS by {} is answered in time, unless the peer has paused reading"
UNWRAPS = (
    "{name} ends TLS with unwrap(){place}, which here neither waits for the peer nor fails; if the"
    " connection is not used afterwards, close it instead"
)
# The functions that close the connection after they have ended TLS.
CLOSERS = {"asyncio.sslproto.SSLProtocol._do_shutdown", "anyio.streams.tls.TLSStream.aclose"}
LATE_DATA = "APPLICATION_DATA_AFTER_CLOSE_NOTIFY"
MAX_RECORD = 16_384  # a read returns at most one record; see RFC 8446, section 5.1
# asyncio calls these methods after every handshake, and stores the results under these keys for
# `get_extra_info`.
EXTRAS = {"peercert": "getpeercert", "cipher": "cipher"}
UNKNOWN = "unknown without a handshake"  # the placeholder that asyncio gets from those methods
REAL_BUFFER = ssl.MemoryBIO
REAL_WRAP = ssl.SSLContext._wrap_bio  # type: ignore[attr-defined]
REAL_END_HANDSHAKE = SSLProtocol._on_handshake_complete
REAL_START_SHUTDOWN = SSLProtocol._start_shutdown
REAL_EOF_RECEIVED = SSLProtocol.eof_received


class Buffer:
    """Stands for `ssl.MemoryBIO`, whose content cannot be read without removing it."""

    def __init__(self) -> None:
        self.data = b""
        self.has_ended = False

    @property
    def pending(self) -> int:
        return len(self.data)

    @property
    def eof(self) -> bool:
        return self.has_ended and not self.data

    def read(self, size: int = -1, /) -> bytes:
        taken = self.data if size < 0 else self.data[:size]
        self.data = self.data[len(taken) :]
        return taken

    def write(self, data: Any, /) -> int:
        if self.has_ended:
            raise ssl.SSLError("cannot write() after write_eof()")
        added = b"".join([data])
        self.data += added
        return len(added)

    def write_eof(self) -> None:
        self.has_ended = True


def refuse_question(method: str) -> NoReturn:
    path = f"ssl.SSLObject.{method}"
    if CURRENT.value is None:
        raise ModelError(
            f"a property needs {path}(), but TLS passes as plain bytes; ask in the program, and"
            " keep the answer in an attribute"
        )
    stub = f'stubs = {{"{path}": lambda node, tls, *args, **options: ANSWER}}'
    refuse(path, f"TLS passes as plain bytes, so the answer is unknown; give it with {stub}")


def unanswerable(method: str) -> Callable[..., NoReturn]:
    return lambda *arguments: refuse_question(method)


def unknown(method: str) -> str:
    """Return `UNKNOWN` to asyncio's own call of `method`. End the check for any other caller."""
    asker = sys._getframe(3)  # above the methods of `PlainSession` and `ssl.SSLObject`
    if asker.f_code is not REAL_END_HANDSHAKE.__code__:
        refuse_question(method)
    return UNKNOWN


class PlainSession:
    """Stands for the C object to which each method of an `ssl.SSLObject` passes its call."""

    session = None  # no session can be resumed
    session_reused = False
    has_notified = False  # whether this side has sent its "close notify"

    def __init__(
        self,
        context: ssl.SSLContext,
        incoming: Buffer,
        outgoing: Buffer,
        server_side: bool,
        server_hostname: str | None,
    ) -> None:
        self.context = context
        self.incoming = incoming
        self.outgoing = outgoing
        self.server_side = server_side
        self.server_hostname = server_hostname

    def read(self, size: int, buffer: Any = None) -> bytes | int:
        """Return the next bytes, or copy them to `buffer` and return their number; empty at EOF."""
        self.require_input()
        if buffer is None:
            return self.incoming.read(min(size, MAX_RECORD))
        with memoryview(buffer) as view, view.cast("B") as target:
            data = self.incoming.read(min(size or len(target), len(target), MAX_RECORD))
            target[: len(data)] = data
        return len(data)

    def require_input(self) -> None:
        """Raise `SSLWantReadError` unless data or the end of file has arrived."""
        if self.incoming.data.endswith(CLOSE_NOTIFY):  # no socket has turned the alert into EOF
            self.incoming.data = self.incoming.data.removesuffix(CLOSE_NOTIFY)
            self.incoming.write_eof()
        if not self.incoming.pending and not self.incoming.eof:
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete")

    def shutdown(self) -> None:
        """Send "close notify", and raise `SSLWantReadError` until the peer has closed too."""
        if not is_faithful():
            return
        effects = handler_effects("ssl")
        frames = running_frames(sys._getframe())
        if CLOSERS.isdisjoint(map(function_name, frames)):  # plain bytes may follow the alert
            place = place_in(frames)
            warning = UNWRAPS.format(name=effects.name, place=f" at {place.line}" if place else "")
            precision_of(effects).warnings.setdefault(
                "unwrap", CodedWarning(Code.TLS_UNWRAP, warning)
            )
            return
        if not self.has_notified and not self.incoming.has_ended:
            precision_of(effects).assume(effects.name, PROMPT_ANSWER)
            self.has_notified = True
            self.outgoing.write(CLOSE_NOTIFY)
        self.require_input()
        if self.incoming.pending:
            text = f"[SSL: {LATE_DATA}] application data after close notify"
            error = ssl.SSLError(ssl.SSL_ERROR_SSL, text)
            error.library = "SSL"
            error.reason = LATE_DATA
            raise error

    def write(self, data: Any) -> int:
        return self.outgoing.write(data)

    def pending(self) -> int:
        return 0  # what has not been read is still in `incoming`

    def do_nothing(self) -> None:
        pass

    do_handshake = verify_client_post_handshake = compression = do_nothing

    def getpeercert(self, binary_form: bool = False) -> object:
        """Return the empty result that Python gives if certificates are not verified.

        A server gets None. A client gets {}, unless it asks for `binary_form`. All other cases
        would need a real certificate, and go to `unknown`.
        """
        if self.context.verify_mode == ssl.CERT_NONE:
            if self.server_side:
                return None
            if not binary_form:
                return {}
        return unknown("getpeercert")

    def selected_alpn_protocol(self) -> None:
        """Return None to a library, but end the check if the user's own code asks.

        HTTP libraries ask on every connection, and fall back to HTTP/1.1.
        """
        if origin_of(sys._getframe(2).f_globals) is Origin.USER:
            refuse_question("selected_alpn_protocol")

    def cipher(self) -> str:
        return unknown("cipher")

    version = unanswerable("version")
    shared_ciphers = unanswerable("shared_ciphers")
    get_channel_binding = unanswerable("get_channel_binding")
    get_verified_chain = unanswerable("get_verified_chain")
    get_unverified_chain = unanswerable("get_unverified_chain")
    group = unanswerable("group")
    client_sigalg = unanswerable("client_sigalg")
    server_sigalg = unanswerable("server_sigalg")


def assume_plain() -> None:
    effects = handler_effects("ssl")
    precision_of(effects).assume(effects.name, PLAIN_TLS)


def begin_session(
    _node: object, context: ssl.SSLContext, incoming: Buffer, outgoing: Buffer, **options: Any
) -> PlainSession:
    """Stand in for the C part of `wrap_bio`."""
    # Call the real method only for its errors, such as for a server with a client's context.
    real = REAL_WRAP(context, REAL_BUFFER(), REAL_BUFFER(), **options)
    if real.server_side and context.sni_callback is not None:
        stop("has an sni_callback, which never runs as TLS passes as plain bytes; set it to None")
    assume_plain()
    # A library with its own TLS, such as anyio, gets each record whole, so its reads must be too.
    opener = outside_caller().f_back
    if opener and module_of(opener) != "asyncio.sslproto" and is_faithful(LIBRARY_READS):
        handler_effects("TLS").node._loop.kernel.has_own_tls = True  # type: ignore[attr-defined]
    return PlainSession(context, incoming, outgoing, real.server_side, real.server_hostname)


def load_cert_chain(
    _node: object, _context: object, certfile: Any, keyfile: Any = None, password: object = None
) -> None:
    """Check only that the files exist, since OpenSSL cannot read the program's simulated disk."""
    assume_plain()
    os.stat(certfile)
    if keyfile is not None:
        os.stat(keyfile)


class Extras(dict[str, object]):
    """The dict behind `get_extra_info`. Reading an `UNKNOWN` value ends the check with an error.

    A stub for `get_extra_info` would not do, since stubs miss the calls that properties make.
    """

    @override
    def __getitem__(self, name: str) -> object:
        if (value := super().__getitem__(name)) is UNKNOWN:
            refuse_question(EXTRAS[name])
        return value


def end_handshake(_node: object, protocol: Any, error: BaseException | None) -> None:
    protocol._extra = Extras(protocol._extra)
    if sock := socket_of(protocol):
        sock.has_tls = True
    REAL_END_HANDSHAKE(protocol, error)


def socket_of(protocol: Any) -> Socket | None:
    """Return the open socket directly below asyncio's TLS layer, if there is one."""
    sock = getattr(protocol._transport, "_sock", None)
    return sock if isinstance(sock, Socket) and sock.state != "closed" else None


def start_shutdown(_node: object, protocol: Any) -> None:
    """Begin asyncio's TLS shutdown, but postpone its timeout until the peer ignores the alert.

    A timeout that the program has changed from the default runs as usual.
    """
    earlier = protocol._shutdown_timeout_handle
    REAL_START_SHUTDOWN(protocol)
    timer = protocol._shutdown_timeout_handle
    if timer is not earlier and protocol._ssl_shutdown_timeout == SSL_SHUTDOWN_TIMEOUT:
        timer.cancel()
        if sock := socket_of(protocol):
            sock.on_unanswered = partial(start_timer, protocol)


def start_timer(protocol: Any) -> None:
    if protocol._shutdown_timeout_handle is not None:  # the shutdown still waits for the peer
        protocol._shutdown_timeout_handle = protocol._loop.call_later(
            SSL_SHUTDOWN_TIMEOUT, protocol._check_shutdown_timeout
        )


def eof_received(_node: object, protocol: Any) -> bool | None:
    """Run asyncio's `eof_received`, and tell the peer if its alert stays unanswered.

    That happens if reading is paused: asyncio then keeps the connection open.
    """
    stays_open: bool | None = REAL_EOF_RECEIVED(protocol)
    if stays_open and (sock := socket_of(protocol)) and is_faithful():
        sock.leave_notify_unread()
    return stays_open


def read_protocol(protocol: SSLProtocol) -> Iterable[object]:
    """Return an `SSLProtocol`'s state, without its 256 KiB buffer of already delivered bytes."""
    return [item for item in vars(protocol).items() if not item[0].startswith("_ssl_buffer")]


TLS_STUBS: dict[str, Callable[..., Any]] = {
    "ssl.MemoryBIO": lambda _node: Buffer(),
    "ssl.SSLContext._wrap_bio": begin_session,
    "ssl.SSLContext.load_cert_chain": load_cert_chain,
    "asyncio.sslproto.SSLProtocol._on_handshake_complete": end_handshake,
    "asyncio.sslproto.SSLProtocol._start_shutdown": start_shutdown,
    "asyncio.sslproto.SSLProtocol.eof_received": eof_received,
}
TLS_READERS: dict[type, Reader] = {SSLProtocol: Reader(read_protocol, is_whole=True)}
