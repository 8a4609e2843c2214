"""Open the sockets on which nodes and brokers listen. Beyond loopback, that needs a secret."""

from __future__ import annotations

import asyncio
import ipaddress
import socket
from collections.abc import Callable

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.guards.barrier import THIS_THREAD

from .peers_file import Address, format_address
from .secret import VARIABLE
from .wire import Connection, socket_error_text


def is_loopback(host: str) -> bool:
    """Return whether `host` is certain to be a loopback address, without resolving it."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def require_secret(address: Address, secret: bytes | None) -> None:
    """Raise UsageError if other machines could control a node at `address` without a secret."""
    if not secret and not is_loopback(address[0]):
        raise UsageError(
            f"{format_address(address)} is not on loopback, so a secret is required;"
            f" use --secret-file or {VARIABLE}"
        )


def open_listener(address: Address, secret: bytes | None) -> socket.socket:
    """Return a listening socket for a node that has `secret`. Raises UsageError."""
    require_secret(address, secret)
    try:
        # An address is (host, port), and only an IPv6 host contains a colon.
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        return socket.create_server(address, family=family)
    except OSError as error:
        reason = socket_error_text(error)
        raise UsageError(f"{format_address(address)}: cannot listen there: {reason}") from None


async def start_accepting(
    listener: socket.socket, secret: bytes | None, accept: Callable[[], Connection]
) -> asyncio.Server:
    """Call `accept` for each new connection. Raises UsageError as `open_listener` does.

    The address is checked again, since a caller in Python may have opened the socket itself.
    """
    is_simulated = THIS_THREAD.program_rule is not None  # a check runs the broker as a `Program`
    if listener.family in (socket.AF_INET, socket.AF_INET6) and not is_simulated:
        require_secret(listener.getsockname()[:2], secret)
    return await asyncio.get_running_loop().create_server(accept, sock=listener)
