"""A program may set any option on a socket. All are stored, and those read here have an effect."""

from __future__ import annotations

import errno
import os
import socket
import sys
from math import inf
from typing import Any

from roamcheck.programs.runtime.refusals import refuse

from .state import ConnectionState

BUFFER_SIZES = (socket.SOL_SOCKET, socket.SO_SNDBUF), (socket.SOL_SOCKET, socket.SO_RCVBUF)
MULTICAST = (
    (socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP),
    (socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP),
)
LEAST_BUFFERS = {socket.SO_SNDBUF: 4_608, socket.SO_RCVBUF: 2_304}  # what Linux rounds up to


def failure(code: int) -> OSError:
    return OSError(code, os.strerror(code))


class Options(ConnectionState):
    """The part of a socket that holds its settings.

    It inherits `state`, such as "listening" or "closed", and `error`, a pending `errno` code.
    """

    fd = -1  # once it is closed
    type: socket.SocketKind
    timeout: float | None = None
    options: tuple[tuple[tuple[int, int], Any], ...] = ()

    def fileno(self) -> int:
        return self.fd

    def setblocking(self, flag: bool) -> None:
        self.settimeout(None if flag else 0.0)

    def getblocking(self) -> bool:
        return self.timeout != 0

    def settimeout(self, seconds: float | None) -> None:
        self._require_open()
        self.timeout = seconds

    def gettimeout(self) -> float | None:
        return self.timeout

    def set_inheritable(self, flag: bool) -> None:
        """Do nothing: a program has no subprocesses."""

    def get_inheritable(self) -> bool:
        return False

    def setsockopt(self, level: int, option: int, value: Any, size: int = 0) -> None:
        """Store an option; sorted, so that the order of the calls does not tell states apart."""
        self._require_open()
        if (level, option) in MULTICAST:
            refuse("socket.setsockopt", "multicast is not modelled; send to each node")
        self.options = tuple(sorted({**dict(self.options), (level, option): value}.items()))

    def getsockopt(self, level: int, option: int, size: int = 0) -> Any:
        """Return what was set, or else a default: for most, 0 or `size` zero bytes."""
        self._require_open()
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR):
            return vars(self).pop("error", 0)  # as on Linux, reading the error clears it
        known = {
            **dict.fromkeys(BUFFER_SIZES, 212_992),  # the default of Linux
            (socket.SOL_SOCKET, socket.SO_TYPE): self.type,
            (socket.SOL_SOCKET, socket.SO_ACCEPTCONN): self.state == "listening",
            **dict(self.options),
        }
        value = known.get((level, option), bytes(size) if size else 0)
        return int(value) if isinstance(value, int) else value

    def _require_open(self) -> None:
        if self.state == "closed":
            raise failure(errno.EBADF)

    def _is_abortive(self) -> bool:
        """Return whether SO_LINGER is on, with no time to linger."""
        linger = dict(self.options).get((socket.SOL_SOCKET, socket.SO_LINGER), b"")
        half = len(linger) // 2  # the bytes of `struct linger`: on or off, then the seconds
        return any(linger[:half]) and not any(linger[half:])

    def _number(self, option: int, level: int = socket.SOL_SOCKET) -> int | None:
        """Return an integer option, if it is set."""
        value = dict(self.options).get((level, option))
        return value if isinstance(value, int | None) else int.from_bytes(value[:4], sys.byteorder)

    def _buffer_size(self, option: int) -> float:
        """Return the size that the program has asked for, which Linux doubles; see socket(7)."""
        size = self._number(option)
        return inf if size is None else max(2 * size, LEAST_BUFFERS[option])
