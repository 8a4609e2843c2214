"""Excuse the ConnectionError that a server's handler raises when its client hangs up.

A client that closes its socket with data unread resets the connection. On the server, the read in
that connection's handler then raises. asyncio logs the error and serves the other clients. Nearly
every handler of `start_server` ends like that at times, so the checker does not report it as a
failed task. The run goes on, and is checked as usual.
"""

from __future__ import annotations

import asyncio
from types import FrameType
from typing import Any

EXCUSED = "a handler of {} may raise ConnectionError if its client hangs up"
STARTS_HANDLER = asyncio.StreamReaderProtocol.connection_made.__code__


def note_handler(task: Any, creator: FrameType) -> None:
    """If `task` is the handler of a connection, store that connection's reader on the task."""
    if creator.f_code is STARTS_HANDLER:
        task.own_reader = creator.f_locals["self"]._stream_reader


def is_hang_up(task: Any) -> bool:
    """Return whether a handler has ended because its own client has closed the connection.

    The error must be that of the reader which `note_handler` has stored. A socket marks an error
    with `is_hang_up` if the peer's close caused it, and not a crash or a disconnect.
    """
    error = task._exception  # unlike `exception()`, this does not count as retrieving it
    reader = getattr(task, "own_reader", None)
    return reader is not None and reader.exception() is error and hasattr(error, "is_hang_up")


def excuse(task: Any) -> None:
    """Let a handler's ConnectionError pass, and have the verdict say that it was allowed."""
    clock = task.get_loop().clock
    clock.precision.assume(clock.name, EXCUSED)
    task.exception().is_excused = True  # this retrieves it, so its finalizer reports nothing


def is_excused(context: dict[str, Any]) -> bool:
    """Return whether asyncio's error report `context` is about a hang-up that `excuse` allowed."""
    return "transport" in context and hasattr(context.get("exception"), "is_excused")
