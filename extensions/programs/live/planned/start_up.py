"""Let servers finish starting before their clients connect, in a run where nothing should go wrong.

All programs start at once, but a server may sleep, or connect to its database, before it listens.
So an attempt to connect, or a datagram, waits while its port is not open yet. Whether the port will
ever open shows only later. So the first run waits for every port, and is repeated if a port stays
closed.
"""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.programs.live.events import Event, EventKey, Rank
from roamcheck.programs.live.network import is_program
from roamcheck.programs.live.replays import LiveRun
from roamcheck.programs.runtime.overlaps import finds_port_closed
from roamcheck.programs.segments import Segment

from .plans import Port

ADDRESSED_TO_PORTS = ("connect", "datagram", "connected datagram")


class StartUp:
    def __init__(self, run: LiveRun, late_ports: frozenset[Port] | None) -> None:
        self.run = run
        self.late_ports = late_ports  # the ports worth waiting for; None means all ports
        self.awaited: set[Port] = set()
        self.opened: set[Port] = set()
        self.early: set[EventKey] = set()  # the events that must wait for a port now

    def update(self, events: Sequence[Event]) -> None:
        early = [event for event in events if self.is_early(event)]
        # Hold back a waiting client's timers too, unless others wait for that client to listen.
        clients = {event.source[0] for event in early} - {event.node for event in early}
        timers = [event for event in events if event.rank is Rank.TIMER and event.node in clients]
        self.early = {event.key for event in (*early, *timers)}

    @property
    def opened_late(self) -> frozenset[Port]:
        return frozenset(self.awaited & self.opened)

    @property
    def has_waited_in_vain(self) -> bool:
        return self.late_ports is None and not self.awaited <= self.opened

    def is_early(self, event: Event) -> bool:
        """Return whether an event would reach a port before it opens for the first time."""
        segment = event.message
        if not isinstance(segment, Segment) or segment.kind not in ADDRESSED_TO_PORTS:
            return False
        assert event.node is not None
        port = event.node, segment.target
        if port in self.opened or (self.late_ports is not None and port not in self.late_ports):
            return False
        server = self.run.node(event.node)
        if not server.up or not is_program(server.node):
            return False
        is_closed = finds_port_closed(server.node.restore()._loop.kernel, segment)
        (self.awaited if is_closed else self.opened).add(port)
        return is_closed
