"""Run a router of the ad hoc routing protocol AODV in the radio simulation.

This module supplies the router's timers and broadcasts.

The router, `RfcRouter`, deviates from RFC 3561 as follows:

* Sequence numbers do not roll over, and survive a crash. The number 0 stands for "unknown".
* A route expires 3 to 6 s after its last use or update. A packet renews only the route to its
  destination. Invalid routes and request IDs are never deleted.
* There is no TTL or expanding ring search, so every request floods the network.
* The rate limit of requests uses fixed one-second windows. The application is not notified when
  discovery fails.
* The route to the previous hop is set after a message is handled, not before. It keeps any known
  sequence number.
* A reply goes to the neighbour that sent the request. There are no gratuitous replies and no
  "destination only" flag.
* There are no precursor lists, so route errors are broadcast, without a rate limit.
* A route error never lowers a sequence number, and a packet without a route does not raise it
  again.
"""

from __future__ import annotations

from typing import Any

from roamcheck.spec.aodv import Careful, Packet, Rerr, Rreq
from roamcheck.spec.aodv_rfc import RfcRouter

from .motes import BROADCAST, Mote, MoteEnvironment


class RouterMote(Mote):
    """An AODV router with its link layer. A publishing router knows its recipients in advance."""

    node: RfcRouter  # type: ignore[assignment]

    def __init__(
        self, name: str, env: MoteEnvironment, careful: Careful, recipients: tuple[str, ...]
    ) -> None:
        """`careful` holds the AODV options; `recipients` are where published events go."""
        super().__init__(name, RfcRouter(name, (BROADCAST,), careful), env)  # type: ignore[arg-type]
        self.recipients = recipients
        self.timers = dict[str, int]()  # a unique number for each running timer, by name

    def handle(self, event: str, *arguments: Any) -> None:
        before = self.node
        super().handle(event, *arguments)
        if self.node is not before or event == "timeout":
            self.update_timers()

    def update_timers(self) -> None:
        """Cancel the timers that the router no longer lists, and start its new ones."""
        wanted = self.node.timers()
        if wanted.keys() == self.timers.keys():
            return
        for name in self.timers.keys() - wanted.keys():
            del self.timers[name]
        for name, seconds in wanted.items():  # in order, so that the same seed gives the same run
            if name not in self.timers:
                self.timers[name] = generation = next(self.sequence)
                self.env.schedule(seconds, self.on_timer, name, generation)

    def on_timer(self, name: str, generation: int) -> None:
        """Fire a timer, unless it has been cancelled or restarted."""
        if self.timers.get(name) == generation:
            del self.timers[name]
            self.handle("timeout", name)

    def dispatch(self, send: Any) -> None:
        """Transmit a (receiver, message) pair. Only a unicast is acknowledged."""
        if send[0] == BROADCAST:
            self.env.send(self.name, None, send[1])
        else:
            self.enqueue(*send)

    def on_frame(self, sender: str, payload: Any) -> None:
        if isinstance(payload, Rreq | Rerr):
            self.handle("receive", sender, payload)
        else:
            super().on_frame(sender, payload)

    def accept_link(self, sender: str, epoch: float) -> bool:
        return True  # there are no links

    def publish(self, event: str) -> None:
        """Unicast an event to every recipient."""
        for subscriber in self.recipients:
            self.env.expect_delivery(subscriber, event)
            self.handle("receive", None, Packet(subscriber, event))
