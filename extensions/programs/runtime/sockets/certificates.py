"""Skip the loading of CA certificates into a program's `ssl.SSLContext`, to keep steps fast.

An HTTP client builds a context even for `http://`. Parsing the certificates takes longer than the
rest of a step, and steps are repeated often. The simulated TLS (`tls.py`) needs no certificates. So
each load is only recorded, and is made if the program asks about the certificates.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Callable, Iterable
from functools import cache, partial
from typing import Any

from roamcheck.programs.runtime.readers import Reader

LOADERS = ("load_verify_locations", "set_default_verify_paths")
QUERIES = ("get_ca_certs", "cert_store_stats")
SETTINGS = (
    *("protocol", "options", "check_hostname", "verify_mode", "verify_flags"),
    *("minimum_version", "maximum_version", "post_handshake_auth", "sni_callback"),
)
REAL = {name: getattr(ssl.SSLContext, name) for name in (*LOADERS, *QUERIES)}
Load = tuple[str, tuple[Any, ...], tuple[tuple[str, Any], ...]]  # a loader and its arguments


@cache
def loaded(loads: tuple[Load, ...]) -> ssl.SSLContext:
    """Return a real context that has made these loads. Parsing is slow, so it is shared."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for name, arguments, options in loads:
        REAL[name](context, *arguments, **dict(options))
    return context


def plain(argument: Any) -> Any:
    """Make an argument hashable, for the cache: `Path('ca.pem')` becomes `'ca.pem'`."""
    if isinstance(argument, bytearray | memoryview):
        return bytes(argument)
    return os.fspath(argument) if isinstance(argument, os.PathLike) else argument


def defer(name: str, _node: object, context: Any, /, *arguments: Any, **options: Any) -> None:
    """Replace the method `name`: record the call on the context, but leave the context empty."""
    load = name, (*map(plain, arguments),), tuple((k, plain(v)) for k, v in options.items())
    loaded((load,))  # raises what the call would have raised
    context._deferred_loads = (*getattr(context, "_deferred_loads", ()), load)


def query(name: str, _node: object, context: Any, /, *arguments: Any, **options: Any) -> Any:
    """Answer a call such as `get_ca_certs()` as if the recorded loads had been made."""
    loads = getattr(context, "_deferred_loads", None)
    return REAL[name](loaded(loads) if loads else context, *arguments, **options)


def read_context(context: ssl.SSLContext) -> Iterable[object]:
    """Return what a program can learn about a context without a handshake."""
    settings = (getattr(ssl.SSLContext.__base__, name).__get__(context) for name in SETTINGS)
    return *settings, *(cipher["id"] for cipher in context.get_ciphers())


CERTIFICATE_STUBS: dict[str, Callable[..., Any]] = {
    **{f"ssl.SSLContext.{name}": partial(defer, name) for name in LOADERS},
    **{f"ssl.SSLContext.{name}": partial(query, name) for name in QUERIES},
}
CONTEXT_READERS: dict[type, Reader] = {ssl.SSLContext: Reader(read_context)}
