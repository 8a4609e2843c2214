"""Run a node with `transport="tcp"`, which may have several connections to the same peer.

Each connection is one socket. To end it, a node closes its sending side. The peer reads up to the
end of file, and then its `link_down` handler runs. If a fault ended the connection, the peer first
drops a random number of its last unhandled messages.

A `ConnectionTable` numbers the connections, and plans which of them open and close. In a test run,
the driver keeps that table; otherwise each node keeps its own. A new socket has a temporary
negative number, and delivers nothing until a handler such as `link_up` has been told of it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import count
from typing import Any

from roamcheck.model.compiler.dialling import Request
from roamcheck.model.network import Change, Crash
from roamcheck.model.runtime.connections import ConnectionPlan, ConnectionTable, LinkCall

from .node import SocketNode
from .wire import Connection, LineCodec, Link


class TcpLink(Link):
    """A node's end of one TCP connection.

    It needs no acknowledgements, since a sender never gets its lost messages back.
    """

    number: int
    is_dialled = False  # this node opened the connection, without a driver
    has_ended = False  # further sends are discarded
    is_drained = False  # the end of file has arrived
    is_broken = False  # a fault may still drop the last messages in the inbox
    is_withheld = False  # `link_down` is held back for now

    def send(self, message: Any, codec: LineCodec) -> None:
        if self.wire is None:  # an initial link that has not been dialled yet
            super().send(message, codec)
        elif not self.has_ended:
            self.sent += 1
            self.wire.send_line(codec.to_line(message))

    def send_ack(self) -> None:
        return

    def end(self) -> None:
        self.has_ended = True
        if self.wire is not None:
            self.wire.half_close()


class TcpNode(SocketNode):
    """A node whose links are TCP connections."""

    def reset(self, initial: int, seed: str = "", loses: float = 0.0, delay: float = 0.0) -> None:
        super().reset(initial, seed, loses, delay)
        self.table = ConnectionTable(self.layout, self.config.initial[initial])  # unless driven
        # The connections, oldest first. Each stays until the node gets its `link_down`.
        self.connections = [TcpLink(peer, 0) for peer in sorted(self.node.ends)]
        self.links.update((link.peer, link) for link in self.connections)

    def connection(self, peer: str, number: int) -> TcpLink:
        return next(each for each in self.connections if (each.peer, each.number) == (peer, number))

    def link(self, other: str, connection: int | None = None) -> Link:
        return super().link(other) if connection is None else self.connection(other, connection)

    def all_links(self) -> list[Link]:
        return [self.link(self.name), *self.connections]

    def link_of(self, wire: Connection) -> Link:
        return next(link for link in self.connections if link.wire is wire)

    def attach(self, wire: Connection) -> bool:
        """Adopt a socket, and return whether it is a new connection.

        Otherwise it is the first socket of a link that was up in the initial state.
        """
        others = [link for link in self.connections if link.peer == wire.peer]
        link = next((each for each in others if each.wire is None), None)
        is_new = link is None
        if link is None:
            used = {each.number for each in others}
            link = TcpLink(wire.peer, next(n for n in count(-1, -1) if n not in used))
            self.connections.append(link)
        wire.delay = self.draw_delay(wire.peer)
        link.connect(wire, self.codec)
        return is_new

    def connection_lost(self, wire: Connection) -> None:
        """Record that a socket's input has ended. `poll` later tells the node."""
        for link in self.connections:
            if link.wire is wire:
                link.has_ended = link.is_drained = True
                if self.driver is None:
                    self.table.hang_up(self.name, link.peer, link.number)
        self.wake()

    def abandon(self, link: TcpLink) -> None:
        """Free a connection's number, and discard whatever still arrives on it."""
        self.connections.remove(link)
        self.links.pop(link.peer, None)
        link.end()
        if link.wire is not None:
            link.wire.ignore_input()

    def relink(self, calls: Sequence[LinkCall], moves: str = "") -> None:
        """Call the link handlers in `calls`, such as `link_up` and `link_down`, as one step.

        First give new sockets their final numbers, and drop the ended sockets. `moves` names the
        node's own move or request, if that caused the calls.
        """
        for call in calls:
            peer = call.arguments[0]
            if call.connection is None:  # a dial has failed
                continue
            if call.provisional is None:
                self.abandon(self.connection(peer, call.connection))
            else:
                self.connection(peer, call.provisional).number = call.connection
        for peer, numbers in calls[-1].ends.items():
            self.links[peer] = self.connection(peer, numbers[-1])
        self.apply(self.node.relink(calls, moves))

    def apply_move(self, change: Any, moves: str = "") -> bool:
        """Apply this node's part in a move. Return False if it defers an injected message.

        A crash drops all connections. Without a driver, `change.opens` announces a new socket.
        """
        if isinstance(change, Crash):
            for link in [*self.connections]:
                self.abandon(link)
        elif isinstance(change, Change) and change.opens:
            ((dialler, acceptor, _),) = change.opens
            if acceptor == self.name:
                self.end_surplus(dialler)
            self.follow(self.table.apply(Change(opens=[(dialler, acceptor)]))[0], moves)
            return True
        return super().apply_move(change, moves)

    # ---- Without a driver ------------------------------------------------------------------------

    def enqueue(self, requests: Sequence[Request]) -> None:
        self.table.enqueue(self.name, requests)

    def has_requests(self) -> bool:
        return bool(self.table.requests(self.name))

    def end_surplus(self, peer: str) -> None:
        """If `peer` has opened more connections than the model allows, end the oldest.

        The peer obeys that limit, so it must already have abandoned that connection.
        """
        live = [link for link in self.connections if link.peer == peer and not link.has_ended]
        accepted = [link for link in live if not link.is_dialled]
        if len(accepted) > self.layout.connections:
            accepted[0].end()
            self.table.hang_up(self.name, peer, accepted[0].number)

    def follow(self, plan: ConnectionPlan, moves: str) -> None:
        """Apply link changes planned by the node's own `ConnectionTable`, and call their handlers.

        The plan's new sockets must already be attached.
        """
        self.table.commit(plan)
        for peer, other, number, _ in plan.severed:  # nothing else would free the peer's number
            self.table.release(peer, other, number)
        calls = plan.calls.get(self.name, [])
        for call in calls:
            peer = call.arguments[0]
            if call.handler == "opened" and call.provisional is not None:
                self.connection(peer, call.provisional).is_dialled = True
            elif call.handler == "link_down" and peer not in calls[-1].ends:
                self.closed_peers.add(peer)
        if calls:
            self.relink(calls, moves)
        self.process_inboxes()

    # ---- Reading ---------------------------------------------------------------------------------

    def poll_links(self) -> bool:
        """Poll each connection and the messages to self once. Return whether anything happened."""
        handled = sum(self.poll(link) for link in [*self.connections] if link.number >= 0)
        return self.deliver_next(self.link(self.name)) or handled > 0

    def poll(self, link: TcpLink) -> bool:
        """Deliver a connection's next message or report its end; return whether either happened.

        After a fault, a random number of the last messages are dropped once all input has arrived.
        The end is reported when nothing more can be delivered, unless the driver delays that. A
        partition stops all deliveries.
        """
        if link.is_broken and link.is_drained:
            link.is_broken = False
            for _ in range(self.rng.randint(0, len(link.inbox))):
                link.inbox.pop()
        is_blocked = link.peer in self.blocked
        is_exhausted = is_blocked or (link.is_drained and not link.inbox)
        if link.has_ended and is_exhausted and not link.is_withheld:
            self.notice(link)
            return True
        is_held = is_blocked or (link.is_withheld and self.may_delay_input(link.peer))
        return not is_held and self.deliver_next(link)

    def notice(self, link: TcpLink) -> None:
        """Tell the node that a connection has ended."""
        peer = link.peer
        if self.driver is None:
            self.table.release(self.name, peer, link.number)
        self.notify_driver(noticed=[peer, link.number])
        ends = {**self.node.ends}
        if remaining := [number for number in ends.pop(peer, ()) if number != link.number]:
            ends[peer] = remaining
        self.relink([LinkCall("link_down", [peer], link.number, ends)])

    def release(self, link: TcpLink) -> None:
        """Stop holding back `link_down` for this ended connection, and handle the pending input."""
        link.is_withheld = False
        self.process_inboxes()

    # ---- Commands of the driver ------------------------------------------------------------------

    def on_relink(self, calls: Sequence[Any], moves: str) -> None:
        """Resume the node, and call the link handlers in `calls`, such as `link_up`.

        `moves` names the node's own move, if that caused the calls.
        """
        self.is_paused = False
        self.catching(self.relink, [LinkCall(*call) for call in calls], moves)
        self.wake()

    def on_sever(self, of: str, number: int, is_graceful: bool, after: float) -> None:
        """End a live connection to the peer `of`; the node may notice in `after` seconds."""
        link = self.connection(of, number)
        link.is_broken = not is_graceful
        link.is_withheld = True
        link.end()
        self.schedule(after, self.release, link)

    def on_release(self) -> None:
        """Let the node notice one ended connection without further delay."""
        if withheld := [link for link in self.connections if link.is_withheld]:
            self.catching(self.release, self.rng.choice(withheld))

    def on_report(self) -> dict[str, Any]:
        """Return the node's status for the driver.

        An ended connection counts as pending work until its end of file arrives.
        """
        report = super().on_report()
        ended = [link for link in self.connections if link.has_ended]
        # What was sent on an ended connection may never arrive, so the driver must not wait for it.
        report["sent"] = sent = Counter[str]()
        report["came"] = came = Counter[str]()
        for link in self.connections:
            if link.wire is not None and not link.has_ended:
                sent[link.peer] += link.sent
                came[link.peer] += link.delivered + len(link.inbox)
        report["busy"] |= not all(link.is_drained for link in ended)
        return report | {"withheld": any(link.is_withheld for link in ended)}
