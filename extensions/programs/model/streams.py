"""Model the TCP connections between asyncio programs, with one connection for each stream socket.

This extends `model/compiler/faults/tcp.py`. Each program's virtual kernel performs the handshake
itself, by sending segments. So a connection begins when its first segment arrives, and no dial is
dropped or races with another. Dials may be answered in any order. Every event reaches a program
through `receive`.

A program queues requests: a `Post` sends a segment outside any connection, and a `Close` ends a
connection. The steps are:

    relink         serves one request. A `Close` puts "close" behind the data sent so far
    deliver ended  delivers data of an ended connection. "close" frees the receiver's number
    notice         tells a program how a connection has broken. After a partition, an end with
                   unacknowledged data gets "timeout", and any other end gets "silence"

`layout.diallers` are exactly the programs. A *lane* is the queue of one direction of an open
connection. Each node numbers its own side of a connection. These slots occur below:

    ("wish", node, "")             the node's pending requests
    ("ends", node, peer)           the connections to the peer that the node believes to be open
    ("ended", sender, receiver)    connections that ended unnoticed, with what may still arrive
    ("blocked", sender, receiver)  whether a partition blocks this direction

With a `latency`, queued items also carry their remaining delay, which `payload` strips. An end's
`peer_number` is None once its connection has ended.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import Any, Self, override

from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT, StateConstraints
from roamcheck.model.compiler.channels import End, Ended, Timed, is_overdue, payload, with_payload
from roamcheck.model.compiler.dialling import Request, make_request, sends_of
from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.faults.connections import Connection
from roamcheck.model.compiler.faults.dials import TcpExecution
from roamcheck.model.compiler.faults.tcp import Tcp, blocking_slots
from roamcheck.model.compiler.layout import Channel, SlotName, lane_slot
from roamcheck.model.compiler.network_layout import LinkPlan, NetworkLayout, nodes_of_move
from roamcheck.model.compiler.steps import StepFactory
from roamcheck.model.interface import Disabled, Predicate, Step
from roamcheck.model.network import ALL, DefaultBudget, Network, Walk
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.sends import Close, Open
from roamcheck.nodes.snapshot import node_class
from roamcheck.nodes.violation import Violation
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.sockets.sizes import REAL_SIZES
from roamcheck.programs.segments import ANSWERS, DATA, Kind, Post, Segment

from .joined_writes import Stream, joining_steps

CLOSE = Segment("close")
RETRIED = ("connect", "probe")
# The kinds of segment that need no acknowledgement themselves.
ACKNOWLEDGEMENTS = ("confirm", "window full", "window open", "notify unread")


@dataclass(frozen=True, slots=True)
class Broken(Ended):
    """A program's connection that a fault has ended."""

    cause: Kind


def program_limit(net: Network) -> float:
    """Return how many connections two programs may have: any number, unless the user says."""
    return ALL if isinstance(net.connections, DefaultBudget) else net.connections


class Sockets(Tcp):
    """The slots and steps of TCP in a network that has programs."""

    def __init__(self, layout: NetworkLayout) -> None:
        """Set up TCP for programs, so that each step runs as a `StreamExecution`."""
        super().__init__(layout)
        layout.execution_class = StreamExecution
        layout.lanes = max(layout.lanes, 2)  # only with two or more lanes are connections numbered

    @staticmethod
    @override
    def plan_links(net: Network, plan: LinkPlan) -> LinkPlan:
        """Return `plan` without the links that programs cannot have.

        A program starts with no links, and can connect only to another program. Raises ModelError
        if a `Walk` involves a program: that move changes links from outside, which no socket could
        follow.
        """
        nodes = net.initial_nodes()[0]
        programs = frozenset(name for name in nodes if is_program_class(node_class(nodes[name])))
        for move in net.all_moves():
            if isinstance(move, Walk) and not programs.isdisjoint(nodes_of_move(move)):
                raise ModelError(
                    f"a move changes a link of {move.who}, but a Program makes its own"
                    " connections; use disconnects or Partition"
                )
        initial = [link for link in plan.initial if programs.isdisjoint(link)]
        possible = [(u, v) for u, v in plan.possible if (u in programs) == (v in programs)]
        return LinkPlan(initial, possible, diallers=programs)

    @staticmethod
    @override
    def assumption(net: Network, learned: Learned) -> str:
        """Return how the verdict words this transport."""
        count = "any number" if program_limit(net) == ALL else f"at most {net.connections}"
        return f"a TCP connection for each socket ({count} between two programs)"

    @override
    def add_bounds(self, bounds: StateConstraints) -> None:
        """Add the bound `connections=` for each pair of programs.

        A dial beyond the bound is not dropped. Instead, the search does not continue from a state
        in which a program has too many connections open to one peer.
        """
        limit = program_limit(self.net)

        def check(values: tuple[Any, ...]) -> Violation | None:
            return OUTSIDE_CONSTRAINT if len(values[0]) > limit else None

        for u, v in self.directions if limit < ALL else ():
            if u in self.layout.diallers and v in self.layout.diallers:
                predicate = Predicate((self.layout.slot["ends", u, v],), check)
                bounds.add(f"connections={limit}", [predicate], f"{min(u, v)}–{max(u, v)}")

    @override
    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield the steps of TCP, and the steps in which a program gets several writes at once.

        The latter exist for each direction of each connection between two programs. That includes
        ended connections, whose data may still arrive and whose numbers are below `limit`.
        """
        yield from super().steps(factory)
        for channel in self.directions:
            if channel[0] in self.layout.diallers and channel[1] in self.layout.diallers:
                for lane in range(self.layout.lanes):
                    yield from joining_steps(factory, Stream(channel, lane=lane))
                for number in range(self.limit):
                    yield from joining_steps(factory, Stream(channel, ended=number))

    @override
    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Return the slots that a step must read to act on the direction from u to v.

        Programs need extra slots for two values of `purpose`: "observe", which tests whether
        anything is in flight, and "handle", which runs a handler.
        """
        names = [*super().reads(purpose, u, v)]
        if u in self.layout.diallers and purpose == "observe":
            names.append(("wish", u, ""))  # its requests stand for segments in flight
        if u in self.layout.diallers and purpose == "handle":
            for peer in self.layout.possible_peers[u]:
                # A write during a partition changes how the program learns that its connection
                # ended. The "blocked" slots exist only if a partition can separate the two nodes.
                if blocked := self.layout.slot.keys() & blocking_slots(u, peer):
                    names += [*sorted(blocked), ("ended", peer, u)]
        return names


class StreamExecution(TcpExecution):
    """A step over `transport="tcp"`, in a network that has programs.

    `values` has the slots as the step has changed them so far. Where it has several outcomes,
    `fork` copies it, and methods yield one copy for each branch. `call_branching` runs a node's
    handler, and returns a branch for each result. `release` frees a node's number for a connection.
    """

    layout: NetworkLayout
    unanswered: list[Connection]  # the sides that time out as a partition ends their connection

    # ---- requests --------------------------------------------------------------------------------

    @override
    def request_links(self, node: str, dials: Sequence[Open | Close]) -> None:
        """Queue a step's dials and closes. For a program, each becomes a request of its own.

        Any other node gets a single request, so that it can swap one link for another in one step.
        Such a node may not dial a program, whose kernel understands only segments.
        """
        if node in self.layout.diallers:
            self.append(("wish", node, ""), *(make_request([dial]) for dial in dials))
            return
        for dial in dials:
            if dial.other in self.layout.diallers:
                raise ModelError(
                    f"{node} sends {dial}, but only a Program can connect to a Program"
                )
        super().request_links(node, dials)

    @override
    def servable(self, node: str, queue: Sequence[Request]) -> Sequence[Request]:
        """Return the requests that may be served next. For a program, that is any of them."""
        return queue if node in self.layout.diallers else super().servable(node, queue)

    @override
    def serve_request(self, node: str) -> Iterator[Outcome | Disabled]:
        """Yield the outcomes of serving one of the node's requests.

        A program may serve any request up to its first `Close`. Later requests need not overtake
        the `Close`, since the peer learns of it only in a later step.
        """
        if node not in self.layout.diallers:
            yield from super().serve_request(node)
            return
        queue = self.requests(node)
        outcomes: list[Outcome | Disabled] = []
        closes = (n for n, each in enumerate(queue) if isinstance(sends_of(each)[0], Close))
        # A search tries each of them, and a run on live objects picks one.
        for index in self.layout.tried(range(next(closes, len(queue) - 1) + 1)):
            request = queue[index]
            branch = self.fork()
            branch.values["wish", node, ""] = queue[:index] + queue[index + 1 :]
            (send,) = sends_of(request)
            # Traces word the step from this event.
            branch.events.append((node, "served", (send,)))
            # Once its maximum latency is over, time may not pass until the request is served.
            is_urgent = is_overdue(request)
            branches: Iterable[StepExecution] = ()
            if isinstance(send, Close):
                branches = branch.hang_up(node, send, request)
            elif self.has_travelled((node, send.other), request):
                assert isinstance(send, Post)
                branches = branch.post(node, send)
                # A retried segment may wait for a partition to heal.
                is_urgent &= send.segment.kind not in RETRIED or not self.is_cut(node, send.other)
            # Fairness is tracked separately for each `send`, so no request waits for ever.
            outcomes += [after.outcome(send, is_urgent) for after in branches]
        yield from outcomes or [Disabled(f"the minimum latency of {node}'s segment has passed")]

    def in_flight(self, channel: Channel, segment: Segment, request: Request) -> Any:
        """Return `segment` as a channel item, counting it as sent when `request` was queued.

        With a latency, an item is `Timed`: it has the ticks until it may arrive, and until it must.
        The ticks that the request has waited count towards both.
        """
        timed: object = request
        if not isinstance(timed, Timed):
            return segment
        layout: Any = self.layout  # the compiler, which has `slot_specs`
        # Appending to an empty channel shows which delays a fresh segment gets.
        (new,) = layout.slot_specs[layout.slot[channel]].append((), (segment,))
        age = new.latest - timed.latest
        return Timed(segment, max(0, new.earliest - age), timed.latest)

    def has_travelled(self, channel: Channel, request: Request) -> bool:
        """Return whether a request has waited for the channel's minimum latency, if it has one."""
        return not getattr(self.in_flight(channel, CLOSE, request), "earliest", 0)

    def is_cut(self, u: str, v: str) -> bool:
        """Return whether a partition blocks either direction."""
        return bool(self.values.get(("blocked", u, v)) or self.values.get(("blocked", v, u)))

    @override
    def has_traffic(self, channel: Channel) -> bool:
        """Return whether anything is in flight, counting a program's requests as segments.

        Timers that wait for a quiet network ask this. A request behind a partition does not count.
        """
        sender, receiver = channel
        requests = self.requests(sender) if sender in self.layout.diallers else ()
        is_pending = any(send.other == receiver for each in requests for send in sends_of(each))
        is_blocked = self.values.get(("blocked", *channel))
        return (is_pending and not is_blocked) or super().has_traffic(channel)

    # ---- opening ---------------------------------------------------------------------------------

    def post(self, node: str, post: Post) -> Iterator[StepExecution]:
        """Yield the outcomes of sending a segment that belongs to no open connection.

        A "probe" is a write on a connection that has ended unnoticed, so the network answers it. A
        datagram arrives or vanishes. A "connect" fails, or creates both ends of a connection.
        """
        peer = post.other
        segment = post.segment
        if segment.kind == "probe":
            answer = Segment("probe lost" if self.is_cut(node, peer) else "probe refused")
            yield from self.call_branching(node, "receive", peer, answer)
        elif segment.kind != "connect":
            if self.values[peer].up and not self.values.get(("blocked", node, peer)):
                yield from self.call_branching(peer, "receive", node, segment)
            else:
                yield self
        elif not self.can_reach(node, peer):
            kind: Kind = "no answer" if self.is_cut(node, peer) else "refuse"
            # Without a partition, the peer is down. The port tells the kernel which dial failed.
            answer = Segment(kind, target=segment.source)
            yield from self.call_branching(node, "receive", peer, answer)
        else:
            # Free the numbers of abandoned connections first, so that they are used again.
            self.drop_closed(node, peer)
            number = self.free_number(node, peer)
            peer_number = self.free_number(peer, node)
            self.set_ends(node, peer, [*self.ends(node, peer), End(number, peer_number)])
            self.set_ends(peer, node, [*self.ends(peer, node), End(peer_number, number)])
            yield from self.call_branching(peer, "receive", node, segment, connection=peer_number)

    # ---- closing ---------------------------------------------------------------------------------

    def hang_up(self, node: str, close: Close, request: Request) -> Iterator[StepExecution]:
        """End a connection for a `Close` request, and queue "close" behind the peer's unread data.

        Yield a branch for each part of that data which may survive a reset. The closing node is not
        told: its kernel has forgotten the connection.
        """
        peer = close.other
        assert close.connection is not None
        # Empty if the connection has ended already.
        live = [each for each in self.connections(node, peer) if each.number == close.connection]
        # If a partition holds back the peer's writes, the peer will time out.
        is_awaited = any(self.is_cut(node, peer) and self.is_unanswered(c.reversed()) for c in live)
        # This moves what is in flight to the "ended" slot. It loses nothing, so it has one branch.
        (after,) = self.leave(node, [(peer, close.connection)], is_graceful=True)
        last = self.in_flight((node, peer), CLOSE, request)

        def variants(ended: Ended) -> list[Ended]:
            """Return what the peer may still read: some of what was in flight, then "close".

            Any connection but the one being closed stays as it is.
            """
            if not live or ended.number != live[0].peer_number:
                return [ended]
            if is_awaited:
                ended = Broken(ended.number, ended.messages, "timeout")
            return [replace(ended, messages=(*kept, last)) for kept in survivors(ended.messages)]

        for ended in product(*map(variants, after.values["ended", node, peer])):
            branch = after.fork()
            branch.values["ended", node, peer] = ended
            branch.drop_closed(node, peer)
            yield branch

    @override
    def crash(self, name: str) -> Iterator[StepExecution]:
        """Yield the outcomes of a crash, which discards the node's pending requests.

        If the crash interrupts a step, a further outcome keeps the datagrams, which may have left
        already. Without it, no datagram sent just before such a crash could ever arrive.
        """
        # "dying" marks a node whose handler this crash has interrupted.
        is_cut_short = ("dying", name, "") in self.values
        datagrams = tuple(filter(is_datagram, self.requests(name))) if is_cut_short else ()
        for branch in super().crash(name):
            yield branch
            if datagrams:
                sent = branch.fork()
                sent.values["wish", name, ""] = datagrams
                yield sent

    def drop_closed(self, a: str, b: str) -> None:
        """Remove the connections between two programs that neither has open any more.

        No program can observe this. Without it, the connections of a client that keeps
        reconnecting could pile up for ever.
        """
        # If both sides have a `Close` queued, discard what is in flight and end the connection. The
        # first three fields of a side are its node, its peer and its number.
        for connection in self.connections(a, b):
            if self.is_closing(*connection[:3]) and self.is_closing(*connection.reversed()[:3]):
                self.vacate_lanes(connection)
        # An ended connection needs no close. Releasing its number also removes that request.
        for node, peer in (a, b), (b, a):
            for end in self.ends(node, peer):
                if end.peer_number is None and self.is_closing(node, peer, end.number):
                    self.release(node, peer, end.number)

    def is_closing(self, node: str, peer: str, number: int) -> bool:
        """Return whether the node has closed this connection, in a request that still waits."""
        return make_request([Close(peer, number)]) in map(payload, self.requests(node))

    @override
    def take_message(self, channel: Channel, connection: Ended) -> None:
        """Consume the next segment of an ended connection. After "close", its number is free.

        A plain node learns of the end in a separate "notice" step. For a program, "close" says it.
        """
        super().take_message(channel, connection)
        sender, receiver = channel
        if receiver in self.layout.diallers and payload(connection.messages[0]) == CLOSE:
            self.release(receiver, sender, connection.number)

    # ---- breaking --------------------------------------------------------------------------------

    def is_unanswered(self, side: Connection) -> bool:
        """Return whether `side.node` has sent something that the other has yet to acknowledge."""
        return any(payload(each).kind not in ACKNOWLEDGEMENTS for each in self.in_lane(side))

    def in_lane(self, side: Connection) -> Sequence[object]:
        """Return the segments in flight from `side.node` on this connection."""
        lane = self.lane(side.node, side.other, side.number)
        return () if lane is None else self.values[lane_slot((side.node, side.other), lane)]

    def sends_probes(self, side: Connection) -> bool:
        """Return whether this side's socket sends even while idle, as with TCP keepalive.

        Only the real program knows its socket options, so it is restored. Garbage collection is
        held back meanwhile, since finalizers could change it.
        """
        with COPIES.uncollected():
            streams = self.values[side.node].node.restore()._loop.kernel.streams
            sock = streams.get((side.other, side.number))
            return sock is not None and sock.sends_probes()

    @override
    def expiring(self, a: str, b: str) -> list[Connection]:
        """Return the connections that a partition can time out. An idle one outlasts it.

        TCP notices a partition only if a side has segments in flight or sends keepalive probes.
        Between plain nodes, any connection may time out.
        """
        connections = super().expiring(a, b)
        if a not in self.layout.diallers:
            return connections
        return [
            each
            for each in connections
            if any(
                self.in_lane(side) or self.sends_probes(side) for side in (each, each.reversed())
            )
        ]

    @override
    def end_connections(
        self, ending: Sequence[Connection], has_left: bool, is_graceful: bool = False
    ) -> Iterator[Self]:
        """End the connections, and yield a branch for each combination of data that still arrives.

        First record in `unanswered` the sides that have unacknowledged data behind a partition.
        `remnants` gives those sides the cause "timeout".
        """
        sides = [side for each in ending for side in (each, each.reversed())]
        self.unanswered = [
            side
            for side in sides
            if side.node in self.layout.diallers and self.is_cut(side.node, side.other)
            if self.is_unanswered(side)
        ]
        return super().end_connections(ending, has_left, is_graceful)

    @override
    def put_on_channel(self, channel: Channel, message: Any, connection: int | None) -> None:
        """Queue a message, or discard it if its `connection` has ended.

        A discarded write is never acknowledged, so the writer will get an error. The cause of that
        error is stored in the "ended" slot.
        """
        super().put_on_channel(channel, message, connection)
        node, peer = channel
        if node not in self.layout.diallers or message.kind in ACKNOWLEDGEMENTS:
            return

        def noticed(ended: Ended) -> Ended:
            """Return `ended` with the cause that the writer will be told after this write.

            During a partition, the write times out. After a partition, it reaches a peer that has
            given the connection up, and so resets it.
            """
            if ended.number == connection and self.is_cut(node, peer):
                return Broken(ended.number, ended.messages, "timeout")
            if ended.number == connection and getattr(ended, "cause", None) == "silence":
                return Broken(ended.number, ended.messages, "disconnect")
            return ended

        if ended := self.values.get(("ended", peer, node)):
            self.values["ended", peer, node] = tuple(map(noticed, ended))

    @override
    def remnants(
        self, side: Connection, messages: tuple[object, ...], has_left: bool, is_graceful: bool
    ) -> list[Ended]:
        """Return each sequence of `messages` that may still arrive from `side.node` as a connection
        ends.

        After a fault, each result also has the cause that the reader will be told, such as "crash"
        if `has_left`. A normal close (`is_graceful`) has no cause.
        """
        # All the messages after a close, and otherwise each prefix of them.
        remnants = super().remnants(side, messages, has_left, is_graceful)
        if is_graceful or side.node not in self.layout.diallers:
            return remnants
        cause: Kind = "crash" if has_left else "disconnect"
        # No news crosses a partition. The reader notices only if its own data goes unanswered.
        if self.is_cut(side.node, side.other):
            cause = "timeout" if side.reversed() in self.unanswered else "silence"
        # Never lose the answer to a dial: until it arrives, the dialler has no connection to break.
        kept = [each for each in remnants if each.messages or not begins_with_answer(messages)]
        return [Broken(each.number, each.messages, cause) for each in kept]

    @override
    def notice(self, node: str, other: str, connection: Ended) -> Iterator[StepExecution]:
        """Tell a program that a connection has ended, and free the connection's number.

        The program gets one last segment with the cause, such as "timeout". The segment is
        "silence" if the program's socket should not show the end yet.
        """
        if node not in self.layout.diallers:
            yield from super().notice(node, other, connection)
            return
        # Messages remain only if a partition holds them back.
        segment = Segment("silence")
        if begins_with_answer(connection.messages):
            segment = Segment("no answer", target=payload(connection.messages[0]).target)
        elif isinstance(connection, Broken) and (
            connection.cause == "timeout" or not connection.messages
        ):
            segment = Segment(connection.cause)
        self.release(node, other, connection.number)
        yield from self.call_branching(
            node, "receive", other, segment, connection=connection.number
        )


def is_datagram(request: Request) -> bool:
    send = sends_of(request)[0]
    return isinstance(send, Post) and send.segment.kind.endswith("datagram")


def survivors(messages: tuple[Any, ...]) -> Iterator[tuple[Any, ...]]:
    """Yield each sequence of segments that may still arrive from a closed socket.

    All of `messages` may arrive. But a socket that sends a reset discards its unsent data. So a
    write longer than one TCP segment may arrive in part or not at all, and all later data is then
    lost.
    """
    yield messages
    segments = [*map(payload, messages)]
    reset = next((each for each in segments if each.kind in ("reset", "unwanted")), None)
    if reset is None:
        return
    # A reset carries the sender's segment size, if that is not the default.
    size = float(reset.data or REAL_SIZES.tcp_segment)
    # `with_payload` replaces a segment, but keeps its remaining delay.
    last = with_payload(messages[segments.index(reset)], Segment("reset"))
    for index, segment in enumerate(segments):
        if segment.kind in DATA and len(segment.data) > size:
            part = with_payload(messages[index], Segment("data", segment.data[: int(size)]))
            yield *messages[:index], part, last
            yield *messages[:index], last


def begins_with_answer(messages: Sequence[object]) -> bool:
    """Return whether the first segment in flight answers a dial, which is thus still waiting."""
    return bool(messages) and payload(messages[0]).kind in ANSWERS
