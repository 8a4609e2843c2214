"""Sockets in memory, on which asyncio's own transports, servers and streams run.

They behave like those of Linux, and `tests/programs/test_loopback.py` compares the two.

Each stream between two nodes is one connection of the network (`programs/checking/streams.py`).
It begins with TCP's three segments, so a client can be connected before its server accepts. A
kernel remembers neither a connection that it has yet to confirm nor one that it has closed, since
each such memory would multiply the states of its node.

Within one node, a segment arrives during the call that sends it, as on a loopback device.
"""

from __future__ import annotations

import errno
import os
import selectors
import socket
from asyncio import get_running_loop
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from itertools import count
from typing import Any, NoReturn, Self

from roamcheck.nodes.class_node import Effects, handler_effects
from roamcheck.nodes.segments import ANSWERS, ENDINGS, Kind, Post, Segment, Surroundings
from roamcheck.nodes.sends import Close, Send

from .addresses import WILDCARD, Address, Resolver, is_own_machine, parsed, with_port
from .refusals import JOB_WAITS, PIPE, RUNNING, refuse

FIRST_FD = 1_000_000  # no process has a real descriptor with such a number
FIRST_PORT = 50_000
MAX_DATAGRAM = 65_507
UNIX = getattr(socket, "AF_UNIX", -1)
TYPE_FLAGS = getattr(socket, "SOCK_NONBLOCK", 0) | getattr(socket, "SOCK_CLOEXEC", 0)
RECEIVE_FLAGS = socket.MSG_PEEK | getattr(socket, "MSG_DONTWAIT", 0)
SEND_FLAGS = getattr(socket, "MSG_NOSIGNAL", 0) | getattr(socket, "MSG_DONTWAIT", 0)
BUFFER_SIZES = (socket.SOL_SOCKET, socket.SO_SNDBUF), (socket.SOL_SOCKET, socket.SO_RCVBUF)
MULTICAST = (
    (socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP),
    (socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP),
)
Connection = tuple[str, int]  # the peer, and this node's number for the connection


def lowest(first: int, used: Container[int]) -> int:
    return next(number for number in count(first) if number not in used)


def failure(code: int) -> OSError:
    return OSError(code, os.strerror(code))


def may_happen(event: str, otherwise: str) -> bool:
    """Return both False and True, in two branches of the search. A trace shows the words."""
    return handler_effects("socket").select([otherwise, event]) == event


def running_kernel() -> Kernel:
    loop: Any = get_running_loop() if RUNNING.job is None else RUNNING.job.job.loop
    kernel: Kernel = loop.kernel
    return kernel


def not_modelled(name: str) -> Callable[..., NoReturn]:
    def method(*arguments: object, **options: object) -> NoReturn:
        refuse(f"socket.{name}", "it is not modelled; stub its caller")

    return method


class Socket:
    """Stands for `socket.socket`."""

    # An instance stores only what differs from these, which keeps a node's state small.
    host = ""  # the address that it is bound to, unless that is the wildcard
    port = 0
    peer: Address | None = None
    timeout: float | None = None
    options: tuple[tuple[tuple[int, int], Any], ...] = ()
    phase = "new"  # then "listening", or "connecting", "connected" and "broken"
    error = 0  # is reported once
    connection: Connection | None = None
    partner: Socket | None = None  # the other end, if it is in the same node
    has_eof = False
    has_sent_eof = False
    has_stopped_reading = False
    is_hang_up = False  # its error is due to the peer's own close; see `hang_ups.py`
    awaits_reset = False  # it has written to a socket that is closed

    def __init__(
        self, family: int = -1, type: int = -1, proto: int = -1, fileno: int | None = None
    ) -> None:
        family = socket.AF_INET if family == -1 else family
        kind = socket.SOCK_STREAM if type == -1 else type & ~TYPE_FLAGS
        if fileno is not None:
            refuse("socket.socket", "inherited descriptors are not modelled; bind a new socket")
        if family == UNIX:
            refuse("socket.socket", PIPE)
        if family not in (socket.AF_INET, socket.AF_INET6):
            name = socket.AddressFamily(family).name
            refuse("socket.socket", f"{name} is not modelled; use TCP or UDP")
        if kind not in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            name = socket.SocketKind(kind).name
            refuse("socket.socket", f"{name} is not modelled; use TCP or UDP")
        self.kernel = running_kernel()
        self.family = socket.AddressFamily(family)
        self.type = socket.SocketKind(kind)
        self.proto = max(proto, 0)
        self.inbox: list[Any] = []  # bytes, (datagram, sender) pairs, or sockets to accept
        self.fd = lowest(FIRST_FD, self.kernel.sockets)
        self.kernel.sockets[self.fd] = self
        if type != -1 and type & getattr(socket, "SOCK_NONBLOCK", 0):
            self.timeout = 0.0

    def __hash__(self) -> int:
        return 0  # a set of sockets must iterate alike in every copy of a node

    def __repr__(self) -> str:
        return f"<socket {self.phase}, port={self.port}, peer={self.peer}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    detach = not_modelled("detach")
    dup = not_modelled("dup")
    makefile = not_modelled("makefile")
    recvmsg = not_modelled("recvmsg")
    recvmsg_into = not_modelled("recvmsg_into")
    sendfile = not_modelled("sendfile")

    # ---- settings --------------------------------------------------------------------------------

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
        self._require_open()
        if (level, option) in MULTICAST:
            refuse("socket.setsockopt", "multicast is not modelled; send to each node")
        self.options = tuple(sorted({**dict(self.options), (level, option): value}.items()))

    def getsockopt(self, level: int, option: int, size: int = 0) -> Any:
        self._require_open()
        if (level, option) == (socket.SOL_SOCKET, socket.SO_ERROR):
            return vars(self).pop("error", 0)
        known = {
            **dict.fromkeys(BUFFER_SIZES, 212_992),
            (socket.SOL_SOCKET, socket.SO_TYPE): self.type,
            (socket.SOL_SOCKET, socket.SO_ACCEPTCONN): self.phase == "listening",
            **dict(self.options),
        }
        value = known.get((level, option), bytes(size) if size else 0)
        return int(value) if isinstance(value, int) else value

    def getsockname(self) -> Address:
        self._require_open()
        if self.family == UNIX:
            return ""  # type: ignore[return-value]
        host = self.host or WILDCARD[self.family]
        if self.peer and not self.host:
            own = self.kernel.resolver.addresses[self.kernel.name]
            host = self.peer[0] if is_own_machine(self.peer[0]) else own
        return with_port(self.family, host, self.port)

    def getpeername(self) -> Address:
        self._require_connected()
        return "" if self.peer is None else self.peer  # type: ignore[return-value]

    # ---- connecting ------------------------------------------------------------------------------

    def bind(self, address: Address) -> None:
        self._require_open()
        host, port = self._resolved(address)
        host = "" if host in WILDCARD.values() else host
        if self.port:
            raise failure(errno.EINVAL)
        for other in self.kernel.bound(self.type, port):
            is_same_host = host == other.host or not host or not other.host
            if other.family == self.family and is_same_host:
                self._share_port(other)
        self.host = host
        self.port = port or self.kernel.free_port(self.type)

    def _share_port(self, other: Socket) -> None:
        """Raise an error unless this socket may bind the port of another."""

        def both_set(name: str) -> bool:
            key = socket.SOL_SOCKET, getattr(socket, name, -1)
            return all(dict(each.options).get(key) for each in (self, other))

        is_stream = self.type == socket.SOCK_STREAM
        if is_stream and both_set("SO_REUSEADDR") and other.phase != "listening":
            return
        if both_set("SO_REUSEPORT") or (both_set("SO_REUSEADDR") and not is_stream):
            refuse("socket.bind", "sockets that share a port are not modelled; bind one")
        raise failure(errno.EADDRINUSE)

    def listen(self, backlog: int = 0) -> None:
        self._require_open()
        if self.type != socket.SOCK_STREAM:
            raise failure(errno.EOPNOTSUPP)
        if self.phase not in ("new", "listening"):
            raise failure(errno.EINVAL)
        self._bind_any()
        self.phase = "listening"

    def accept(self) -> tuple[Socket, Address]:
        self._require_open()
        if self.phase != "listening":
            raise failure(errno.EINVAL)
        if not self.inbox:
            self._wait("accept")
        accepted = self.inbox.pop(0)
        return accepted, accepted.peer

    def connect(self, address: Address) -> None:
        self._require_open()
        host, port = self._resolved(address)
        is_stream = self.type == socket.SOCK_STREAM
        if is_stream and self.phase != "new":
            raise failure(errno.EALREADY if self.phase == "connecting" else errno.EISCONN)
        node = self.kernel.route(host)
        if is_stream and node is None:
            raise OSError(errno.EHOSTUNREACH, f"No route to host: {host} is not in `hosts`")
        may_block = is_stream and self.getblocking() and RUNNING.job is not None
        if may_block and node != self.kernel.name:
            RUNNING.job.connect(self, address)
            return
        self._bind_any()
        self.peer = with_port(self.family, host, port)
        self.phase = "connecting" if is_stream else "connected"
        if is_stream and node is not None:
            self.kernel.dial(self, node, port)
            if not may_block:
                self._wait("connect", errno.EINPROGRESS)
            self._report_error()

    def begin_dial(self, address: Address) -> Socket:
        """Return another socket that dials for this one, which a job is about to lose."""
        dial = Socket(self.family, self.type, self.proto)
        dial.timeout = 0.0
        dial.port = self.port
        dial.connect_ex(address)
        return dial

    def finish_dial(self, dial: Socket) -> int:
        """Take over the connection of that socket, or else return why it has none."""
        is_refused = dial.phase == "broken" and dial.error in (errno.ECONNREFUSED, errno.ETIMEDOUT)
        if is_refused or dial.phase == "connecting":
            code = dial.error or errno.EINPROGRESS
            dial.close()
            return code
        del self.kernel.sockets[dial.fd]
        vars(self).update(vars(dial), fd=self.fd, timeout=self.timeout)
        if self.connection in self.kernel.streams:
            self.kernel.streams[self.connection] = self
        return 0

    def connect_ex(self, address: Address) -> int:
        try:
            self.connect(address)
        except socket.gaierror:
            raise
        except OSError as error:
            return error.errno or 0
        return 0

    # ---- reading ---------------------------------------------------------------------------------

    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Address | None]:
        self._require_open()
        if flags & ~RECEIVE_FLAGS:
            refuse("socket.recv", "the only flags that are modelled are MSG_PEEK and MSG_DONTWAIT")
        is_peeking = flags & socket.MSG_PEEK
        if self.type == socket.SOCK_DGRAM:
            self._report_error()
            if not self.inbox:
                self._wait("recv", flags=flags)
            data, sender = self.inbox[0] if is_peeking else self.inbox.pop(0)
            return data[:size], sender
        if self.phase == "listening" or (self.phase == "new" and not self.error):
            raise failure(errno.ENOTCONN)
        data = b"".join(self.inbox)
        # What arrived before a reset can be read. After the end of file, only a write sees one.
        if size and not data and not self.has_eof:
            self._report_error()
            if self.phase != "broken" and not self.has_stopped_reading:
                self._wait("recv", flags=flags)
        if not is_peeking:
            self.inbox = [data[size:]] if data[size:] else []
        return data[:size], None

    def recvfrom_into(self, buffer: Any, size: int = 0, flags: int = 0) -> tuple[int, Any]:
        with memoryview(buffer) as view, view.cast("B") as target:
            data, sender = self.recvfrom(size or len(target), flags)
            target[: len(data)] = data
        return len(data), sender

    def recv(self, size: int, flags: int = 0) -> bytes:
        return self.recvfrom(size, flags)[0]

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        return self.recvfrom_into(buffer, nbytes, flags)[0]

    # ---- writing ---------------------------------------------------------------------------------

    def send(self, data: Any, flags: int = 0) -> int:
        return self.sendmsg([data], (), flags)

    def sendall(self, data: Any, flags: int = 0) -> None:
        self.send(data, flags)

    def sendto(self, data: Any, *flags_and_address: Any) -> int:
        *flags, address = flags_and_address
        return self.sendmsg([data], (), sum(flags), address)

    def sendmsg(
        self,
        buffers: Iterable[Any],
        ancillary: Iterable[Any] = (),
        flags: int = 0,
        address: Address | None = None,
    ) -> int:
        self._require_open()
        if flags & ~SEND_FLAGS or [*ancillary]:
            refuse("socket.send", "these flags, and ancillary data, are not modelled; omit them")
        data = b"".join(buffers)
        self._expect_reset()
        self._report_error()
        if self.type == socket.SOCK_DGRAM:
            self._send_datagram(data, address or self.peer)
        elif self.phase == "connecting":
            self._wait("sendall", flags=flags)
        elif self.phase != "connected" or self.has_sent_eof:
            raise failure(errno.EPIPE)
        elif data and (self.connection or self.partner):
            self._transmit(Segment("data", data))
        elif self.family == UNIX and not self.partner:
            raise failure(errno.EPIPE)
        elif data:  # the peer has closed. This write succeeds, and provokes a reset
            self.awaits_reset = True
        return len(data)

    def _send_datagram(self, data: bytes, address: Address | None) -> None:
        if address is None:
            raise failure(errno.EDESTADDRREQ)
        if len(data) > MAX_DATAGRAM:
            raise failure(errno.EMSGSIZE)
        host, port = self._resolved(address)
        self._bind_any()
        kind: Kind = "connected datagram" if self.peer else "datagram"
        self.kernel.post(host, Segment(kind, data, self.port, port))

    def _expect_reset(self) -> None:
        """Let a reset that is on its way arrive now, or later."""
        if self.awaits_reset and may_happen("reset", "no reset yet"):
            self._break(errno.EPIPE)

    def _transmit(self, segment: Segment) -> None:
        if self.partner:
            self.partner.arrive(segment)
        elif self.connection:
            self.kernel.emit(self.connection, segment)

    # ---- ending ----------------------------------------------------------------------------------

    def shutdown(self, how: int) -> None:
        self._require_connected()
        if how != socket.SHUT_RD and not self.has_sent_eof:
            self.has_sent_eof = True
            self._transmit(Segment("eof"))
        if how != socket.SHUT_WR:
            self.has_stopped_reading = True

    def close(self) -> None:
        if self.kernel.sockets.pop(self.fd, None) is None:
            return
        if self.phase == "listening":
            for waiting in self.inbox:
                waiting._transmit(Segment("reset"))
                waiting.close()
        elif self.phase == "connecting":
            self.kernel.dials[self.port] = None
        elif self.inbox or self._is_abortive():
            self._transmit(Segment("reset"))
        if self.partner:
            self.partner.arrive(Segment("close"))
        elif self.connection:
            self.kernel.hang_up(self.connection)
        # How a closed socket was used must not tell states apart.
        for name in vars(self).keys() - {"kernel", "family", "type", "proto", "timeout"}:
            delattr(self, name)
        self.fd = -1
        self.inbox = []

    def _is_abortive(self) -> bool:
        """Return whether SO_LINGER is on, with no time to linger."""
        linger = dict(self.options).get((socket.SOL_SOCKET, socket.SO_LINGER), b"")
        half = len(linger) // 2
        return any(linger[:half]) and not any(linger[half:])

    def arrive(self, segment: Segment) -> None:
        """Apply a segment of this socket's connection."""
        kind = segment.kind
        # The system closes the sockets of a process that dies, unless its machine dies too.
        if kind == "crash":
            kind = "reset" if may_happen("reset", "end of file") else "close"
        if kind == "data":
            self.inbox = [b"".join([*self.inbox, segment.data])]
        elif kind == "eof":
            self.has_eof = True
        elif kind == "timeout":
            self._break(errno.ETIMEDOUT)
        elif kind in ("reset", "disconnect"):
            self._break(errno.EPIPE if self.has_eof else errno.ECONNRESET)
            self.is_hang_up = segment.kind == "reset"
        else:
            self._disconnect()
            self.has_eof = True
            if kind == "unwanted":
                self.awaits_reset = True
        self.kernel.woken.append(self.fd)

    def _break(self, code: int) -> None:
        self._disconnect()
        vars(self).pop("awaits_reset", None)
        self.phase = "broken"
        self.error = code

    def _disconnect(self) -> None:
        if self.partner:
            del self.partner.partner
            del self.partner
        elif self.connection:
            self.kernel.hang_up(self.connection)
            del self.connection

    # ---- shared parts ----------------------------------------------------------------------------

    def events(self) -> int:
        """Return what a selector would report."""
        has_ended = self.has_eof or self.has_stopped_reading or self.phase == "broken"
        is_readable = self.inbox or self.error or has_ended
        is_writable = self.phase not in ("connecting", "listening")
        return selectors.EVENT_READ * bool(is_readable) | selectors.EVENT_WRITE * is_writable

    def _resolved(self, address: Address) -> tuple[str, int]:
        host, port = address[:2]
        if not isinstance(port, int):
            raise TypeError(f"{type(port).__name__!r} object cannot be interpreted as an integer")
        if not 0 <= port <= 65_535:
            raise OverflowError("port must be 0-65535.")
        host = "255.255.255.255" if host == "<broadcast>" else host
        return self.kernel.resolver.numeric(host, self.family), port

    def _bind_any(self) -> None:
        self.port = self.port or self.kernel.free_port(self.type)

    def _require_open(self) -> None:
        if self.fd < 0:
            raise failure(errno.EBADF)

    def _require_connected(self) -> None:
        self._require_open()
        self._expect_reset()
        # After an end of file in both directions, only the last acknowledgement is missing.
        is_ending = self.has_eof and self.has_sent_eof and self.family != UNIX
        if is_ending and self.phase == "connected" and may_happen("ended", "still ending"):
            self.phase = "broken"
        if self.phase != "connected":
            raise failure(errno.ENOTCONN)

    def _report_error(self) -> None:
        if code := vars(self).pop("error", 0):
            error = failure(code)
            if self.is_hang_up:
                vars(error)["is_hang_up"] = True
            raise error

    def _wait(self, call: str, code: int = errno.EAGAIN, flags: int = 0) -> NoReturn:
        if self.getblocking() and not flags & getattr(socket, "MSG_DONTWAIT", 0):
            advice = f"it blocks the event loop; use setblocking(False) and loop.sock_{call}"
            refuse(f"socket.{call}", advice if RUNNING.job is None else JOB_WAITS)
        raise failure(code)


def socketpair(
    family: int | None = None, type: int = socket.SOCK_STREAM, proto: int = 0
) -> tuple[Socket, Socket]:
    """Stands for `socket.socketpair`."""
    if type & ~TYPE_FLAGS != socket.SOCK_STREAM:
        refuse("socket.socketpair", "only a pair of streams is modelled; use UDP")
    pair = Socket(type=type), Socket(type=type)
    for end, other in pair, pair[::-1]:
        end.family = socket.AddressFamily(UNIX)
        end.phase = "connected"
        end.partner = other
    return pair


def resolving(method: str) -> Callable[..., Any]:
    def function(*arguments: Any, **options: Any) -> Any:
        return getattr(running_kernel().resolver, method)(*arguments, **options)

    return function


# These replace the members of the module `socket` while a program runs.
STAND_INS = {
    "socket": Socket,
    "socketpair": socketpair,
    "getaddrinfo": resolving("getaddrinfo"),
    "getnameinfo": resolving("getnameinfo"),
    "gethostbyname": resolving("numeric"),
}


class Kernel(selectors._BaseSelectorImpl):
    """A node's sockets, and the selector of its loop."""

    # The stubs of `selectors` omit these.
    _fd_to_key: dict[int, selectors.SelectorKey]
    _fileobj_lookup: Callable[[Any], int]

    def __init__(self, name: str, network: Surroundings) -> None:
        super().__init__()
        self.name = name
        self.is_tcp = network.is_tcp
        self.resolver = Resolver(name, network.programs or [name], {})
        self.sockets: dict[int, Socket] = {}  # the open ones, by descriptor
        self.streams: dict[Connection, Socket] = {}
        # By port, until the answer comes. That of a socket that has closed is None.
        self.dials: dict[int, Socket | None] = {}
        self.outbox: list[Send | Post | Close] = []
        self.woken: list[int] = []  # descriptors, in the order in which their input arrived
        self.has_reset_in_flight = False

    def set_hosts(self, hosts: Mapping[str, str], effects: Effects) -> None:
        programs = [*self.resolver.addresses]
        for host, node in hosts.items():
            if node not in programs:
                effects.refuse(f"hosts[{host!r}] is {node!r}; name one of {', '.join(programs)}")
        self.resolver = Resolver(self.name, programs, hosts)

    # ---- the loop's side -------------------------------------------------------------------------

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Return the ready sockets, in the order in which their input arrived."""
        keys = self._fd_to_key
        order = dict.fromkeys([*self.woken, *sorted(keys)])
        self.woken = []
        ready = [(keys[fd], self._ready_events(fd)) for fd in order if fd in keys]
        return [(key, events) for key, events in ready if events]

    def is_ready(self) -> bool:
        return any(map(self._ready_events, self._fd_to_key))

    def _ready_events(self, fd: int) -> int:
        return self._fd_to_key[fd].events & self.sockets[fd].events() if fd in self.sockets else 0

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        if self._fileobj_lookup(fileobj) < FIRST_FD:
            refuse("loop.add_reader", "real file descriptors are not modelled; use a socket")
        key: selectors.SelectorKey = super().register(fileobj, events, data)
        return key

    def outgoing_data(self) -> Iterator[bytes]:
        for send in self.outbox:
            if isinstance(send, Send):
                yield send.message.data
            elif isinstance(send, Post):
                yield send.segment.data

    def flush(self, effects: Effects) -> None:
        """End a step: send the outbox, and forget the orders that cannot matter."""
        if not self.has_reset_in_flight and any(s.awaits_reset for s in self.sockets.values()):
            # The connection is gone. A message to itself makes the reset come late, but surely.
            self.has_reset_in_flight = True
            self.outbox.append(Send(self.name, Segment("unwanted")))
        for send in self.outbox:
            if isinstance(send, Send):
                effects.send(send.to, send.message, send.connection)
            else:
                effects.sends.append(send)
        self.outbox = []
        self.woken = [*dict.fromkeys(self.woken)] if self.is_ready() else []
        tables: list[dict[Any, Any]] = [self._fd_to_key, self.sockets, self.streams, self.dials]
        for table in tables:
            items = sorted(table.items(), key=lambda item: item[0])
            table.clear()
            table.update(items)

    # ---- the sockets' side -----------------------------------------------------------------------

    def bound(self, kind: int, port: int) -> list[Socket]:
        return [s for s in self.sockets.values() if port and (s.type, s.port) == (kind, port)]

    def free_port(self, kind: int) -> int:
        used = {each.port for each in self.sockets.values() if each.type == kind}
        return lowest(FIRST_PORT, used | self.dials.keys())

    def listener(self, port: int) -> Socket | None:
        """Return the socket that listens on a port, whichever address it is bound to."""
        found = self.bound(socket.SOCK_STREAM, port)
        return next((each for each in found if each.phase == "listening"), None)

    def route(self, host: str) -> str | None:
        address = parsed(host)
        if (address and address.is_multicast) or host.endswith(".255"):
            refuse("socket.sendto", "broadcast and multicast are not modelled; send to each node")
        return self.resolver.node_at(host)

    def dial(self, sock: Socket, node: str, port: int) -> None:
        if node != self.name:
            if not self.is_tcp:
                refuse("socket.connect", 'a stream to another node needs Network(transport="tcp")')
            self.dials[sock.port] = sock
            self.outbox.append(Post(node, Segment("connect", source=sock.port, target=port)))
        elif listener := self.listener(port):
            sock.phase = "connected"
            sock.partner = self._admit(listener, sock.getsockname()[0], sock.port)
            sock.partner.partner = sock
        else:
            sock._break(errno.ECONNREFUSED)

    def post(self, host: str, datagram: Segment) -> None:
        """Send a datagram. It vanishes if no node has the address."""
        node = self.route(host)
        if node == self.name:
            self._receive_datagram(node, host, datagram)
        elif node is not None:
            self.outbox.append((Post if self.is_tcp else Send)(node, datagram))

    def emit(self, connection: Connection, segment: Segment) -> None:
        peer, number = connection
        self.outbox.append(Send(peer, segment, number))

    def hang_up(self, connection: Connection) -> None:
        if self.streams.pop(connection, None):
            self.outbox.append(Close(*connection))

    # ---- the network's side ----------------------------------------------------------------------

    def deliver(self, peer: str | None, number: int | None, segment: object) -> None:
        """Apply a message from `peer`, which came on the connection with this number."""
        if peer is None or not isinstance(segment, Segment):
            handler_effects("receive").refuse(
                f"gets the message {segment!r}, but a Program has only sockets;"
                " send from another Program"
            )
        if peer == self.name:
            self._receive_reset()
        elif segment.kind in ("datagram", "connected datagram", "undeliverable"):
            self._receive_datagram(peer, self.resolver.addresses[peer], segment)
        elif segment.kind in ANSWERS:
            self._receive_answer((peer, number or 0), segment)
        elif segment.kind in ("connect", "confirm"):
            self._receive_dial((peer, number or 0), segment)
        else:
            self._receive_on_stream((peer, number or 0), segment)

    def _receive_reset(self) -> None:
        self.has_reset_in_flight = False
        for sock in self.sockets.values():
            if sock.awaits_reset:
                sock._break(errno.EPIPE)

    def _receive_dial(self, connection: Connection, segment: Segment) -> None:
        listener = self.listener(segment.target)
        is_first = segment.kind == "connect"
        if listener is None:
            self.emit(connection, segment.reply("refuse") if is_first else Segment("reset"))
            self.outbox.append(Close(*connection))
        elif is_first:
            self.emit(connection, segment.reply("accept"))
        else:
            sock = self._admit(listener, self.resolver.addresses[connection[0]], segment.source)
            sock.connection = connection
            self.streams[connection] = sock

    def _admit(self, listener: Socket, host: str, port: int) -> Socket:
        """Queue a new connection for `accept`."""
        # A real client would not reuse its port so soon, and servers tell clients apart by it.
        taken = {each.peer for each in self.sockets.values() if each.port == listener.port}
        addresses = (with_port(listener.family, host, each) for each in count(port))
        sock = Socket(listener.family, listener.type, listener.proto)
        sock.peer = next(address for address in addresses if address not in taken)
        sock.host = listener.host
        sock.port = listener.port
        sock.options = listener.options
        sock.phase = "connected"
        listener.inbox.append(sock)
        self.woken.append(listener.fd)
        return sock

    def _receive_answer(self, connection: Connection, answer: Segment) -> None:
        sock = self.dials.pop(answer.target)
        if sock and answer.kind == "accept":
            sock.phase = "connected"
            sock.connection = connection
            self.streams[connection] = sock
            self.emit(connection, answer.reply("confirm"))
        elif sock:
            sock._break(errno.ETIMEDOUT if answer.kind == "no answer" else errno.ECONNREFUSED)
        if sock:
            self.woken.append(sock.fd)
        # An answer without a source comes from the network, which has made no connection.
        if answer.source and connection not in self.streams:
            self.outbox.append(Close(*connection))

    def _receive_on_stream(self, connection: Connection, segment: Segment) -> None:
        sock = self.streams.get(connection)
        if sock is None:
            if segment.kind == "data":
                self.emit(connection, Segment("unwanted"))
            return
        if segment.kind in ENDINGS:  # its number is already free
            del self.streams[connection]
        sock.arrive(segment)

    def _receive_datagram(self, peer: str, host: str, segment: Segment) -> None:
        def takes(sock: Socket) -> bool:
            if sock.peer is None:
                return segment.kind != "undeliverable"
            return (self.resolver.node_at(sock.peer[0]), sock.peer[1]) == (peer, segment.source)

        sock = next(filter(takes, self.bound(socket.SOCK_DGRAM, segment.target)), None)
        if sock is None:
            if segment.kind == "connected datagram":
                self.post(host, segment.reply("undeliverable"))
            return
        if segment.kind != "undeliverable":
            sender = sock.peer or with_port(sock.family, host, segment.source)
            sock.inbox.append((segment.data, sender))
        elif peer == self.name or may_happen("refused", "filtered"):  # as by many firewalls
            sock.error = errno.ECONNREFUSED
        self.woken.append(sock.fd)
