"""The simulated socket that replaces `socket.socket` while the checker runs an asyncio program.

It must give the results and errors of Linux. To keep states small, it has no sequence numbers and
no send buffer. A write at once becomes a packet (a `Segment`), which the node's simulated kernel
passes to the network.

* No call waits. It raises EAGAIN instead. On a blocking socket, it ends the check with an error.
* Where Linux's answer depends on timing, `may_happen` has the search try both answers.
* A writer stops when it has filled the window ("last data"), or when the reader says "window full".
  It goes on at "window open".
* While an old trace is replayed (`is_former`), no window fills and no write is split.

`RUNNING.job` is set while a job runs.
"""

from __future__ import annotations

import errno
import selectors
import socket
from asyncio import _get_running_loop, get_running_loop
from collections.abc import Callable, Container, Iterable
from itertools import count
from math import inf
from typing import Any, NoReturn, Protocol, Self, override

from roamcheck.nodes.analysis.origins import Origin
from roamcheck.nodes.class_node import handler_effects
from roamcheck.programs.runtime.addresses import (
    WILDCARD,
    Address,
    Resolver,
    ip_version,
    is_dual_stack,
    is_multicast,
    is_own_machine,
    with_port,
)
from roamcheck.programs.runtime.fidelity import CLEAN_DISCONNECTS, is_faithful
from roamcheck.programs.runtime.refusals import JOB_WAITS, PIPE, RUNNING, refuse
from roamcheck.programs.segments import CLOSE_NOTIFY, DATA, MAX_JOINED, Burst, Kind, Segment

from .options import Options, failure
from .short_reads import chosen_length, chunk_reader
from .sizes import REAL_SIZES, Sizes, bulk_read, bulk_write, early_cuts

FIRST_FD = 1_000_000  # no process has a real descriptor with such a number
MAX_DATAGRAM = 65_507
UNIX = getattr(socket, "AF_UNIX", -1)
TYPE_FLAGS = getattr(socket, "SOCK_NONBLOCK", 0) | getattr(socket, "SOCK_CLOEXEC", 0)
# Plain numbers, since the operators of an enumeration are slow.
PEEK = int(socket.MSG_PEEK)
RECEIVE_FLAGS = int(PEEK | getattr(socket, "MSG_DONTWAIT", 0))
SEND_FLAGS = int(getattr(socket, "MSG_NOSIGNAL", 0) | getattr(socket, "MSG_DONTWAIT", 0))
# Programs connect to these addresses only to find out their own IP address. Few subnets broadcast
# on them, so SO_BROADCAST is not required.
ROUTE_PROBES = ("10.255.255.255", "192.255.255.255")
NO_SPLIT = "no split"  # labels the default choice for a long write: it arrives whole
END_OF_FILE = "end of file"  # labels the default choice for what a peer's crash looks like
Connection = tuple[str, int]  # the peer, and this node's number for the connection


def lowest(first: int, used: Container[int]) -> int:
    return next(number for number in count(first) if number not in used)


def may_happen(event: str, otherwise: str) -> bool:
    """Return whether `event` happens. The search tries both cases, and a trace shows the label."""
    return handler_effects("socket").select([otherwise, event]) == event


class SocketHost(Protocol):
    """The kernel of a node, as its sockets see it."""

    name: str  # the node's name
    resolver: Resolver
    sizes: Sizes
    has_split: bool  # whether a write has been split in two; a program gets only one split
    sockets: dict[int, Socket]  # the open sockets, by descriptor
    streams: dict[Connection, Socket]
    dials: dict[int, Socket | None]  # the connecting sockets, by port; None if closed meanwhile
    woken: list[int]  # the descriptors that have got input

    def is_former(self) -> bool: ...
    def assume(self, assumption: str) -> None: ...  # for the verdict; "{}" stands for the node
    def bound(self, kind: int, port: int) -> list[Socket]: ...
    def free_port(self, kind: int) -> int: ...
    def release_port(self, sock: Socket) -> None: ...
    def dial(self, sock: Socket, node: str, port: int) -> None: ...  # begins a handshake
    def post(self, host: str, datagram: Segment) -> None: ...
    def post_to_group(self, sock: Socket, host: str, port: int, data: bytes) -> None: ...
    def emit(self, connection: Connection, segment: Segment) -> None: ...
    def merge_writes(self, connection: Connection) -> None: ...  # joins this step's small writes
    def probe(self, peer: str) -> None: ...  # a retransmission, which ends in a reset or a timeout
    def reset(self, kind: Kind) -> Segment: ...
    def hang_up(self, connection: Connection) -> None: ...


def running_kernel() -> SocketHost:
    """Return the running program's kernel, also in an executor's job, which sees no loop."""
    loop: Any = RUNNING.job.loop if RUNNING.job else get_running_loop()
    kernel: SocketHost = loop.kernel
    return kernel


def is_in_program() -> bool:
    return RUNNING.effects is not None or hasattr(_get_running_loop(), "kernel")


def not_modelled(name: str) -> Callable[..., NoReturn]:
    """Return a method that ends the check with an error which names the call."""

    def method(*arguments: object, **options: object) -> NoReturn:
        refuse(f"socket.{name}", "it is not modelled; stub its caller")

    return method


class Socket(Options):
    """A simulated TCP or UDP socket.

    To reset a field, delete it: assigning the default value would make a different state. These
    members are inherited:

    * `state` is "new", "listening", "connecting", "connected", "broken" or "closed".
      `_require_open` raises EBADF if it is "closed". A stream stays "connected" when its peer
      closes.
    * `has_eof` says that the peer writes no more. `shutdown` sets `has_sent_eof` and
      `has_stopped_reading`.
    * `error` is an `errno` code that a later call raises, once.
    * `awaits` names the segment that will break the connection after a write: a "reset" if the peer
      has closed, or a "probe answer" if the peer has silently given up.
    * `_number` reads an integer option, and `_buffer_size` a buffer's size, infinite unless set.
    """

    # These are defaults. An instance stores only the values that differ, to keep states small.
    host = ""  # the address that it is bound to, unless that is the wildcard
    port = 0
    peer: Address | None = None
    # The next two fields matter only if the socket shares its UDP port; see `datagrams.py`.
    earlier_binds = 0  # orders the port's sockets: a later `bind` gives a higher value
    flows: tuple[tuple[str, int, tuple[int, ...]], ...] = ()  # its senders under SO_REUSEPORT
    # The next three fields say where a stream's segments go. At most one is set, and none once the
    # peer has closed.
    connection: Connection | None = None  # set if the other end is in another node
    partner: Socket | None = None  # the other end, if it is in the same node
    silent_peer = ""  # the peer's name, if it has given up the connection during a partition
    is_read_by_user = False  # whether the user's code has passed it to `loop.sock_recv` or its kin
    # Flow control.
    peer_window: float = inf  # the peer's `tcp_window`, if that is set
    written = 0  # the number of bytes written in this step
    is_full = False  # whether writes must wait for "window open"
    has_reopened = False  # whether "window open" has arrived since the last write
    owes_window = False  # whether the peer waits for "window open" from this socket
    # The next two fields serve to close TLS; see `programs/runtime/sockets/tls.py`.
    has_tls = False  # whether asyncio's TLS layer answers a "close notify", by closing the socket
    # Starts the timeout of a TLS close. It is set while our "close notify" awaits an answer.
    on_unanswered: Callable[[], object] | None = None

    def __new__(cls, *arguments: Any, **options: Any) -> Any:
        """Give a real socket to another thread, whose `accept` finds this class as a global."""
        if arguments and not is_in_program():  # a copy is made without arguments
            return REAL_MEMBERS["socket"](*arguments, **options)
        return super().__new__(cls)

    def __init__(
        self, family: int = -1, type: int = -1, proto: int = -1, fileno: int | None = None
    ) -> None:
        """Register a TCP or UDP socket with the running program's kernel. -1 means the default."""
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
        self.fd = lowest(FIRST_FD, self.kernel.sockets)  # numbers are reused, so states recur
        self.kernel.sockets[self.fd] = self
        if type != -1 and type & getattr(socket, "SOCK_NONBLOCK", 0):
            self.timeout = 0.0

    @override
    def __hash__(self) -> int:
        return 0  # a set of sockets must iterate alike in every copy of a node

    @override
    def __repr__(self) -> str:
        return f"<socket {self.state}, port={self.port}, peer={self.peer}>"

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

    # ---- addresses -------------------------------------------------------------------------------

    def getsockname(self) -> Address:
        """Return the local address. After `connect`, a wildcard becomes what the peer sees."""
        self._require_open()
        if self.family == UNIX:  # the ends of a `socketpair` have no name
            return ""  # type: ignore[return-value]
        host = self.host or WILDCARD[self.family]
        if self.peer and not self.host:
            own = self.kernel.resolver.address_of(self.kernel.name, ip_version(self.peer[0]))
            host = self.peer[0] if is_own_machine(self.peer[0]) else own
        return with_port(self.family, host, self.port)

    def ip_versions(self, host: str) -> set[int]:
        """Return the versions of IP that this socket speaks if it is bound to `host`."""
        if self.family == socket.AF_INET:
            return {4}
        if host:
            return {ip_version(host)}
        # On the wildcard "::", Linux also takes IPv4 unless this option is set.
        return {6} if self._number(socket.IPV6_V6ONLY, socket.IPPROTO_IPV6) else {4, 6}

    def speaks(self, version: int) -> bool:
        return version in self.ip_versions(self.host) or not is_dual_stack()

    def getpeername(self) -> Address:
        self._require_connected()
        return "" if self.peer is None else self.peer  # type: ignore[return-value]

    # ---- connecting ------------------------------------------------------------------------------

    def bind(self, address: Address) -> None:
        """Bind to an address, or to any free port if its port is 0.

        Another socket on that port conflicts only if their versions of IP and their addresses
        overlap. The wildcard is stored as "", and overlaps every address.
        """
        self._require_open()
        host, port = self._resolved(address)
        host = "" if host in WILDCARD.values() else host
        if self.port:  # already bound
            raise failure(errno.EINVAL)
        overlapping = []
        for other in self.kernel.bound(self.type, port):
            # `other` is no conflict if it dials on this socket's behalf; see `prepare_dial`.
            if RUNNING.job and other in RUNNING.job.job.stand_ins():
                continue
            is_same_host = host == other.host or not host or not other.host
            is_same_version = other.family == self.family
            if is_dual_stack():
                is_same_version = any(map(other.speaks, self.ip_versions(host)))
            if is_same_version and is_same_host:
                self._share_port(other)
                overlapping.append(other)
        if overlapping and self.type == socket.SOCK_DGRAM:
            self.earlier_binds = 1 + max(each.earlier_binds for each in overlapping)
        self.host = host
        self.port = port or self.kernel.free_port(self.type)

    def _share_port(self, other: Socket) -> None:
        """Raise an error unless this socket may bind the port that `other` has.

        SO_REUSEADDR lets a server bind again while its old connections remain. With SO_REUSEADDR or
        SO_REUSEPORT, several sockets can receive datagrams on one port.
        """

        def both_set(name: str) -> bool:
            return self.has_flag(name) and other.has_flag(name)

        is_stream = self.type == socket.SOCK_STREAM
        if both_set("SO_REUSEADDR") and other.state != "listening":
            return
        if not both_set("SO_REUSEPORT"):
            raise failure(errno.EADDRINUSE)
        if is_stream:
            refuse("socket.bind", "TCP sockets that share a port are not modelled; bind one")

    def listen(self, backlog: int = 0) -> None:
        """Begin to take connections, on a free port if unbound. The backlog never fills."""
        self._require_open()
        if self.type != socket.SOCK_STREAM:
            raise failure(errno.EOPNOTSUPP)
        if self.state not in ("new", "listening"):
            raise failure(errno.EINVAL)
        self._bind_any()
        self.state = "listening"

    def accept(self) -> tuple[Socket, Address]:
        """Return the oldest of the connections that the kernel has established and queued."""
        self._require_open()
        if self.state != "listening":
            raise failure(errno.EINVAL)
        if not self.inbox:
            self._wait("accept")
        accepted = self.inbox.pop(0)
        return accepted, accepted.peer

    def connect(self, address: Address) -> None:
        """Set the peer, and begin a stream's handshake.

        Only an executor job may block until the handshake ends.
        """
        self._require_open()
        host, port = self._destination(address)
        is_stream = self.type == socket.SOCK_STREAM
        if is_stream and self.state != "new":
            raise failure(errno.EALREADY if self.state == "connecting" else errno.EISCONN)
        if is_stream and self.kernel.resolver.is_group(host):
            raise failure(errno.ENETUNREACH)
        if host not in ROUTE_PROBES:
            self._require_broadcast_flag(host)
        node = self.kernel.resolver.node_at(host)
        if is_stream and node is None:
            raise OSError(errno.EHOSTUNREACH, f"No route to host: {host} is not in `hosts`")
        blocked_job = RUNNING.job if is_stream and self.getblocking() else None
        if blocked_job and node != self.kernel.name:
            # The first time, this call aborts the job. The job runs again once the peer has
            # answered, and the call then gives the outcome.
            blocked_job.connect(self, (host, port))
            return
        self._bind_any()
        self.peer = with_port(self.family, host, port)
        self.state = "connecting" if is_stream else "connected"
        if is_stream and node is not None:
            self.kernel.dial(self, node, port)
            if not blocked_job:
                self._wait("connect", errno.EINPROGRESS)
            self._report_error()  # a blocking connect within this node has its outcome already

    def prepare_dial(self, address: Address) -> Callable[[], Socket]:
        """Return a function that connects a new socket to `address`, in place of this socket.

        This is used when an executor job makes a blocking `connect` to another node. The job cannot
        wait for the answer, so it is aborted and runs again later. Aborting closes the job's own
        sockets, but the new socket stays open to receive the answer.
        """
        port = self.port

        def begin() -> Socket:
            dial = Socket(self.family, self.type, self.proto)
            dial.timeout = 0.0
            dial.port = port
            dial.connect_ex(address)
            return dial

        return begin

    def end_dial(self) -> Socket | int:
        """Return this socket if it has connected. Otherwise close it, and return an `errno` code.

        The socket comes from `prepare_dial`. EINPROGRESS means that no answer has come, which the
        job sees as a timeout.
        """
        is_refused = self.state == "broken" and self.error in (errno.ECONNREFUSED, errno.ETIMEDOUT)
        if not is_refused and self.state != "connecting":
            return self
        code = self.error or errno.EINPROGRESS
        self.close()
        return code

    def take_over(self, dial: Socket) -> None:
        """Take the connection of a socket from `prepare_dial`."""
        # Become that socket, but keep the descriptor and the blocking mode that the job knows.
        del self.kernel.sockets[dial.fd]
        vars(self).update(vars(dial), fd=self.fd, timeout=self.timeout)
        if self.connection in self.kernel.streams:
            self.kernel.streams[self.connection] = self

    def connect_ex(self, address: Address) -> int:
        """Connect, and return an `errno` code or 0. As on a real socket, an unknown host raises."""
        try:
            self.connect(address)
        except socket.gaierror:
            raise
        except OSError as error:
            return error.errno or 0
        return 0

    # ---- reading ---------------------------------------------------------------------------------

    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Address | None]:
        """Return one datagram and its sender, or the next bytes of a stream and None.

        A backlog of more than a window is read in several parts, as it would really arrive.
        """
        self._require_open()
        if flags & ~RECEIVE_FLAGS:
            refuse("socket.recv", "the only flags that are modelled are MSG_PEEK and MSG_DONTWAIT")
        is_peeking = flags & PEEK
        if self.type == socket.SOCK_DGRAM:
            self._report_error()
            if not self.inbox:
                self._wait("recv", flags=flags)
            data, sender = self.inbox[0] if is_peeking else self.inbox.pop(0)
            return data[:size], sender
        if self.state == "listening" or (self.state == "new" and not self.error):
            raise failure(errno.ENOTCONN)
        data = self.inbox[0] if self.inbox else b""
        if len(data) > (window := self.receive_window()) and not self.kernel.is_former():
            size = min(size, bulk_read(len(data), int(window)))
        # Data that arrived before a reset can still be read. A reset that follows the end of file
        # is reported only to a write.
        if size and not data and not self.has_eof:
            self._report_error()
            if self.state != "broken" and not self.has_stopped_reading:
                self._wait("recv", flags=flags)
        if not is_peeking:
            if reader := Origin.USER if self.is_read_by_user else chunk_reader():
                size = chosen_length(min(size, len(data)), self.peer, reader is Origin.USER)
            self.inbox[:1] = [data[size:]] if size < len(data) else []
            if self.partner:  # a peer on another node is told at the end of the step
                self.advertise_window()
        return data[:size], None

    def recvfrom_into(self, buffer: Any, size: int = 0, flags: int = 0) -> tuple[int, Any]:
        """Receive into any writable buffer, viewed as bytes. A `size` of 0 means all that fits."""
        with memoryview(buffer) as view, view.cast("B") as target:
            data, sender = self.recvfrom(size or len(target), flags)
            target[: len(data)] = data
        return len(data), sender

    def recv(self, size: int, flags: int = 0) -> bytes:
        return self.recvfrom(size, flags)[0]

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        return self.recvfrom_into(buffer, nbytes, flags)[0]

    def receive_window(self) -> float:
        """Return how many bytes may be unread here before the peer must wait."""
        window = self.kernel.sizes.tcp_window
        if self.family == UNIX and self.partner:  # such a pair has only the sender's buffer
            return min(window, self.partner._buffer_size(socket.SO_SNDBUF))
        return min(window, self._buffer_size(socket.SO_RCVBUF))

    def unread(self) -> int:
        return sum(map(len, self.inbox))

    def advertise_window(self) -> None:
        """Send "window full" if unread data fills the window, and "window open" afterwards.

        `owes_window` says that the peer is waiting, so that each change is announced only once.
        """
        is_full = self.unread() >= self.receive_window()
        if is_full and not self.owes_window and not self.kernel.is_former():
            self.owes_window = True
            self._transmit(Segment("window full"))
        elif self.owes_window and not is_full:
            del self.owes_window
            self._transmit(Segment("window open"))

    def is_reading_bulk(self) -> bool:
        """Return whether more than two windows of data are unread, which marks a long transfer."""
        # The inbox holds bytes only for a stream that is not listening.
        is_stream = self.type == socket.SOCK_STREAM and self.state != "listening"
        is_bulk = is_stream and self.unread() > 2 * self.receive_window()
        return is_bulk and not self.kernel.is_former()

    # ---- writing ---------------------------------------------------------------------------------

    def send(self, data: Any, flags: int = 0) -> int:
        return self.sendmsg([data], (), flags)

    def sendall(self, data: Any, flags: int = 0) -> None:
        rest = b"".join([data])
        while rest := rest[self.send(rest, flags) :]:
            pass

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
        """Write, and return how many bytes were taken. All other ways to send end up here."""
        self._require_open()
        if flags & ~SEND_FLAGS or [*ancillary]:
            refuse("socket.send", "these flags, and ancillary data, are not modelled; omit them")
        data = b"".join(buffers)
        if data == CLOSE_NOTIFY and self.has_sent_eof:  # with nested TLS, a second notice
            return len(data)
        self._expect_reset()
        self._report_error()
        if self.type == socket.SOCK_DGRAM:
            self._send_datagram(data, address or self.peer)
        elif self.state == "connecting":
            self._wait("sendall", flags=flags)
        elif self.state != "connected" or self.has_sent_eof:
            raise failure(errno.EPIPE)
        elif data == CLOSE_NOTIFY:
            self.has_sent_eof = True
            self._transmit(Segment("close notify"))
        elif data.endswith(CLOSE_NOTIFY):  # the caller sends again what was not taken
            return self.send(data.removesuffix(CLOSE_NOTIFY), flags)
        elif data and (self.connection or self.partner or self.silent_peer):
            return self._write(data, flags)
        elif self.family == UNIX and not self.partner:  # a `socketpair` knows at once of a close
            raise failure(errno.EPIPE)
        elif data:  # the peer has closed. This write succeeds, and provokes a reset
            self.awaits = "reset"
            if len(data) > (room := self._room()) and not self._may_block(flags):
                self._break(errno.EPIPE)  # the rest would wait for that reset
                return int(room)
        return len(data)

    def _room(self) -> float:
        """Return how many more bytes may be written before the window is full.

        Another node's unread data cannot be seen from here, so only this step's writes count. The
        result is at least 1, since only `is_full` makes a writer wait.
        """
        if self.kernel.is_former():
            return inf
        window = min(self.kernel.sizes.tcp_window, self._buffer_size(socket.SO_SNDBUF))
        room = min(window, self.peer_window) - self.written
        if self.partner:
            room = min(room, self.partner.receive_window() - self.partner.unread())
        return max(room, 1)

    def _write(self, data: bytes, flags: int) -> int:
        """Send as much as the window allows, in one or two segments, and return the bytes sent.

        Once the peer has read the first window of a long write, most of the rest is sent at once. A
        round trip for each window would multiply the states.
        """
        kind: Kind = "data"
        length = len(data)
        if self._may_block(flags):  # no other step could make room during the call
            if self.is_full or len(data) > self._room():
                self.kernel.assume("a blocking send in {} never waits for its peer to read")
        elif self.is_full:
            raise failure(errno.EAGAIN)
        elif len(data) >= (room := self._room()):
            data = data[: bulk_write(len(data), int(room)) if self.has_reopened else int(room)]
            kind = "last data"
            self.is_full = True
            if self.connection:
                # Join the small writes that have filled the window, or each would take its own
                # step.
                self.kernel.merge_writes(self.connection)
        cut = self._choose_cut(
            len(data), is_first=not self.has_reopened, is_last=len(data) == length
        )
        vars(self).pop("has_reopened", None)
        if not self.partner:
            self.written += len(data)
        if cut and not self.partner:
            self._transmit(Segment("data", data[:cut]))
        self._transmit(Segment(kind, data if self.partner else data[cut:]))
        if cut and self.partner:  # both parts are there at once, but a read gets only one
            arrived = self.partner.inbox.pop()
            self.partner.inbox += [arrived[: cut - len(data)], arrived[cut - len(data) :]]
        return len(data)

    def _choose_cut(self, length: int, is_first: bool, is_last: bool) -> int:
        """Choose where to split a write in two. Return the first part's length, or 0 for no split.

        The search tries no split, a few splits near the write's start, and a split before its last
        byte. A long write is sent in pieces, so `is_first` and `is_last` say whether this piece has
        the start or the end. Each split multiplies the states, so a program gets only one. The
        verdict says so.
        """
        segment = self.kernel.sizes.tcp_segment
        # A write within one node is by default not split, since real loopback segments are large.
        is_loopback = self.partner and segment == REAL_SIZES.tcp_segment
        if length <= segment or is_loopback or self.silent_peer or self.kernel.has_split:
            return 0
        if not (is_first or is_last) or self.kernel.is_former():
            return 0
        self.kernel.assume("at most one write of {} arrives in two parts")
        choices = {NO_SPLIT: 0}
        cuts = early_cuts(length, int(segment)) if is_first else []
        for cut in [*cuts, length - 1] if is_last else cuts:
            choices[f"split after byte {cut:,}"] = cut
        if cut := choices[handler_effects("socket").select([*choices])]:
            self.kernel.has_split = True
        return cut

    def _send_datagram(self, data: bytes, address: Address | None) -> None:
        """Send one datagram. Only a connected socket is told if the destination port is closed."""
        if address is None:
            raise failure(errno.EDESTADDRREQ)
        if len(data) > MAX_DATAGRAM:
            raise failure(errno.EMSGSIZE)
        host, port = self._destination(address)
        self._bind_any()
        if self.kernel.resolver.is_group(host):
            self._require_broadcast_flag(host)
            self.kernel.post_to_group(self, host, port, data)
        else:
            kind: Kind = "connected datagram" if self.peer else "datagram"
            self.kernel.post(host, Segment(kind, data, self.port, port))

    def _require_broadcast_flag(self, host: str) -> None:
        is_broadcast = self.kernel.resolver.is_group(host) and not is_multicast(host)
        if is_broadcast and not self.has_flag("SO_BROADCAST"):
            raise failure(errno.EACCES)

    def _expect_reset(self) -> None:
        """Break the connection if a pending reset arrives now. The search tries both cases."""
        if self.awaits == "reset" and may_happen("reset", "no reset yet"):
            self._break(errno.EPIPE)

    def _transmit(self, segment: Segment) -> None:
        """Send a segment to the other end. If the peer has silently given up, send a probe instead.

        The probe stands for TCP's retransmissions, and ends in a reset or a timeout.
        """
        if self.partner:
            self.partner.arrive(segment)
        elif self.connection:
            self.kernel.emit(self.connection, segment)
        elif self.silent_peer:
            self.awaits = "probe answer"
            self.kernel.probe(self.silent_peer)

    # ---- ending ----------------------------------------------------------------------------------

    def shutdown(self, how: int) -> None:
        """End one direction or both. The peer is told only of the end of writing, and only once."""
        self._require_connected()
        if how != socket.SHUT_RD and not self.has_sent_eof:
            self.has_sent_eof = True
            self._transmit(Segment("eof"))
        if how != socket.SHUT_WR:
            self.has_stopped_reading = True

    def leave_notify_unread(self) -> None:
        """Tell the peer that its TLS "close notify", if it sent one, will not be answered soon."""
        self._transmit(Segment("notify unread"))

    def close(self) -> None:
        """Close the socket. As on Linux, unread data or a zero linger time resets the connection.

        A listening socket resets the clients that it has not accepted yet.
        """
        if self.kernel.sockets.pop(self.fd, None) is None:
            return
        if self.state == "listening":
            for waiting in self.inbox:
                waiting._transmit(Segment("reset"))
                waiting.close()
        elif self.state == "connecting":
            self.kernel.dials[self.port] = None  # keeps the port taken until the answer comes
        elif (self.inbox or self._is_abortive()) and not self.silent_peer:
            self._transmit(self.kernel.reset("reset"))
        if self.partner:
            self.partner.arrive(Segment("close"))
        elif self.connection:
            self.kernel.hang_up(self.connection)
        self.kernel.release_port(self)  # so that the very next socket does not get this port
        # Delete the other fields, so that a closed socket's history does not tell states apart.
        for name in vars(self).keys() - {"kernel", "family", "type", "proto", "timeout"}:
            delattr(self, name)
        self.state = "closed"
        self.inbox = []

    def arrive(self, segment: Segment) -> None:
        """Update this socket for a segment that has arrived on its connection."""
        kind = segment.kind
        # A crashed peer's operating system closes the socket, and so does a proxy that has lost the
        # peer. That shows here as either a reset or an end of file.
        is_cut = kind == "disconnect" and self.awaits != "probe answer"  # that answer is a reset
        if kind == "crash" or (is_cut and is_faithful(CLEAN_DISCONNECTS)):
            kind = "reset" if may_happen("reset", END_OF_FILE) else "close"
        if kind == "silence" and self.sends_probes():  # unanswered probes reveal a partition
            kind = "timeout"
        # A `Burst` joins all writes in flight, when there are too many to try each grouping.
        if isinstance(segment, Burst):
            self.kernel.assume(f"a read of {{}} gets at most {MAX_JOINED} writes, or all in flight")
        if kind in DATA and self.has_eof:
            return  # the peer's TLS has answered a close, and would have sent nothing more
        if kind in DATA:
            # TCP keeps no message boundaries, so append the data to the unread bytes.
            self.inbox[-1:] = [b"".join([*self.inbox[-1:], segment.data])]
            if kind == "last data":
                self.owes_window = True
            if self.partner:
                self.advertise_window()
        elif kind == "window full":
            self.is_full = True
        elif kind == "window open":
            self._reopen()
        elif kind == "silence":  # the peer has given up during a partition, unnoticed
            assert self.connection
            self.silent_peer = self.connection[0]
            self._disconnect()
        elif kind == "eof":
            self.has_eof = True
        elif kind == "close notify":
            self.has_eof = True
            # If no TLS layer will answer the peer's "close notify", the socket does so itself.
            if not self.has_tls and not self.has_sent_eof:
                self._transmit(Segment("eof"))
        elif kind == "notify unread":
            if start_timer := vars(self).pop("on_unanswered", None):
                start_timer()
        elif kind == "timeout":
            self._break(errno.ETIMEDOUT)
        elif kind in ("reset", "disconnect"):
            self._break(errno.EPIPE if self.has_eof else errno.ECONNRESET)
            # Note whether the peer has hung up. A server's handler may raise the resulting error
            # without failing the check.
            self.is_hang_up = segment.kind == "reset"
        else:  # "close", or "unwanted": our data has reached a socket that was closed
            self._disconnect()
            self.has_eof = True
            if kind == "unwanted":
                self.awaits = "reset"
        self.kernel.woken.append(self.fd)  # the selector reports sockets in this order

    def _reopen(self) -> None:
        """Allow writes again, since the peer has read enough."""
        # `is_full` may be False already. "window open" comes twice if the reader's "window full"
        # and the writer's "last data" were in flight together.
        if self.is_full:
            del self.is_full
            self.has_reopened = True  # lets the next write take more than one window

    def sends_probes(self) -> bool:
        """Return whether real TCP would probe the peer now, as with keep-alive or a full window."""
        is_waiting = self.is_full or self.on_unanswered is not None
        return is_waiting or bool(self._number(socket.SO_KEEPALIVE))

    def _break(self, code: int) -> None:
        """End the connection with this `errno` code, which a later call raises once."""
        self._disconnect()
        for name in "awaits", "silent_peer":
            vars(self).pop(name, None)
        self.state = "broken"
        self.error = code

    def _disconnect(self) -> None:
        """Detach this socket from the other end, and reset flow control. Unread data stays."""
        for name in "peer_window", "is_full", "has_reopened", "owes_window":
            vars(self).pop(name, None)
        if self.partner:
            del self.partner.partner
            del self.partner
        elif self.connection:
            self.kernel.hang_up(self.connection)
            del self.connection

    # ---- shared parts ----------------------------------------------------------------------------

    def events(self) -> int:
        """Return the selector events that are ready. An error or EOF counts as readable."""
        has_ended = self.has_eof or self.has_stopped_reading or self.state == "broken"
        is_readable = self.inbox or self.error or has_ended
        is_writable = self.state not in ("connecting", "listening") and not self.is_full
        return selectors.EVENT_READ * bool(is_readable) | selectors.EVENT_WRITE * is_writable

    def _resolved(self, address: Address) -> tuple[str, int]:
        """Return the numeric host and the port, or raise what a real socket would."""
        host, port = address[:2]
        if not isinstance(port, int):
            raise TypeError(f"{type(port).__name__!r} object cannot be interpreted as an integer")
        if not 0 <= port <= 65_535:
            raise OverflowError("port must be 0-65535.")
        host = "255.255.255.255" if host == "<broadcast>" else host
        return self.kernel.resolver.numeric(host, self.family), port

    def _destination(self, address: Address) -> tuple[str, int]:
        """Return a destination's numeric host and port, or raise for the wrong IP version."""
        host, port = self._resolved(address)
        if not self.speaks(ip_version(host)):
            raise failure(errno.ENETUNREACH)
        return host, port

    def _bind_any(self) -> None:
        self.port = self.port or self.kernel.free_port(self.type)

    def _require_connected(self) -> None:
        """Raise ENOTCONN unless the socket is connected.

        If a reset or the final acknowledgement is under way, the search also tries the case that it
        arrives now and ends the connection.
        """
        self._require_open()
        self._expect_reset()
        # After an end of file in both directions, only the last acknowledgement is missing.
        is_ending = self.has_eof and self.has_sent_eof and self.family != UNIX
        if is_ending and self.state == "connected" and may_happen("ended", "still ending"):
            self.state = "broken"
        if self.state != "connected":
            raise failure(errno.ENOTCONN)

    def _report_error(self) -> None:
        """Raise the pending error, if any, and clear it.

        If the peer's close has caused the error, the exception gets the attribute `is_hang_up`. A
        server's handler that ends with such an exception does not fail the check.
        """
        if code := vars(self).pop("error", 0):
            error = failure(code)
            if self.is_hang_up:
                vars(error)["is_hang_up"] = True
            raise error

    def _may_block(self, flags: int) -> bool:
        return self.getblocking() and not flags & getattr(socket, "MSG_DONTWAIT", 0)

    def _wait(self, call: str, code: int = errno.EAGAIN, flags: int = 0) -> NoReturn:
        """Raise the error `code` for a call that cannot finish now.

        If the call would block instead, end the check with advice.
        """
        if self._may_block(flags):
            advice = f"it blocks the event loop; use setblocking(False) and loop.sock_{call}"
            # A `connect` may lie inside a library such as paho, so the user can only move the whole
            # call.
            if call == "connect":
                advice += ", or make the call through asyncio.to_thread"
            refuse(f"socket.{call}", advice if RUNNING.job is None else JOB_WAITS)
        raise failure(code)


def socketpair(
    family: int | None = None, type: int = socket.SOCK_STREAM, proto: int = 0
) -> tuple[Socket, Socket]:
    """Stand for `socket.socketpair`: two streams that deliver straight to each other."""
    if type & ~TYPE_FLAGS != socket.SOCK_STREAM:
        refuse("socket.socketpair", "only a pair of streams is modelled; use UDP")
    pair = Socket(type=type), Socket(type=type)
    for end, other in pair, pair[::-1]:
        end.family = socket.AddressFamily(UNIX)
        end.state = "connected"
        end.partner = other
    return pair


def resolving(name: str, method: str) -> Callable[..., Any]:
    """Return a function that looks up names among the nodes, as the running program sees them."""

    def function(*arguments: Any, **options: Any) -> Any:
        if not is_in_program():  # another thread, in `socket.create_connection`
            return REAL_MEMBERS[name](*arguments, **options)
        return getattr(running_kernel().resolver, method)(*arguments, **options)

    return function


# These replace the members of the module `socket` while a program runs.
STAND_INS = {
    "socket": Socket,
    "socketpair": socketpair,
    "getaddrinfo": resolving("getaddrinfo", "getaddrinfo"),
    "getnameinfo": resolving("getnameinfo", "getnameinfo"),
    "gethostbyname": resolving("gethostbyname", "numeric"),
}
REAL_MEMBERS = {name: getattr(socket, name) for name in STAND_INS}
