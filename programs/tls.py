"""TLS without encryption: a handshake sends nothing, and data passes as plain bytes.

Real TLS would put random keys into every state, and OpenSSL's objects cannot be compared. So only
the C object inside an `ssl.SSLObject` is replaced. The layers of asyncio and anyio above it run as
usual. Nothing marks the bytes as TLS, so a stand-in for a server needs no certificate.

What only a real handshake could tell, such as the peer's certificate, is refused. A user who knows
the answer stubs the method of `ssl.SSLObject`.
"""

from __future__ import annotations

import os
import ssl
import sys
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable, Iterable
from typing import Any, NoReturn

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import CURRENT, handler_effects
from roamcheck.nodes.errors import ModelError

from .runtime.precision import precision_of
from .runtime.readers import Reader
from .runtime.refusals import refuse, stop

PLAIN_TLS = (
    "TLS in {} is plain bytes: handshakes succeed at once with any peer, without certificates or"
    " ALPN, and every end of file is a clean close"
)
MAX_RECORD = 16_384  # a read returns at most one record; see RFC 8446, section 5.1
# By name in `get_extra_info`, the methods that asyncio calls after every handshake, unasked.
EXTRAS = {"peercert": "getpeercert", "cipher": "cipher"}
UNKNOWN = "unknown without a handshake"  # what it gets from them
REAL_BUFFER = ssl.MemoryBIO
REAL_WRAP = ssl.SSLContext._wrap_bio  # type: ignore[attr-defined]
REAL_END_HANDSHAKE = SSLProtocol._on_handshake_complete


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
    """Refuse a call of this method of `ssl.SSLObject`, unless asyncio only stores the answer."""
    asker = sys._getframe(3)  # above the methods of `PlainSession` and `ssl.SSLObject`
    if asker.f_code is not REAL_END_HANDSHAKE.__code__:
        refuse_question(method)
    return UNKNOWN


class PlainSession:
    """Stands for the C object to which each method of an `ssl.SSLObject` passes its call."""

    session = None  # none can be resumed
    session_reused = False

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
        """Return the next bytes or, given a buffer, their number. None come after the end."""
        if not self.incoming.pending and not self.incoming.eof:
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete")
        if buffer is None:
            return self.incoming.read(min(size, MAX_RECORD))
        with memoryview(buffer) as view, view.cast("B") as target:
            data = self.incoming.read(min(size or len(target), len(target), MAX_RECORD))
            target[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        return self.outgoing.write(data)

    def pending(self) -> int:
        return 0  # what has not been read is still in `incoming`

    def do_nothing(self) -> None:
        pass

    do_handshake = shutdown = verify_client_post_handshake = compression = do_nothing

    def getpeercert(self, binary_form: bool = False) -> object:
        """Without verification, a server asks for no certificate, and a client decodes none."""
        if self.context.verify_mode == ssl.CERT_NONE:
            if self.server_side:
                return None
            if not binary_form:
                return {}
        return unknown("getpeercert")

    def selected_alpn_protocol(self) -> None:
        """HTTP libraries ask on every connection, and fall back to HTTP/1.1."""
        if origin_of(sys._getframe(2).f_globals) is Origin.USER:
            refuse_question("selected_alpn_protocol")

    def cipher(self) -> str:
        return unknown("cipher")

    version = unanswerable("version")
    shared_ciphers = unanswerable("shared_ciphers")
    get_channel_binding = unanswerable("get_channel_binding")
    # Newer versions of Python have these too.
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
    # This raises what the call would have raised, as for a server with a client's context.
    real = REAL_WRAP(context, REAL_BUFFER(), REAL_BUFFER(), **options)
    if real.server_side and context.sni_callback is not None:
        stop("has an sni_callback, which never runs as TLS passes as plain bytes; set it to None")
    assume_plain()
    return PlainSession(context, incoming, outgoing, real.server_side, real.server_hostname)


def load_cert_chain(
    _node: object, _context: object, certfile: Any, keyfile: Any = None, password: object = None
) -> None:
    """Require only that the files exist. OpenSSL would not see those on the program's own disk."""
    assume_plain()
    os.stat(certfile)
    if keyfile is not None:
        os.stat(keyfile)


class Extras(dict[str, object]):
    """Holds asyncio's answers for `get_extra_info`, and refuses the unknown ones when asked.

    A stub for that method would miss a property that calls it.
    """

    def __getitem__(self, name: str) -> object:
        if (value := super().__getitem__(name)) is UNKNOWN:
            refuse_question(EXTRAS[name])
        return value


def end_handshake(_node: object, protocol: Any, error: BaseException | None) -> None:
    protocol._extra = Extras(protocol._extra)
    REAL_END_HANDSHAKE(protocol, error)


def read_protocol(protocol: SSLProtocol) -> Iterable[object]:
    """Leave out its 256 KiB of scratch space, which holds only bytes that were passed on."""
    return [item for item in vars(protocol).items() if not item[0].startswith("_ssl_buffer")]


TLS_STUBS: dict[str, Callable[..., Any]] = {
    "ssl.MemoryBIO": lambda _node: Buffer(),
    "ssl.SSLContext._wrap_bio": begin_session,
    "ssl.SSLContext.load_cert_chain": load_cert_chain,
    "asyncio.sslproto.SSLProtocol._on_handshake_complete": end_handshake,
}
TLS_READERS: dict[type, Reader] = {SSLProtocol: Reader(read_protocol, is_whole=True)}
