"""The TCP connections of programs: one for each stream socket. `faults/tcp.py` has the slots.

A kernel performs the handshake itself, in segments. So a connection begins when its first segment
arrives, and no dial races or is dropped. Every event reaches a program through `receive`.

    step           does
    relink         serves a request. A `Post` delivers its segment. A `Close` ends a connection,
                   and puts "close" behind what the closer has sent
    deliver ended  frees the receiver's number when it delivers that "close"
    notice         tells a program how a connection has broken

Unlike other nodes, a program gets the answers to its dials in any order. In a step's events,
"served" has the request.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from roamcheck.model.compiler.channels import End, Ended, Timed, is_overdue, payload
from roamcheck.model.compiler.dialling import Request, make_request, sends_of
from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.faults.connections import Connection
from roamcheck.model.compiler.faults.dials import TcpExecution
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Disabled
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.segments import ANSWERS, Kind, Post, Segment
from roamcheck.nodes.sends import Close, Open

CLOSE = Segment("close")


@dataclass(frozen=True, slots=True)
class Broken(Ended):
    """A program's connection that a fault has ended."""

    cause: Kind


class StreamExecution(TcpExecution):
    """A step over `transport="tcp"`, in a network that has programs."""

    # ---- requests --------------------------------------------------------------------------------

    def request_links(self, node: str, dials: Sequence[Open | Close]) -> None:
        if node in self.layout.programs:
            self.append(("wish", node, ""), *(make_request([dial]) for dial in dials))
            return
        for dial in dials:
            if dial.other in self.layout.programs:
                raise ModelError(
                    f"{node} sends {dial}, but only a Program can connect to a Program"
                )
        super().request_links(node, dials)

    def serve_request(self, node: str) -> Iterator[Outcome | Disabled]:
        """Yield the outcomes of each request up to the first `Close`.

        A `Close` need not be overtaken, since the peer learns of it only in a later step.
        """
        if node not in self.layout.programs:
            yield from super().serve_request(node)
            return
        queue = self.requests(node)
        outcomes: list[Outcome | Disabled] = []
        for index, request in enumerate(queue):
            branch = self.fork()
            branch.values["wish", node, ""] = queue[:index] + queue[index + 1 :]
            (send,) = sends_of(request)
            branch.events.append((node, "served", (send,)))
            is_urgent = is_overdue(request)
            branches: Iterable[StepExecution] = ()
            if isinstance(send, Close):
                branches = branch.hang_up(node, send, request)
            elif self.has_travelled((node, send.other), request):
                assert isinstance(send, Post)
                branches = branch.post(node, send)
                # A dial may wait for a partition to heal.
                is_urgent &= send.segment.kind != "connect" or not self.is_cut(node, send.other)
            outcomes += [after.outcome(send, is_urgent) for after in branches]
            if isinstance(send, Close):
                break
        yield from outcomes or [Disabled(f"the minimum latency of {node}'s segment has passed")]

    def in_flight(self, channel: Channel, segment: Segment, request: Request) -> Any:
        """Return a segment as the channel would hold it, had it been sent instead of `request`."""
        timed: object = request
        if not isinstance(timed, Timed):
            return segment
        layout: Any = self.layout  # only that of a network has time, and `slot_specs`
        (new,) = layout.slot_specs[layout.slot[channel]].append((), (segment,))
        age = new.latest - timed.latest
        return Timed(segment, max(0, new.earliest - age), timed.latest)

    def has_travelled(self, channel: Channel, request: Request) -> bool:
        return not getattr(self.in_flight(channel, CLOSE, request), "earliest", 0)

    def is_cut(self, u: str, v: str) -> bool:
        return bool(self.values.get(("blocked", u, v)) or self.values.get(("blocked", v, u)))

    def has_traffic(self, channel: Channel) -> bool:
        """A program's requests stand for segments in flight."""
        sender, receiver = channel
        requests = self.requests(sender) if sender in self.layout.programs else ()
        is_pending = any(send.other == receiver for each in requests for send in sends_of(each))
        is_blocked = self.values.get(("blocked", *channel))
        return (is_pending and not is_blocked) or super().has_traffic(channel)

    # ---- opening ---------------------------------------------------------------------------------

    def post(self, node: str, post: Post) -> Iterator[StepExecution]:
        peer = post.other
        segment = post.segment
        if segment.kind != "connect":
            if self.values[peer].up and not self.values.get(("blocked", node, peer)):
                yield from self.call_branching(peer, "receive", node, segment)
            else:
                yield self
        elif not self.can_reach(node, peer):
            kind: Kind = "no answer" if self.is_cut(node, peer) else "refuse"
            answer = Segment(kind, target=segment.source)
            yield from self.call_branching(node, "receive", peer, answer)
        else:
            self.drop_closed(node, peer)
            number = self.free_number(node, peer)
            peer_number = self.free_number(peer, node)
            self.set_ends(node, peer, [*self.ends(node, peer), End(number, peer_number)])
            self.set_ends(peer, node, [*self.ends(peer, node), End(peer_number, number)])
            yield from self.call_branching(peer, "receive", node, segment, connection=peer_number)

    # ---- closing ---------------------------------------------------------------------------------

    def hang_up(self, node: str, close: Close, request: Request) -> Iterator[StepExecution]:
        """Serve a `Close`. The closer is not told: its kernel has forgotten the connection."""
        peer = close.other
        assert close.connection is not None
        live = [each for each in self.connections(node, peer) if each.number == close.connection]
        (after,) = self.leave(node, [(peer, close.connection)], is_graceful=True)
        last = self.in_flight((node, peer), CLOSE, request)
        after.values["ended", node, peer] = tuple(
            replace(each, messages=(*each.messages, last))
            if live and each.number == live[0].peer_number
            else each
            for each in after.values["ended", node, peer]
        )
        after.drop_closed(node, peer)
        yield after

    def drop_closed(self, a: str, b: str) -> None:
        """Remove the connections between two programs that neither has open any more.

        No program can observe this. Without it, the connections of a client that keeps
        reconnecting could pile up for ever.
        """
        for connection in self.connections(a, b):
            if self.is_closing(*connection[:3]) and self.is_closing(*connection.reversed()[:3]):
                self.vacate_lanes(connection)
        for node, peer in (a, b), (b, a):
            for end in self.ends(node, peer):
                if end.peer_number is None and self.is_closing(node, peer, end.number):
                    self.release(node, peer, end.number)

    def is_closing(self, node: str, peer: str, number: int) -> bool:
        return make_request([Close(peer, number)]) in map(payload, self.requests(node))

    def take_message(self, channel: Channel, connection: Ended) -> None:
        super().take_message(channel, connection)
        sender, receiver = channel
        if receiver in self.layout.programs and payload(connection.messages[0]) == CLOSE:
            self.release(receiver, sender, connection.number)

    # ---- breaking --------------------------------------------------------------------------------

    def remnants(
        self, side: Connection, messages: tuple[object, ...], has_left: bool, is_graceful: bool
    ) -> list[Ended]:
        remnants = super().remnants(side, messages, has_left, is_graceful)
        if is_graceful or side.node not in self.layout.programs:
            return remnants
        cause: Kind = "crash" if has_left else "disconnect"
        if self.is_cut(side.node, side.other):
            cause = "timeout"
        # A dialler knows its connection only from the answer, so that survives.
        kept = [each for each in remnants if each.messages or not begins_with_answer(messages)]
        return [Broken(each.number, each.messages, cause) for each in kept]

    def notice(self, node: str, other: str, connection: Ended) -> Iterator[StepExecution]:
        if node not in self.layout.programs:
            yield from super().notice(node, other, connection)
            return
        # Messages remain only if a partition holds them back.
        segment = Segment("timeout")
        if begins_with_answer(connection.messages):
            segment = Segment("no answer", target=payload(connection.messages[0]).target)
        elif isinstance(connection, Broken) and not connection.messages:
            segment = Segment(connection.cause)
        self.release(node, other, connection.number)
        yield from self.call_branching(
            node, "receive", other, segment, connection=connection.number
        )


def begins_with_answer(messages: Sequence[object]) -> bool:
    return bool(messages) and payload(messages[0]).kind in ANSWERS
