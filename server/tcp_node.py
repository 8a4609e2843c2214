"""A node over `transport="tcp"`: one socket per connection, and old ones may overlap the newest.

A connection ends with a half-close. The other end reads up to the end of file and then gets
`link_down`. After a fault, it first drops a random suffix of what it has not handled yet.
"""

from __future__ import annotations

from itertools import count
from typing import Any

from roamcheck.model.compiler.dialling import without_close
from roamcheck.model.network import Change, Crash

from .node import SocketNode
from .wire import Connection, LineCodec, Link


class TcpLink(Link):
    """A node's end of one connection. It has no acknowledgements, since nothing is returned."""

    has_ended = False  # sends vanish
    is_drained = False  # the end of file has arrived
    is_broken = False  # a suffix of the inbox is yet to be dropped
    is_withheld = False  # the node may not notice the end yet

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
    """A node whose links are TCP connections. Ended ones may overlap the newest to a peer."""

    def reset(self, initial: int, seed: str = "", loses: float = 0.0, delay: float = 0.0) -> None:
        super().reset(initial, seed, loses, delay)
        self.connections: list[TcpLink] = []  # until `link_down`
        for peer in sorted(self.node.state.links - {self.name}):
            self.add_connection(peer)

    def add_connection(self, peer: str) -> None:
        """Make a new connection the newest, under the lowest free number."""
        used = {link.number for link in self.connections if link.peer == peer}
        number = self.node.connections[peer] = next(n for n in count() if n not in used)
        self.links[peer] = link = TcpLink(peer, number)
        self.connections.append(link)

    def newest(self, peer: str) -> TcpLink:
        link = self.links[peer]
        assert isinstance(link, TcpLink)
        return link

    def all_links(self) -> list[Link]:
        return [self.link(self.name), *self.connections]

    def link_of(self, wire: Connection) -> Link:
        return next(link for link in self.connections if link.wire is wire)

    def attach(self, wire: Connection) -> bool:
        """Adopt a socket, and return whether it is a new connection, which ends the previous one.

        Otherwise it is the first socket of a link that was up in the initial state.
        """
        peer = wire.peer
        is_new = peer not in self.links or self.links[peer].wire is not None
        if is_new:
            if peer in self.links:
                self.newest(peer).end()
            self.add_connection(peer)
        wire.delay = self.draw_delay(peer)
        self.links[peer].connect(wire, self.codec)
        return is_new

    def connection_lost(self, wire: Connection) -> None:
        """Record that a socket's input has ended. `poll` later tells the node."""
        for link in self.connections:
            if link.wire is wire:
                link.has_ended = link.is_drained = True
        self.wake()

    def unlink(self, other: str) -> None:
        self.abandon(self.newest(other))

    def abandon(self, link: TcpLink) -> None:
        """Free a connection's number, and discard whatever still arrives on it."""
        self.connections.remove(link)
        if self.links.get(link.peer) is link:
            del self.links[link.peer]
        link.end()
        if link.wire is not None:
            link.wire.ignore_input()

    def apply_move(self, change: Any, moves: str = "") -> bool:
        """Also drop all connections in a crash, and cancel any `Close` of a peer that dials in."""
        if isinstance(change, Crash):
            for link in [*self.connections]:
                self.abandon(link)
        elif isinstance(change, Change):
            for dialler, acceptor, *_ in change.opens:
                if acceptor == self.name:
                    self.requests = without_close(self.requests, dialler)
        return super().apply_move(change, moves)

    def poll_links(self) -> bool:
        """Give each connection and the node's own inbox a turn; return whether any was used."""
        handled = sum(map(self.poll, [*self.connections]))
        return self.deliver_next(self.link(self.name)) or handled > 0

    def poll(self, link: TcpLink) -> bool:
        """Deliver a connection's next message or notice its end; return whether either happened.

        After a fault (`is_broken`), a random suffix of the inbox is lost once all input has arrived
        (`is_drained`). The end is noticed when nothing more can be delivered, unless the driver
        delays that (`is_withheld`). A partition (`blocked`) stops all deliveries.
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
        """Tell the node that a connection has ended. The driver tracks only the newest one."""
        is_newest = self.links.get(link.peer) is link
        self.abandon(link)
        if is_newest:
            self.notify_driver(noticed=link.peer)
        self.apply(self.node.notice(link.peer, link.number, is_newest))

    def release(self, link: TcpLink) -> None:
        """Let the node notice that a connection has ended."""
        link.is_withheld = False
        self.process_inboxes()

    def on_sever(self, of: str, is_graceful: bool, after: float) -> None:
        """End the live connection to the peer `of`; the node may notice in `after` seconds."""
        link = self.newest(of)
        link.is_broken = not is_graceful
        link.is_withheld = True
        link.end()
        self.schedule(after, self.release, link)

    def on_release(self) -> None:
        """Let the node notice one ended connection without further delay."""
        if withheld := [link for link in self.connections if link.is_withheld]:
            self.guarded(self.release, self.rng.choice(withheld))

    def on_report(self) -> dict[str, Any]:
        """Extend the report: an ended connection counts as work until its end of file arrives."""
        report = super().on_report()
        ended = [link for link in self.connections if link.has_ended]
        # What was sent on an ended connection may never arrive, so the driver must not wait for it.
        for link in ended:
            if self.links.get(link.peer) is link:
                del report["sent"][link.peer]
        report["busy"] |= not all(link.is_drained for link in ended)
        return report | {"withheld": any(link.is_withheld for link in ended)}
