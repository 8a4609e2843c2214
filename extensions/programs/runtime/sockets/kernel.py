"""The simulated network stack of one program: it owns the sockets, and routes their packets.

A `Kernel` is the selector of the program's event loop. It also exchanges segments with other nodes
through the checker's network. A dial takes three segments: "connect", "accept" (or "refuse") and
"confirm". The server makes its socket only at "confirm". A connection is identified by (peer node,
number).

What a step sends waits in `outbox` until the step ends. A `Send` travels on a link or a connection,
a `Post` outside any connection, and a `Close` ends a connection. The search may crash the program
just before or after each `with lasting("send")` block.

Different histories should lead to equal states where possible. So the lowest free descriptor and
port are used, and the tables are sorted after each step. An attribute is deleted when it returns to
its default.
"""

from __future__ import annotations

import errno
import selectors
import socket
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from itertools import count
from operator import itemgetter
from typing import Any, override

from roamcheck.model.compiler.faults.registry import crash_noticed
from roamcheck.nodes.class_node import CURRENT, Effects, handler_effects
from roamcheck.nodes.learned import FORMER_SOCKETS
from roamcheck.nodes.sends import Close, Send
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.runtime.addresses import (
    Resolver,
    ip_version,
    is_dual_stack,
    is_multicast,
    is_own_machine,
    spelling_of,
    with_port,
)
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.fidelity import PRIVATE_LOOPBACK, is_faithful
from roamcheck.programs.runtime.lasting import UNWATCHED, lasting
from roamcheck.programs.runtime.precision import Surroundings, precision_of
from roamcheck.programs.runtime.refusals import refuse
from roamcheck.programs.segments import (
    ANSWERS,
    DATA,
    ENDINGS,
    PROBE_ANSWERS,
    GroupDatagram,
    Ipv6Segment,
    Kind,
    Post,
    Segment,
)

from .datagrams import sole_receiver, wants_group
from .endpoint import FIRST_FD, Connection, Socket, lowest, may_happen
from .sizes import REAL_SIZES

CRASH_NOTICED = crash_noticed("{}", remedy="use partitions")
ONE_SUBNET = "a broadcast or multicast of {} goes to every program, on any subnet or interface"
ONE_HOP = "a broadcast or multicast of {} goes to every program in range, on any subnet"
FIRST_PORT = 50_000
ASSIGNED_PORTS = 1_000  # how many ports from FIRST_PORT on count as assigned by the kernel
SEPARATE_WRITES = 2  # `merge_writes` leaves this many first writes, such as a header, unjoined


def addressed(host: str, segment: Segment) -> Segment:
    """Return `segment`, marked as IPv6 if `host` is an IPv6 address.

    Until some program uses IPv6 (`is_dual_stack`), the model does not tell the versions apart.
    """
    if ip_version(host) == 6 and is_dual_stack():
        return Ipv6Segment(segment.kind, segment.data, segment.source, segment.target)
    return segment


class Kernel(selectors._BaseSelectorImpl):
    """A node's sockets, and the selector of its loop."""

    # The type stubs of `selectors` omit these two inherited attributes.
    _fd_to_key: dict[int, selectors.SelectorKey]  # the sockets that the loop watches
    _fileobj_lookup: Callable[[Any], int]  # returns a socket's descriptor

    # These are defaults. An instance stores an attribute only if its value differs.
    sizes = REAL_SIZES
    has_split = False  # whether a write has been split in two; a program gets only one split
    has_short_read = has_own_tls = False  # see `short_reads.py`
    # The recently closed ports, as (socket type, port). `free_port` skips each of them once.
    closed_ports: tuple[tuple[int, int], ...] = ()
    probed: tuple[str, ...] = ()  # the nodes for which a "probe" is on its way
    out_of_range: tuple[str, ...] = ()  # the programs to which this one is never linked

    def __init__(self, name: str, network: Surroundings) -> None:
        super().__init__()
        self.name = name
        self.is_tcp = network.is_tcp  # whether the network has connections, which streams need
        if unlinked := network.out_of_range.get(name):
            self.out_of_range = unlinked
        # The user's `hosts` are known only after the program's `__init__`; `set_hosts` adds them.
        self.resolver = Resolver(name, network.programs or [name], {})
        self.sockets: dict[int, Socket] = {}  # the open sockets, by descriptor
        self.streams: dict[Connection, Socket] = {}
        # The connecting sockets by port, until the answer comes. None if a socket closed meanwhile.
        self.dials: dict[int, Socket | None] = {}
        self.outbox: list[Send | Post | Close] = []
        self.woken: list[int] = []  # descriptors, in the order in which their input arrived
        # Whether a reset that `flush` has sent to this node itself has yet to arrive.
        self.has_reset_in_flight = False

    def set_hosts(self, hosts: Mapping[str, str], effects: Effects) -> None:
        """Apply the setting `hosts`, such as {"db.example.com": "db"}. Refuse an unknown node."""
        programs = [*self.resolver.addresses]
        for host, node in hosts.items():
            if node not in programs:
                effects.refuse(f"hosts[{host!r}] is {node!r}; name one of {', '.join(programs)}")
            if is_own_machine(host):
                precision_of(effects).on_loopback.add((self.name, node))
        self.resolver = Resolver(self.name, programs, hosts)

    def is_former(self) -> bool:
        """Return whether an old trace is being replayed that needs the former sockets.

        Those split no write, filled no window and kept no `closed_ports`. Real sockets could also
        behave like that.
        """
        effects = CURRENT.value  # a finalizer may close a socket outside any step
        # Loading such a trace puts this key among the model's settings.
        return effects is not None and FORMER_SOCKETS in (precision_of(effects).limits or ())

    def assume(self, assumption: str) -> None:
        """Have the verdict state an assumption, in which "{}" stands for this node."""
        precision_of(handler_effects("socket")).assume(self.name, assumption)

    # ---- the loop's side -------------------------------------------------------------------------

    @override
    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Return the ready sockets, in the order in which their input arrived.

        Sockets without new input come last, sorted by descriptor. This never waits, since input
        comes only between steps.
        """
        keys = self._fd_to_key
        order = dict.fromkeys([*self.woken, *sorted(keys)]) if self.woken else sorted(keys)
        self.woken = []
        return [
            (keys[fd], events) for fd in order if fd in keys and (events := self._ready_events(fd))
        ]

    def is_ready(self) -> bool:
        return any(map(self._ready_events, self._fd_to_key))

    def is_reading_bulk(self) -> bool:
        """Return whether the loop is about to read a socket that is in a long transfer.

        That means more than two flow-control windows of unread data. The loop is then not paused
        for other inputs, since a pause at each read would multiply the states.
        """
        return any(
            fd in self._fd_to_key and self._ready_events(fd) & selectors.EVENT_READ
            for fd, sock in self.sockets.items()
            if sock.inbox and sock.is_reading_bulk()
        )

    def _ready_events(self, fd: int) -> int:
        """Return the mask of the events that the loop waits for and the socket has."""
        return self._fd_to_key[fd].events & self.sockets[fd].events() if fd in self.sockets else 0

    @override
    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        """Watch a socket. Refuse a real descriptor, which is any below `FIRST_FD`."""
        if self._fileobj_lookup(fileobj) < FIRST_FD:
            refuse("loop.add_reader", "real file descriptors are not modelled; use a socket")
        key: selectors.SelectorKey = super().register(fileobj, events, data)
        return key

    def outgoing_data(self) -> Iterator[bytes]:
        """Yield the bytes that this step sends, in which the clock looks for timestamps."""
        for send in self.outbox:
            if isinstance(send, Send):
                yield send.message.data
            elif isinstance(send, Post):
                yield send.segment.data

    @staticmethod
    def send_all(outbox: list[Send | Post | Close], effects: Effects) -> None:
        """Record each item of an outbox among the step's `effects`, where the checker finds it.

        A `Send` is sent like any node's message. A `Post` or a `Close` is a request to the network
        itself, and is appended unchanged.
        """
        for send in outbox:
            if isinstance(send, Send):
                effects.send(send.to, send.message, send.connection)
            else:
                effects.sends.append(send)

    def flush(self, effects: Effects) -> None:
        """End a step: send the outbox, and sort the tables so that equivalent states are equal."""
        for sock in self.sockets.values():
            if sock.written:  # bytes count against the window only within one step
                del sock.written
            if sock.connection and (sock.inbox or sock.owes_window):
                sock.advertise_window()  # tells the peer to wait or to go on, if that has changed
            elif sock.silent_peer and sock.sends_probes():
                # The peer gave up during a partition. A keep-alive or a window probe finds that
                # out.
                sock._transmit(Segment("probe"))
        is_reset_due = any(sock.awaits == "reset" for sock in self.sockets.values())
        if is_reset_due and not self.has_reset_in_flight:
            # The connection is gone, so the node sends itself the reset. That message may be
            # delayed, but is sure to arrive.
            self.has_reset_in_flight = True
            self.outbox.append(Send(self.name, Segment("unwanted")))
        self.send_all(self.outbox, effects)
        self.outbox = []
        # The order of arrival matters only if the loop has yet to handle some socket.
        self.woken = [*dict.fromkeys(self.woken)] if self.woken and self.is_ready() else []
        tables: list[dict[Any, Any]] = [self._fd_to_key, self.sockets, self.streams, self.dials]
        for table in tables:
            if len(table) > 1:
                items = sorted(table.items(), key=itemgetter(0))
                table.clear()
                table.update(items)

    # ---- the sockets' side -----------------------------------------------------------------------

    def bound(self, kind: int, port: int) -> list[Socket]:
        return [s for s in self.sockets.values() if port and (s.type, s.port) == (kind, port)]

    def free_port(self, kind: int) -> int:
        """Return the lowest free port for `kind`, which is SOCK_STREAM or SOCK_DGRAM.

        Ports that were closed since the previous call for `kind` are skipped. Linux rarely reuses a
        port at once, and a peer could mistake the new socket for the old one. Later calls do reuse
        those ports, so that states repeat. A dial keeps its port until it is answered.
        """
        used = {each.port for each in self.sockets.values() if each.type == kind}
        closed = vars(self).pop("closed_ports", ())
        used |= {port for each, port in closed if each == kind}
        if others := tuple(pair for pair in closed if pair[0] != kind):
            self.closed_ports = others
        return lowest(FIRST_PORT, used | self.dials.keys())

    def release_port(self, sock: Socket) -> None:
        """Have the next `free_port` skip a closing socket's port, if the kernel assigned it."""
        is_assigned = 0 <= sock.port - FIRST_PORT < ASSIGNED_PORTS
        if is_assigned and not self.bound(sock.type, sock.port) and not self.is_former():
            self.closed_ports = tuple(sorted({*self.closed_ports, (int(sock.type), sock.port)}))

    def receivers(self, kind: int, segment: Segment, peer: str) -> list[Socket]:
        """Return the sockets on a segment's target port that speak its IP version and hear peer."""
        bound = (s for s in self.bound(kind, segment.target) if s.speaks(segment.ip_version))
        return [sock for sock in bound if self.hears(sock, peer)]

    def hears(self, sock: Socket, peer: str) -> bool:
        """Return False if a socket is on loopback, and `hosts` puts `peer` on no such address."""
        if peer == self.name or not sock.host or not is_own_machine(sock.host):
            return True
        neighbours = precision_of(handler_effects("socket")).on_loopback
        if {(peer, self.name), (self.name, peer)} & neighbours or not is_faithful(PRIVATE_LOOPBACK):
            return True
        text = f"{peer} cannot reach port {sock.port} of {{}}, which is bound to {sock.host}"
        self.assume(text)
        if sock.type == socket.SOCK_DGRAM:  # nobody gets an error, so a pass may say nothing
            precision_of(handler_effects("socket")).warnings["loopback"] = CodedWarning(
                Code.TRANSPORT,
                f"{text.format(self.name)}, so its datagrams vanish; bind to 0.0.0.0",
                subject="loopback",
            )
        return False

    def listener(self, dial: Segment, peer: str) -> Socket | None:
        found = self.receivers(socket.SOCK_STREAM, dial, peer)
        return next((each for each in found if each.state == "listening"), None)

    def expects(self, datagram: Segment) -> bool:
        """Return whether some socket is bound to a datagram's port, and wants its group, if any."""
        sockets = self.bound(socket.SOCK_DGRAM, datagram.target)
        if isinstance(datagram, GroupDatagram):
            return any(wants_group(each, datagram.group) for each in sockets)
        return bool(sockets)

    def dial(self, sock: Socket, node: str, port: int) -> None:
        """Begin to connect a stream. Within this node, it succeeds or is refused at once."""
        assert sock.peer
        request = addressed(sock.peer[0], Segment("connect", source=sock.port, target=port))
        if node != self.name:
            if not self.is_tcp:
                refuse("socket.connect", 'a stream to another node needs Network(transport="tcp")')
            self.dials[sock.port] = sock  # the answer finds it by its port
            self.outbox.append(Post(node, request))
        elif listener := self.listener(request, node):
            sock.state = "connected"
            sock.partner = self._admit(listener, sock.getsockname()[0], sock.port)
            sock.partner.partner = sock
        else:
            sock._break(errno.ECONNREFUSED)

    def post(self, host: str, datagram: Segment) -> None:
        """Send a datagram. It vanishes if no node has the address."""
        node = self.resolver.node_at(host)
        datagram = addressed(host, datagram)
        if node == self.name:
            self._receive_datagram(node, host, datagram)
        elif node is not None:
            # The search may crash the program at a send, but not at the kernel's own
            # "undeliverable" reply.
            with UNWATCHED if datagram.kind == "undeliverable" else lasting("send"):
                self._post_to_node(node, datagram)

    def post_to_group(self, sock: Socket, host: str, port: int, data: bytes) -> None:
        """Send a broadcast or multicast to each program in range.

        This node's own copy arrives at once, and is never lost.
        """
        group = spelling_of(host)
        datagram = GroupDatagram("datagram", data, sock.port, port, group)
        is_broadcast = not is_multicast(group)
        if is_broadcast or sock.multicast_option("loop", group):
            own = self.resolver.address_of(self.name, datagram.ip_version)
            self._receive_datagram(self.name, own, datagram)
        others = [node for node in self.resolver.addresses if node != self.name]
        if not self.is_tcp:  # the network itself drops the copies for links that are down now
            others = [node for node in others if node not in self.out_of_range]
        if others and (is_broadcast or sock.multicast_option("hops", group)):
            if CURRENT.value is not None:  # a finalizer may send outside any step
                self.assume(ONE_SUBNET if self.is_tcp else ONE_HOP)
                if self.is_tcp and self.out_of_range:
                    precision_of(CURRENT.value).warnings["range"] = CodedWarning(
                        Code.TRANSPORT,
                        'with transport="tcp", a broadcast or multicast also reaches programs that'
                        ' are not linked; use transport="link", or list no links between programs',
                        subject="broadcast",
                    )
            with lasting("send"):  # the copies are one packet, which no crash can divide
                for node in others:
                    self._post_to_node(node, datagram)

    def _post_to_node(self, node: str, datagram: Segment) -> None:
        effects: Any = CURRENT.value  # a finalizer may send outside any step
        if effects and datagram.kind != "undeliverable":  # the program does not send that kind
            self.assume("each datagram from {} that arrives is whole and undamaged")
        # If we have never heard from the receiver, it might not have started yet. Record the send,
        # so that the verdict can warn if that case was never checked.
        if effects and node not in COPIES.hold(effects.node).known_peers:
            COPIES.hold(effects.node).asked_peers.add(node)
            precision_of(effects).first_datagrams.add((self.name, node, datagram.destination))
        # A TCP network has no plain link for a `Send`.
        self.outbox.append((Post if self.is_tcp else Send)(node, datagram))

    def emit(self, connection: Connection, segment: Segment) -> None:
        """Queue a segment on a connection, until the end of the step."""
        peer, number = connection
        # The search may crash the program at this send only if it carries data. Other segments come
        # from the kernel itself, or tell the peer no more than a crash would.
        with lasting("send") if segment.kind in DATA else UNWATCHED:
            self.outbox.append(Send(peer, segment, number))

    def merge_writes(self, connection: Connection) -> None:
        """Join this step's small writes on a connection, to deliver them in one step."""
        writes = [
            (index, send.message.data)
            for index, send in enumerate(self.outbox)
            if isinstance(send, Send) and (send.to, send.connection) == connection
            if send.message.kind == "data"
        ]
        if merged := dict(writes[SEPARATE_WRITES:]):
            self.outbox = [send for index, send in enumerate(self.outbox) if index not in merged]
            self.emit(connection, Segment("data", b"".join(merged.values())))

    def probe(self, peer: str) -> None:
        """Send a "probe", which stands for retransmissions, to a peer that has silently given up.

        One probe serves all the sockets that are connected to that peer.
        """
        if peer not in self.probed:
            self.probed = tuple(sorted([*self.probed, peer]))
            self.outbox.append(Post(peer, Segment("probe")))

    def reset(self, kind: Kind) -> Segment:
        """Return a reset segment that carries this node's `tcp_segment`.

        The network needs that size, since a reset may cut off earlier data after its first segment.
        """
        return Segment(kind, self._setting("tcp_segment"))

    def _handshake(self, segment: Segment, kind: Kind) -> Segment:
        """Return a handshake's reply, which tells the peer this node's `tcp_window`."""
        window = self._setting("tcp_window")
        return replace(segment.reply(kind), data=window)

    def _setting(self, name: str) -> bytes:
        """Encode a size setting, such as `tcp_window`, for a segment. The default becomes b""."""
        size = getattr(self.sizes, name)
        return b"" if size == getattr(REAL_SIZES, name) else str(size).encode()

    def _establish(self, sock: Socket, connection: Connection, handshake: Segment) -> None:
        """Attach a socket to its connection. The handshake has the peer's window, if it set one."""
        sock.connection = connection
        self.streams[connection] = sock
        if handshake.data:
            sock.peer_window = float(handshake.data)

    def hang_up(self, connection: Connection) -> None:
        """Close this end of a connection, unless the network has already ended it."""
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
        if peer == self.name:  # a node sends itself only the delayed reset of `flush`
            self._receive_reset()
        elif segment.kind in ("datagram", "connected datagram", "undeliverable"):
            host = self.resolver.address_of(peer, segment.ip_version)
            self._receive_datagram(peer, host, segment)
        elif segment.kind in PROBE_ANSWERS:
            self._receive_probe_answer(peer, segment)
        elif segment.kind in ANSWERS:
            self._receive_answer((peer, number or 0), segment)
        elif segment.kind in ("connect", "confirm"):
            self._receive_dial((peer, number or 0), segment)
        else:
            self._receive_on_stream((peer, number or 0), segment)

    def _receive_reset(self) -> None:
        """Break each socket that has written to a closed peer, now that its reset has arrived."""
        self.has_reset_in_flight = False
        for sock in self.sockets.values():
            if sock.awaits == "reset":
                sock._break(errno.EPIPE)

    def _receive_probe_answer(self, peer: str, answer: Segment) -> None:
        """End the connections that await a probe's answer from `peer`, with a timeout or a reset.

        The peer gave up those connections during a partition. If the partition still lasts, the
        probe was lost, and they time out. Otherwise the peer no longer knows them, and resets them.
        """
        if others := tuple(each for each in vars(self).pop("probed") if each != peer):
            self.probed = others
        for sock in self.sockets.values():
            if sock.awaits == "probe answer" and sock.silent_peer == peer:
                sock.arrive(Segment("timeout" if answer.kind == "probe lost" else "disconnect"))

    def _receive_dial(self, connection: Connection, segment: Segment) -> None:
        """Play the server in a handshake: answer "connect", or make a socket on "confirm"."""
        listener = self.listener(segment, connection[0])
        is_first = segment.kind == "connect"
        # If the listener has closed after "accept", the client is connected and needs a reset.
        if listener is None:
            self.emit(connection, segment.reply("refuse") if is_first else Segment("reset"))
            self.outbox.append(Close(*connection))
        elif is_first:
            self.emit(connection, self._handshake(segment, "accept"))
        else:
            host = self.resolver.address_of(connection[0], segment.ip_version)
            sock = self._admit(listener, host, segment.source)
            self._establish(sock, connection, segment)

    def _admit(self, listener: Socket, host: str, port: int) -> Socket:
        """Queue a new connection for `accept`."""
        # Give each connection a distinct peer port. A real client would not reuse its port so soon,
        # and servers tell clients apart by their ports.
        taken = {each.peer for each in self.sockets.values() if each.port == listener.port}
        addresses = (with_port(listener.family, host, each) for each in count(port))
        sock = Socket(listener.family, listener.type, listener.proto)
        sock.peer = next(address for address in addresses if address not in taken)
        sock.host = listener.host
        sock.port = listener.port
        sock.options = listener.options
        sock.state = "connected"
        listener.inbox.append(sock)
        self.woken.append(listener.fd)
        return sock

    def _receive_answer(self, connection: Connection, answer: Segment) -> None:
        """Handle the answer to a dial: confirm the connection, or give the socket an error.

        The socket may have been closed in the meantime.
        """
        sock = self.dials.pop(answer.target)
        if sock and answer.kind == "accept":
            sock.state = "connected"
            self._establish(sock, connection, answer)
            self.emit(connection, self._handshake(answer, "confirm"))
        elif sock:
            sock._break(errno.ETIMEDOUT if answer.kind == "no answer" else errno.ECONNREFUSED)
            if answer.kind == "refuse" and not answer.source:  # the whole node is down
                self._assume_noticed(connection[0])
        if sock:
            self.woken.append(sock.fd)
        # An answer without a source comes from the network, which has made no connection.
        if answer.source and connection not in self.streams:
            self.outbox.append(Close(*connection))

    def _assume_noticed(self, crashed: str) -> None:
        """Have the verdict state the assumption that peers notice the crashes of a node.

        In reality they do so only if its machine keeps running, and so closes connections and
        refuses new ones.
        """
        precision_of(handler_effects("socket")).assume(crashed, CRASH_NOTICED)

    def _receive_on_stream(self, connection: Connection, segment: Segment) -> None:
        """Hand a segment to its socket. If the socket has closed, answer data with a reset."""
        sock = self.streams.get(connection)
        if sock is None:
            if segment.kind in DATA:
                self.emit(connection, self.reset("unwanted"))
            return
        if segment.kind == "crash":
            self._assume_noticed(connection[0])
        # The network has already freed the connection's number, so `hang_up` must not close it
        # again.
        if segment.kind in ENDINGS:
            del self.streams[connection]
        sock.arrive(segment)

    def _receive_datagram(self, peer: str, host: str, segment: Segment) -> None:
        """Queue a datagram at the sockets that should receive it.

        If no socket takes it and its sender is connected, reply "undeliverable", like ICMP's "port
        unreachable". The sender may then get ECONNREFUSED.
        """

        def takes(sock: Socket) -> bool:
            """Return whether a socket accepts this datagram.

            A connected socket accepts only its peer's. Any other accepts all but "undeliverable"
            replies.
            """
            if sock.peer is None:
                return segment.kind != "undeliverable"
            if is_dual_stack() and ip_version(sock.peer[0]) != segment.ip_version:
                return False
            return (self.resolver.node_at(sock.peer[0]), sock.peer[1]) == (peer, segment.source)

        sockets = [*filter(takes, self.receivers(socket.SOCK_DGRAM, segment, peer))]
        if isinstance(segment, GroupDatagram):
            sockets = [each for each in sockets if wants_group(each, segment.group)]
        elif sockets := [each for each in sockets if not self.resolver.is_group(each.host)]:
            sockets = [sole_receiver(sockets, host, segment.source)]
        elif segment.kind == "connected datagram":
            self.post(host, segment.reply("undeliverable"))
        for sock in sockets:
            if segment.kind != "undeliverable":
                sender = sock.peer or with_port(sock.family, host, segment.source)
                sock.inbox.append((segment.data, sender))
            elif peer == self.name or may_happen("refused", "filtered"):  # many firewalls drop ICMP
                sock.error = errno.ECONNREFUSED
            self.woken.append(sock.fd)
