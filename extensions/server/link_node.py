"""Run a model's node as a real process, with one link to each peer (the default transport).

Messages on a link are acknowledged, and the link outlasts a node's crash. In a test run, the driver
breaks links by sending commands, which the `on_*` methods handle.
"""

from __future__ import annotations

from typing import Any

from .node import SocketNode
from .wire import Connection, Link


class LinkNode(SocketNode):
    """A node with one acknowledged link per peer."""

    def poll_links(self) -> bool:
        # Try every link, even after a delivery. Iterate over a copy, since a handler may add links.
        delivered = [self.deliver_next(link) for link in [*self.links.values()]]
        return any(delivered)

    def attach(self, wire: Connection) -> bool:
        """Use `wire` for the link to its peer. Return True if the link is new to the node's
        handlers.
        """
        if (old := self.link(wire.peer).wire) is not None:
            self.connection_lost(old)  # the peer reconnected before we saw it leave
        wire.delay = self.draw_delay(wire.peer)
        self.link(wire.peer).connect(wire, self.codec)
        return not self.node.state.linked(wire.peer)

    def connection_lost(self, wire: Connection) -> None:
        """Take the link down if its connection closed without a command from the driver."""
        link = self.links.get(wire.peer)
        if link is not None and link.wire is wire and link.up:
            link.up = False
            self.catching(self.detect_disconnect, wire.peer, link)

    def detect_disconnect(self, other: str, link: Link) -> None:
        """Tell the node that the link to `other` is down, once it is not paused."""
        if self.links.get(other) is not link:  # the link belongs to an earlier run
            return
        # The driver is applying a move, so try again in a millisecond.
        if self.is_paused:
            self.schedule(0.001, self.detect_disconnect, other, link)
            return
        self.unlink(other)
        self.apply(self.node.detect_disconnect(other, link.unacknowledged))
        self.notify_driver(noticed=other)
        self.process_inboxes()

    def on_unplug(self, of: str) -> int:
        """Stop delivering messages from the peer `of`, and return how many were delivered."""
        self.link(of).up = False
        return self.link(of).delivered

    def on_falls(self, of: str, taken: int, after: float | None) -> None:
        """Handle the driver's notice that the link to the peer `of` has gone down.

        The peer has consumed the first `taken` messages. The node's handlers learn of the
        disconnect in `after` seconds or, if `after` is None, from the driver's next `part` command.
        """
        self.link(of).on_ack(taken)
        if after is not None:
            self.schedule(after, self.detect_disconnect, of, self.link(of))

    def on_parts(self, of: str, sent: int) -> None:
        """Mark the first `sent` messages from the peer `of` as sent before a graceful close."""
        self.link(of).stale_count = sent

    def on_report(self) -> dict[str, Any]:
        """Return the node's status for the driver. An undetected disconnect counts as pending
        work.
        """
        report = super().on_report()
        has_undetected_disconnect = not all(link.up for link in self.links.values())
        report["busy"] |= has_undetected_disconnect
        return report
