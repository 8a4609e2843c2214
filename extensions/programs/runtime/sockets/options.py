"""The options of a simulated socket: `setsockopt`, `getsockopt`, timeouts and multicast groups.

Every option is stored, except multicast source filters, which are refused. Only a few, such as
buffer sizes and SO_LINGER, have an effect.
"""

from __future__ import annotations

import errno
import os
import socket
import sys
from ipaddress import ip_address
from math import inf
from typing import Any, Literal

from roamcheck.programs.runtime.addresses import ip_version, is_multicast
from roamcheck.programs.runtime.refusals import refuse

from .state import ConnectionState

BUFFER_SIZES = (socket.SOL_SOCKET, socket.SO_SNDBUF), (socket.SOL_SOCKET, socket.SO_RCVBUF)
JOINS = (socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP), (socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP)
LEAVES = (
    (socket.IPPROTO_IP, socket.IP_DROP_MEMBERSHIP),
    (socket.IPPROTO_IPV6, socket.IPV6_LEAVE_GROUP),
)
# The numbers of the multicast options, by version of IP. Each option is 1 by default. `socket` has
# no names for IP_MULTICAST_ALL (49) and IPV6_MULTICAST_ALL (29).
MULTICAST_OPTIONS = {
    4: {"loop": socket.IP_MULTICAST_LOOP, "hops": socket.IP_MULTICAST_TTL, "all": 49},
    6: {"loop": socket.IPV6_MULTICAST_LOOP, "hops": socket.IPV6_MULTICAST_HOPS, "all": 29},
}
LEVELS = {4: socket.IPPROTO_IP, 6: socket.IPPROTO_IPV6}
# The options that are refused. These are Linux's numbers from IP_UNBLOCK_SOURCE (for IPv6, from
# MCAST_JOIN_GROUP) to MCAST_MSFILTER.
SOURCE_FILTERS = {socket.IPPROTO_IP: range(37, 49), socket.IPPROTO_IPV6: range(42, 49)}
LEAST_BUFFERS = {socket.SO_SNDBUF: 4_608, socket.SO_RCVBUF: 2_304}  # Linux's minimum sizes


def failure(code: int) -> OSError:
    return OSError(code, os.strerror(code))


class Options(ConnectionState):
    """The part of a socket that holds its settings.

    It inherits `state`, such as "listening" or "closed", and `error`, a pending `errno` code.
    """

    fd = -1  # a closed socket has this default
    type: socket.SocketKind
    timeout: float | None = None
    options: tuple[tuple[tuple[int, int], Any], ...] = ()
    memberships: tuple[tuple[str, bytes], ...] = ()  # (group, interface); b"" is the default one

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
        """Store an option. Options are kept sorted, so the order of calls does not change the
        state.
        """
        self._require_open()
        if option in SOURCE_FILTERS.get(level, ()):
            advice = "this multicast option is not modelled; join with IP_ADD_MEMBERSHIP"
            refuse("socket.setsockopt", advice)
        if (level, option) in JOINS:
            self._join(*self._membership(level, value))
        elif (level, option) in LEAVES:
            self._leave(*self._membership(level, value))
        else:
            self.options = tuple(sorted({**dict(self.options), (level, option): value}.items()))

    def _membership(self, level: int, value: Any) -> tuple[str, bytes]:
        """Return the group and the interface in a `struct ip_mreq` or `struct ipv6_mreq`."""
        if self.type != socket.SOCK_DGRAM:
            raise failure(errno.EPROTO)
        size = 4 if level == socket.IPPROTO_IP else 16
        request = b"" if isinstance(value, int) else bytes(value)
        if len(request) < size + 4:
            raise failure(errno.EINVAL)
        return str(ip_address(request[:size])), request[size : size + 8].rstrip(b"\0")

    def _join(self, group: str, interface: bytes) -> None:
        if not is_multicast(group):
            raise failure(errno.EINVAL)
        if (group, interface) in self.memberships:
            raise failure(errno.EADDRINUSE)
        self.memberships = tuple(sorted([*self.memberships, (group, interface)]))

    def _leave(self, group: str, interface: bytes) -> None:
        """Leave a multicast group on one interface. The default interface, b"", matches any."""
        for each in self.memberships:
            if each[0] == group and (each[1] == interface or not each[1] or not interface):
                break
        else:
            raise failure(errno.EADDRNOTAVAIL)
        if others := tuple(other for other in vars(self).pop("memberships") if other != each):
            self.memberships = others

    def has_joined(self, group: str) -> bool:
        return any(joined == group for joined, _ in self.memberships)

    def multicast_option(self, name: Literal["loop", "hops", "all"], group: str) -> bool:
        """Return whether one of MULTICAST_OPTIONS is other than 0, for a group's version of IP."""
        version = ip_version(group)
        return self._number(MULTICAST_OPTIONS[version][name], LEVELS[version]) != 0

    def has_flag(self, name: str) -> bool:
        """Return whether an option such as "SO_BROADCAST" is on. Some systems lack some names."""
        return bool(self._number(getattr(socket, name, -1)))

    def getsockopt(self, level: int, option: int, size: int = 0) -> Any:
        """Return an option's value, or else its default, which is mostly 0 or `size` zero bytes."""
        self._require_open()
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR):
            return vars(self).pop("error", 0)  # as on Linux, reading the error clears it
        known = {
            **dict.fromkeys(BUFFER_SIZES, 212_992),  # the default of Linux
            **{(LEVELS[v], each): 1 for v in LEVELS for each in MULTICAST_OPTIONS[v].values()},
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
        """Return whether `close` resets the connection, as SO_LINGER with a time of 0 asks."""
        linger = dict(self.options).get((socket.SOL_SOCKET, socket.SO_LINGER), b"")
        half = len(linger) // 2  # the bytes of `struct linger`: on or off, then the seconds
        return any(linger[:half]) and not any(linger[half:])

    def _number(self, option: int, level: int = socket.SOL_SOCKET) -> int | None:
        """Return an integer option, if it is set."""
        value = dict(self.options).get((level, option))
        return value if isinstance(value, int | None) else int.from_bytes(value[:4], sys.byteorder)

    def _buffer_size(self, option: int) -> float:
        """Return twice the buffer size that was set, as Linux does (socket(7)), or infinity."""
        size = self._number(option)
        return inf if size is None else max(2 * size, LEAST_BUFFERS[option])
