"""The driver's side of the control protocol: commands, replies and notifications."""

from __future__ import annotations

import asyncio
import json
from collections import deque
from collections.abc import Callable
from typing import Any

from roamcheck.nodes.errors import ModelError

from .wire import ERROR_PREFIX, Connection, error_text, json_line

Address = tuple[str, int]
MAX_REPLY_BYTES = 1 << 30  # a node's whole log is one reply


class ControlConnection:
    """The driver's connection to a node."""

    def __init__(self, name: str, on_notification: Callable[[str, str, Any], None]) -> None:
        self.name = name
        self.on_notification = on_notification
        self.error = ""
        self.replies = deque[asyncio.Future[Any]]()
        self.wire = Connection(
            self.on_lines,
            lambda _: self.fail(f"the process of node {name} exited"),
            lambda _, reason: self.fail(f"node {name}: {reason}"),
        )
        self.wire.max_line_bytes = MAX_REPLY_BYTES

    def on_lines(self, wire: Connection, lines: list[bytes]) -> None:
        for line in lines:
            try:
                self.on_line(line)
            except (ValueError, TypeError, LookupError, AttributeError, RecursionError):
                wire.reject("malformed reply; expected `roamcheck serve` with the same model")

    def on_line(self, line: bytes) -> None:
        """Handle a reply or notification of the node."""
        (kind, data), *_ = json.loads(line).items()
        if kind == "re":
            reply = self.replies.popleft()
            if not reply.done():  # an interrupt cancels it
                reply.set_result(data)
        elif kind == "failed":
            self.fail(data)
        elif line.startswith(ERROR_PREFIX):
            self.fail(f"node {self.name}: {error_text(line)}")
        else:
            self.on_notification(self.name, kind, data)

    def fail(self, reason: str) -> None:
        """Fail every pending and future request."""
        self.error = self.error or reason
        while self.replies:
            reply = self.replies.popleft()
            if not reply.done():
                reply.set_exception(ModelError(self.error))

    def request(self, command: str, **arguments: Any) -> asyncio.Future[Any]:
        """Send a command and return its future reply. Raises ModelError if the node has failed."""
        if self.error:
            raise ModelError(self.error)
        self.replies.append(asyncio.get_running_loop().create_future())
        self.wire.send_line(json_line({"do": command, **arguments}))
        return self.replies[-1]
