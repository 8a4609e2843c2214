"""An AODV router that follows RFC 3561 more closely, for comparison in the radio simulation.

It adds two rules to `aodv.Router`: a node learns a route to each neighbour that sends it a request
or reply (section 6.5), and limits its rate of requests (section 6.3). They are kept out of
`aodv.Router` because their timers would multiply the states to check, and invalidate stored traces.
"""

from __future__ import annotations

from dataclasses import dataclass, fields, replace
from typing import Any

from roamcheck.nodes.calls.answers import parse_outcomes
from roamcheck.nodes.interface import Answer, Sends

from .aodv import LIFE, Packet, Rerr, Route, Router, Rrep, Rreq

RREQ_RATELIMIT = 10  # route requests that a node may originate per second
RATE_TIMER = "rate limit"
NEIGHBOUR_TIMER = "neighbour "


@dataclass(frozen=True)
class RfcRouter(Router):
    """An AODV node that limits its requests and keeps a route to each previous hop."""

    # One-hop routes without a valid sequence number, as (neighbour, used). They are kept outside
    # the table because they carry packets but must never be advertised (section 6.6).
    direct: tuple[tuple[str, bool], ...] = ()
    recent_requests: int = 0  # the number of requests originated in the current second
    throttled: tuple[str, ...] = ()  # destinations whose request waits for the next second

    # ---- routing table ---------------------------------------------------------------------------

    def is_direct(self, to: str) -> bool:
        """Return whether the route to `to` is a one-hop route without a sequence number."""
        return (to, True) in self.direct or (to, False) in self.direct

    def with_direct(self, to: str, used: bool) -> RfcRouter:
        if (to, used) in self.direct:
            return self
        return replace(self, direct=tuple(sorted({**dict(self.direct), to: used}.items())))

    def without_direct(self, to: str) -> RfcRouter:
        if not self.is_direct(to):
            return self
        return replace(self, direct=tuple(item for item in self.direct if item[0] != to))

    def with_previous_hop(self, sender: str) -> Router:
        """Create or renew the one-hop route to the sender of a request or reply.

        Without a valid table entry no sequence number is known, so the route goes into `direct`.
        """
        route = self.route(sender)
        if route is None or not route.valid:
            return self.with_direct(sender, used=self.is_direct(sender))
        renewed = Route(sender, 1, route.number, used=True)
        return self if renewed == route else self.with_route(sender, renewed)

    def learns(self, to: str, new: Route) -> Router:
        """Adopt route `new` if it beats the stored one.

        The route is marked as used, so that the old route's timer, if still running, does not
        expire it.
        """
        router = super().learns(to, new._replace(used=True))
        assert isinstance(router, RfcRouter)
        return self if router is self else router.without_direct(to)

    def way(self, to: str) -> str | None:
        return to if self.is_direct(to) else super().way(to)

    def uses(self, to: str) -> Router:
        if self.is_direct(to):
            return self.with_direct(to, used=True) if self.careful.renews else self
        return super().uses(to)

    def linked(self, other: str) -> bool:
        return self.is_direct(other) or super().linked(other)

    # ---- route discovery -------------------------------------------------------------------------

    def asks(self, to: str) -> tuple[Router, Sends]:
        """Make the next discovery attempt, or postpone it if the rate limit is reached."""
        if to in self.throttled:
            return self, ()
        # `waiting` holds (destination, buffered events, attempts so far).
        if any(other == to and tries >= self.careful.asks for other, _, tries in self.waiting):
            return super().asks(to)  # gives up without a request
        if self.recent_requests >= RREQ_RATELIMIT:
            return replace(self, throttled=(*self.throttled, to)), ()
        return Router.asks(replace(self, recent_requests=self.recent_requests + 1), to)

    def reset_rate_limit(self) -> tuple[Router, Sends]:
        """Start a new second, and send the postponed requests in order."""
        router: Router = replace(self, recent_requests=0, throttled=())
        sends: list[Any] = []
        for to in self.throttled:
            router, requests = router.asks(to)
            sends += requests
        return router, sends

    def flush(self, sends: Sends = ()) -> tuple[Router, Sends]:
        """Send the buffered packets that now have a route, and cancel their postponed requests."""
        throttled = tuple(to for to in self.throttled if not self.way(to))
        router = self if throttled == self.throttled else replace(self, throttled=throttled)
        return Router.flush(router, sends)

    # ---- handlers --------------------------------------------------------------------------------

    def receive(self, sender: str | None, message: Packet | Rreq | Rrep | Rerr) -> Answer[Router]:
        """Handle a message. A request or reply also reveals a route to its sender."""
        if sender is None or not isinstance(message, Rreq | Rrep):
            return super().receive(sender, message)
        ((router, sends),) = parse_outcomes(super().receive(sender, message), self, "receive")
        # Add the route to the sender after handling the message. If it were added first, a reply
        # about the sender itself would bring no better route, and be ignored.
        updated: Router = router.with_previous_hop(sender)
        return updated.flush([*sends])

    def timers(self) -> dict[str, float]:
        """Return the inherited timers, plus timers for the one-hop routes and the rate limit.

        A request that the rate limit has postponed has no reply timer.
        """
        timers = super().timers() | {NEIGHBOUR_TIMER + to: LIFE for to, _ in self.direct}
        for to in self.throttled:
            del timers[f"answer about {to}"]
        if self.recent_requests:
            timers[RATE_TIMER] = 1.0
        return timers

    def timeout(self, name: str) -> Answer[Router]:
        """Handle a timer: reset the rate limit, expire an unused one-hop route, or act as
        `Router`.
        """
        if name == RATE_TIMER:
            return self.reset_rate_limit()
        if name.startswith(NEIGHBOUR_TIMER):
            to = name.removeprefix(NEIGHBOUR_TIMER)
            is_used = (to, True) in self.direct
            return self.with_direct(to, used=False) if is_used else self.without_direct(to)
        return super().timeout(name)

    def link_down(self, other: str) -> Answer[Router]:
        return Router.link_down(self.without_direct(other), other)

    def restart(self) -> Router:
        kept = super().restart()
        return RfcRouter(**{field.name: getattr(kept, field.name) for field in fields(kept)})
