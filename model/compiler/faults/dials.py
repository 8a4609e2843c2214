"""Open a model's TCP connections, and serve a node's `Open` and `Close` requests.

Normally both nodes learn of the new connection in the same step, which keeps the state space small.

A dial *races* if the two nodes have another connection that is open, opening or requested. Then one
node may also learn of the new connection before the other. So two nodes that dial each other can
see their two connections in opposite orders. With `late_accepts`, every dial races.

A node's next request waits until its dial is answered. `tcp.py` lists the slots.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import chain, count
from typing import Any, Self

from roamcheck.model.compiler.channels import End, Opening, is_overdue, payload, with_payload
from roamcheck.model.compiler.dialling import (
    Crossing,
    Dial,
    Queue,
    parts_of,
    sends_of,
    with_answered_dial,
    with_crossings,
    with_head,
    with_numbered_close,
    without_close,
)
from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Disabled
from roamcheck.model.network import ALL, Change
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.sends import Close, Open, Send

from .connections import ConnectionExecution


class TcpExecution(ConnectionExecution):
    """A step in progress over `transport="tcp"`, which can also open connections."""

    # ---- requests --------------------------------------------------------------------------------

    def require_numbered_connections(self, node: str, send: Send | Close) -> None:
        return

    def requests(self, node: str) -> Queue:
        return self.values.get(("wish", node, ""), ())  # type: ignore[no-any-return]

    def request_links(self, node: str, dials: Sequence[Open | Close]) -> None:
        """Queue a handler's requests. `Close(peer)` means the connection that is newest now."""
        numbered: list[Open | Close] = []
        for dial in dials:
            if dial == Open(node) and self.layout.connections > 1:  # it would get no answer
                raise ModelError(f"{node} dials itself; it can send to itself without a connection")
            ends = self.values.get(("ends", node, dial.other), ())
            is_open_ended = dial == Close(dial.other) and Open(dial.other) not in numbered
            numbered.append(
                Close(dial.other, ends[-1].number) if is_open_ended and len(ends) > 1 else dial
            )
        super().request_links(node, numbered)

    def serve_request(self, node: str) -> Iterator[Outcome | Disabled]:
        """Yield the outcomes of serving the node's first request."""
        if waiting := self.unanswered_dial(node):
            yield waiting
        elif self.is_simple(node):
            closes, opens, _ = parts_of(self.requests(node)[0])
            for index, peer in enumerate(opens):
                is_no_op = self.values[node].linked(peer) and peer not in closes
                if peer != node and (is_no_op or peer in opens[:index]):
                    self.layout.on_dropped_dial(node, peer)
            yield from super().serve_request(node)
        else:
            self.require_lanes()
            yield from self.serve_first_dial(node)

    def unanswered_dial(self, node: str) -> Disabled | None:
        """Return Disabled if the node has yet to learn that a peer has accepted its dial."""
        for peer in self.layout.nodes if self.layout.lanes > 1 else ():
            if any(payload(each).is_dialler for each in self.openings(peer, node)):
                return Disabled(f"{node} has learned of the connection that it dialled to {peer}")
        return None

    def openings(self, other: str, node: str) -> tuple[Any, ...]:
        """Return the connections to `other` of which the node has yet to learn."""
        return self.values.get(("opening", other, node), ())  # type: ignore[no-any-return]

    def is_simple(self, node: str) -> bool:
        """Return whether the node's first request can be served as if each peer had just one link.

        It cannot if it names a particular connection, races, or opens a parallel connection.
        """
        request = self.requests(node)[0]
        if not all(isinstance(entry, str) for entry in chain(*parts_of(request))):
            return False
        closes, opens, _ = parts_of(request)
        for peer in {*opens} - {node}:
            if not self.values[node].linked(peer):
                if self.races(node, peer):
                    return False
            elif self.layout.connections > 1 and peer not in closes:
                return False
        return True

    def serve_first_dial(self, node: str) -> Iterator[Outcome]:
        """Serve the node's first request up to its first dial, and leave the rest queued."""
        request = self.requests(node)[0]
        sends = sends_of(request)
        closes = sends[: len(parts_of(request)[0])]
        closing = self.named_connections(node, closes)
        dial = sends[len(closes)] if len(closes) < len(sends) else None
        # A redial closes now, and opens in a later step.
        if dial is not None and dial.other in dict(closing):
            dial = None
        self.values["wish", node, ""] = with_head(self.requests(node), sends[len(closes) :])
        is_urgent = is_overdue(request)
        for branch in self.close(node, closing, is_graceful=True):
            if dial is None:
                yield branch.outcome(is_urgent=is_urgent)
            else:
                yield from branch.serve_dial(node, dial, closing[0][0] if closing else None)

    def serve_dial(self, node: str, dial: Dial, instead_of: str | None) -> Iterator[Outcome]:
        """Serve the dial with which the node's first request now begins."""
        peer = dial.other
        is_dropped = self.is_dropped(node, dial)
        queue = self.requests(node)
        if not is_dropped:  # the node may learn of other connections before this one
            queue = with_crossings(queue, peer, is_linked=False)
        request = queue[0]
        self.values["wish", node, ""] = with_head(queue, sends_of(request)[1:])
        is_urgent = is_overdue(request)
        if is_dropped:
            if peer != node:
                self.layout.on_dropped_dial(node, peer)
            yield self.outcome(is_urgent=is_urgent)
        elif self.can_reach(node, peer):
            for branch in self.connect(node, peer, instead_of, request):
                yield branch.outcome(is_urgent=is_urgent)
        else:  # not urgent, since a dial may take any time to fail
            self.call(node, "open_failed", peer)
            yield self.outcome()

    def is_dropped(self, node: str, dial: Dial) -> bool:
        """Return whether to ignore a dial: the node dials itself, or is connected enough times."""
        limit = self.layout.connections
        if dial.other == node:
            return True
        if limit == 1 and isinstance(dial, Open) and self.values[node].linked(dial.other):
            return True
        return sum(end.is_counted for end in self.ends(node, dial.other)) >= limit

    def named_connections(self, node: str, closes: Sequence[Any]) -> list[tuple[str, int]]:
        """Return (peer, number) for each of the node's known connections that `closes` names."""
        named = []
        for close in closes:
            if close.connection is None:
                named += [(close.other, end.number) for end in self.ends(node, close.other)[-1:]]
            elif close.connection >= 0 and close.connection in self.numbers(node, close.other):
                named.append((close.other, close.connection))
        return [*dict.fromkeys(named)]

    # ---- opening ---------------------------------------------------------------------------------

    def races(self, node: str, peer: str) -> bool:
        """Return whether a dial made now would race with another connection to `peer`."""
        if self.layout.late_accepts:
            return True
        if self.connections(node, peer) or self.openings(node, peer) or self.openings(peer, node):
            return True
        limit = self.layout.connections
        if queue := self.requests(peer):
            is_linked = limit == 1 and self.values[peer].linked(node)
            if Crossing(node) in pending_sends(with_crossings(queue, node, is_linked)):
                return True
        own = pending_sends(self.requests(node)) if limit > 1 else ()
        return sum(send in (Open(peer), Crossing(peer)) for send in own) > 1

    def connect(
        self, node: str, peer: str, instead_of: str | None, request: Any = None
    ) -> Iterator[Self]:
        """Open a connection that `node` has dialled, and yield the resulting branches.

        In the first, both nodes learn of the connection. If the dial races, there is also a branch
        for each node in which only that node learns of it. `request` is the request that
        `serve_dial` is serving, if any. Its deadline also applies to the node that learns later.
        """
        is_racing = request is not None or self.races(node, peer)
        if is_racing:
            self.require_lanes()
        dialler = Opening(self.provisional_number(node, peer), True, instead_of)
        acceptor = Opening(self.provisional_number(peer, node), False)
        sides = [(peer, node, acceptor), (node, peer, dialler)]
        both = self.fork() if is_racing else self
        numbers = [both.free_number(u, v) for u, v, _ in sides]
        for (u, v, opening), number, peer_number in zip(sides, numbers, numbers[::-1], strict=True):
            both.add_end(u, v, End(number, peer_number), opening, is_racing)
        for (u, v, opening), number in zip(sides, numbers, strict=True):
            both.announce(u, v, number, opening)
        yield both
        for (u, v, first), (_, _, later) in (sides[::-1], sides) if is_racing else ():
            branch = self.fork()
            number = branch.free_number(u, v)
            branch.add_end(u, v, End(number, later.number), first, is_racing)
            if request is None:
                branch.append(("opening", u, v), later)
            else:
                branch.values["opening", u, v] += (with_payload(request, later),)
            branch.announce(u, v, number, first)
            yield branch

    def learn(self, node: str, other: str, opening: Opening) -> None:
        """Tell a node of a connection that its peer already knows, or has even ended."""
        number = self.free_number(node, other)
        peer_number = None
        peer_ends = [*self.ends(other, node)]
        for index, end in enumerate(peer_ends):
            if end.peer_number == opening.number:
                peer_number = end.number
                peer_ends[index] = replace(end, peer_number=number)
        self.set_ends(other, node, peer_ends)
        ended = [
            replace(each, number=number) if each.number == opening.number else each
            for each in self.values["ended", other, node]
        ]
        self.set_ended(other, node, ended)
        self.add_end(node, other, End(number, peer_number), opening, is_racing=True)
        self.announce(node, other, number, opening)

    def free_number(self, node: str, other: str) -> int:
        """Return the lowest number that the node is not using for a connection to `other`."""
        used = self.numbers(node, other)
        return next(number for number in count() if number not in used)

    def provisional_number(self, node: str, other: str) -> int:
        """Return a negative number for a connection of which the node will learn later."""
        used = [payload(each).number for each in self.openings(other, node)]
        return next(number for number in count(-1, -1) if number not in used)

    def add_end(self, node: str, other: str, end: End, opening: Opening, is_racing: bool) -> None:
        """Give the node a new connection. Rewrite its pending requests to keep their meaning."""
        ends = self.ends(node, other)
        if queue := self.requests(node):
            if is_racing:
                queue = with_crossings(queue, other, is_linked=bool(ends))
            if opening.is_dialler:
                queue = with_answered_dial(queue, other, end.number)
            if ends and ends[-1].peer_number is not None:
                queue = with_numbered_close(queue, other, ends[-1].number)
            elif ends or not opening.is_dialler:  # a pending `Close` meant an ended connection
                queue = without_close(queue, other)
            self.values["wish", node, ""] = queue
        # Set `is_counted` only where the limit on connections can matter. Elsewhere it would
        # needlessly tell states apart.
        is_counted = is_racing if self.layout.connections == 1 else self.layout.connections < ALL
        if opening.is_dialler and end.peer_number is not None and is_counted:
            end = replace(end, is_counted=True)
        # A reconnect without a race replaces the node's ended connections. Sort those, so that
        # their age does not tell states apart.
        ended = sorted(self.values["ended", other, node], key=lambda each: each.number)
        self.values["ended", other, node] = tuple(ended)
        self.set_ends(node, other, [*ends, end] if is_racing else [end])

    def announce(self, node: str, other: str, number: int, opening: Opening) -> None:
        if opening.is_dialler:
            self.call(node, "opened", other, opening.instead_of, connection=number)
        else:
            self.call(node, "link_up", other, connection=number)

    # ---- changes ---------------------------------------------------------------------------------

    def close(
        self, node: str, closing: Sequence[tuple[str, int]], is_graceful: bool
    ) -> Iterator[Self]:
        """Make a node drop these (peer, number) connections, call `link_down`, and yield branches.

        The peers notice later.
        """
        for branch in self.leave(node, closing, is_graceful):
            for other, number in closing:
                branch.call(node, "link_down", other, connection=number)
            yield branch

    def failures(self, a: str, b: str) -> Iterator[StepExecution]:
        for connection in self.connections(a, b):
            yield from self.fork().end_connections([connection], has_left=False)

    def pending_detection(
        self, change: Change, ends: Sequence[Channel] | None = None
    ) -> Disabled | None:
        """Return Disabled if a dial's peer is unreachable, or an earlier dial is unanswered.

        Over TCP, a dial need not wait for the peer to notice that old connections have ended.
        """
        for node, other, *_ in change.opens:  # `opens` has (dialler, peer, ...)
            if not self.can_reach(node, other):
                return Disabled(f"{other} is running, and no partition separates it from {node}")
            if waiting := self.unanswered_dial(node):
                return waiting
        return None

    def apply_request(self, change: Change) -> Iterator[StepExecution]:
        """Apply a node's own `Close` and `Open`. What it sent before closing still arrives."""
        return self.apply_change(change, is_requested=True)

    def apply_change(self, change: Change, is_requested: bool = False) -> Iterator[StepExecution]:
        """End the change's connections, then open its new ones. Yield each resulting branch.

        A node's own request closes its newest connection to a peer. A move of the environment
        closes all the node's connections to that peer.
        """
        # All `falls` have the same first node.
        node = change.falls[0][0] if change.falls else ""
        closing = [
            (other, end.number)
            for _, other in change.falls
            for end in self.ends(node, other)[-1 if is_requested else 0 :]
        ]
        cut = [connection for a, b in change.cuts for connection in self.connections(a, b)]
        branches = [*self.end_connections(cut, has_left=False)] if cut else [self]
        if closing:
            branches = [b for each in branches for b in each.close(node, closing, is_requested)]
        instead_of = closing[0][0] if closing else None
        for dialler, peer in change.opens:
            branches = [b for each in branches for b in each.connect(dialler, peer, instead_of)]
        for branch in branches:
            for dialler, peer in change.failed_opens:
                branch.call(dialler, "open_failed", peer)
            yield from branch.inject(change.tells)


def pending_sends(queue: Queue) -> list[Dial]:
    return [send for request in queue for send in sends_of(request)]
