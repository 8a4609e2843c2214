"""Start and stop a server process: its listening socket and its signal handlers."""

from __future__ import annotations

import asyncio
import signal
import socket
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from roamcheck.app import report
from roamcheck.checker.storage.files import FileError
from roamcheck.server.control import Address
from roamcheck.server.peers_file import format_address
from roamcheck.server.wire import socket_error_text


def open_listener(address: Address) -> socket.socket:
    """Return a listening socket. Raises FileError."""
    try:
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        return socket.create_server(address, family=family)
    except OSError as error:
        reason = socket_error_text(error)
        raise FileError(f"{format_address(address)}: cannot listen there: {reason}") from None


def serve_until_signal(
    server: Coroutine[Any, Any, None], node: str, address: Address, is_quiet: bool
) -> None:
    """Announce that the node listens, and run it until SIGINT, SIGTERM or SIGHUP."""
    with suppress(KeyboardInterrupt, asyncio.CancelledError), asyncio.Runner() as runner:
        task = runner.get_loop().create_task(server)
        with cancelled_by_signals(task):
            if not is_quiet:
                text = f"{node} listens at {format_address(address)}; Ctrl-C stops it"
                report.say(text, flush=True)
            runner.get_loop().run_until_complete(task)


@contextmanager
def cancelled_by_signals(task: asyncio.Task[None]) -> Iterator[None]:
    """Let a signal stop the task between two steps. A second one interrupts a stuck handler."""
    numbers = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
    previous = {n: handler for n in numbers if (handler := signal.getsignal(n)) != signal.SIG_IGN}

    def restore() -> None:
        for number, handler in previous.items():
            signal.signal(number, handler)

    def cancel(*_: object) -> None:
        restore()
        task.get_loop().call_soon_threadsafe(task.cancel)

    for number in previous:
        signal.signal(number, cancel)
    try:
        yield
    finally:
        restore()
