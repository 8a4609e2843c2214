"""The core of AODV on-demand routing (RFC 3561), as a node that roamcheck can check.

A node without a route floods a request, and any node with a fresh enough route replies. Sequence
numbers order routes by freshness and are the only defence against loops. The options in `Careful`
can inject three common implementation bugs.

Hello messages, local repair and gratuitous replies are omitted. A route error goes to all
neighbours, since no precursor lists are kept. `aodv_rfc.RfcRouter` adds routes to previous hops and
a rate limit. `simulator/radio/routers.py` lists the remaining deviations from the RFC.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from roamcheck.nodes.interface import Answer, Sends
from roamcheck.nodes.values.added_fields import ADDED


class Packet(NamedTuple):
    """An application event and its destination."""

    to: str
    event: str


class Rreq(NamedTuple):
    """A route request, flooded from `origin` in search of `target`."""

    origin: str
    number: int  # the origin's sequence number
    request: int  # the request ID, counted per origin
    target: str
    known: int  # the target's last known sequence number; 0 if unknown
    hops: int


class Rrep(NamedTuple):
    """A route reply: the sender is `hops` hops away from `target`."""

    target: str
    number: int
    hops: int
    origin: str


class Rerr(NamedTuple):
    """A route error: the unreachable destinations, as (name, sequence number) pairs."""

    gone: tuple[tuple[str, int], ...]


class Route(NamedTuple):
    """A routing table entry."""

    hop: str
    hops: int
    number: int  # the destination's sequence number; raised on invalidation
    valid: bool = True
    used: bool = False  # whether the route was used since its lifetime timer last fired

    def __repr__(self) -> str:
        state = ", gone" * (not self.valid) + ", used" * self.used
        return f"<by {self.hop}, {self.hops} hops, number {self.number}{state}>"


class Careful(NamedTuple):
    """Protocol options. Turning off any of the first three allows routing loops."""

    keeps: bool = True  # keep an invalid route for its sequence number
    raises: bool = True  # increment a route's sequence number when it expires
    remembers: bool = True  # sequence numbers survive a crash
    renews: bool = True  # using a route extends its lifetime
    asks: int = 3  # the maximum number of discovery attempts


CAREFUL = Careful()
LIFE = 3.0  # the lifetime of an unused route, in seconds
ANSWER = 2.8  # the first route reply timeout, in seconds; it doubles with each retry


@dataclass(frozen=True, slots=True)
class Router:
    """An AODV node."""

    me: str
    near: tuple[str, ...] = ()  # neighbours in broadcast range
    careful: Careful = field(default=CAREFUL, repr=False)
    number: int = 1
    requests: int = 0
    routes: tuple[tuple[str, Route], ...] = ()  # sorted by destination
    heard: tuple[tuple[str, int], ...] = ()  # the latest request ID of each origin
    # pending route discoveries: (destination, buffered events, attempts)
    waiting: tuple[tuple[str, tuple[str, ...], int], ...] = ()
    got: tuple[str, ...] = ()
    # For each origin, a bit mask of the skipped request IDs, which may still arrive.
    missed: tuple[tuple[str, int], ...] = field(default=(), metadata=ADDED)

    # ---- routing table ---------------------------------------------------------------------------

    def route(self, to: str) -> Route | None:
        """Return the table entry for a destination, even if it is invalid."""
        return dict(self.routes).get(to)

    def way(self, to: str) -> str | None:
        """Return the next hop to a destination, or None without a valid route."""
        route = self.route(to)
        return route.hop if route and route.valid else None

    def with_route(self, to: str, route: Route) -> Router:
        """Return the router with this table entry set."""
        return replace(self, routes=tuple(sorted({**dict(self.routes), to: route}.items())))

    def learns(self, to: str, new: Route) -> Router:
        """Return the router with route `new` to `to`, if that route beats the stored one.

        A higher sequence number wins. On a tie, `new` wins if it is shorter or the old route is
        invalid.
        """
        old = self.route(to)
        if old and new.number == old.number:
            is_better = not old.valid or new.hops < old.hops
        else:
            is_better = old is None or new.number > old.number
        return self.with_route(to, new) if is_better and to != self.me else self

    def without(
        self, gone: Callable[[str, Route], bool], raises: bool = True
    ) -> tuple[Router, tuple[tuple[str, int], ...]]:
        """Invalidate the valid routes that satisfy `gone`, raising their numbers if `raises`.

        Returns the router and the affected (destination, sequence number) pairs.
        """
        lost = {
            to: route._replace(valid=False, used=False, number=route.number + raises)
            for to, route in self.routes
            if route.valid and gone(to, route)
        }
        if self.careful.keeps:
            kept = {**dict(self.routes), **lost}
        else:
            kept = {to: route for to, route in self.routes if to not in lost}
        unreachable = tuple((to, route.number) for to, route in lost.items())
        return replace(self, routes=tuple(kept.items())), unreachable

    # ---- sending ---------------------------------------------------------------------------------

    def to_all(self, message: Any, but: str = "") -> list[tuple[str, Any]]:
        """Address the message to every neighbour except `but`."""
        return [(other, message) for other in self.near if other != but]

    def sends(self, packet: Packet) -> tuple[Router, Sends]:
        """Send a local packet, or buffer it and start route discovery."""
        if hop := self.way(packet.to):
            return self.uses(packet.to), [(hop, packet)]
        pending = {to: (events, tries) for to, events, tries in self.waiting}
        events, tries = pending.get(packet.to, ((), 0))
        pending[packet.to] = (*events, packet.event), tries
        buffered = replace(self, waiting=tuple((to, *rest) for to, rest in sorted(pending.items())))
        # If `tries` is positive, a discovery is already under way, so do not start another.
        return (buffered, ()) if tries else buffered.asks(packet.to)

    def uses(self, to: str) -> Router:
        """Mark a route as used, which extends its lifetime."""
        route = self.route(to)
        assert route is not None
        return (
            self
            if route.used or not self.careful.renews
            else self.with_route(to, route._replace(used=True))
        )

    def asks(self, to: str) -> tuple[Router, Sends]:
        """Flood a route request, or drop the buffered events after the last attempt."""
        # `waiting` holds (destination, buffered events, attempts so far).
        tries = next(tries for other, _, tries in self.waiting if other == to) + 1
        rest = [item for item in self.waiting if item[0] != to]
        if tries > self.careful.asks:
            return replace(self, waiting=tuple(rest)), ()
        events = next(events for other, events, _ in self.waiting if other == to)
        waiting = tuple(sorted([*rest, (to, events, tries)]))
        number = self.number + 1
        request = self.requests + 1
        old = self.route(to)
        after = replace(self, waiting=waiting, number=number, requests=request)
        return after, self.to_all(
            Rreq(
                origin=self.me,
                number=number,
                request=request,
                target=to,
                known=old.number if old else 0,
                hops=0,
            )
        )

    def flush(self, sends: Sends = ()) -> tuple[Router, Sends]:
        """Return the router, and `sends` plus the buffered packets that now have a route (RFC
        §6.2).
        """
        router = self
        packets = []
        for to, events, _ in self.waiting:
            if hop := self.way(to):
                waiting = tuple(item for item in router.waiting if item[0] != to)
                router = replace(router.uses(to), waiting=waiting)
                packets += [(hop, Packet(to, event)) for event in events]
        return router, [*sends, *packets] if packets else sends

    # ---- handlers --------------------------------------------------------------------------------

    def receive(self, sender: str | None, message: Packet | Rreq | Rrep | Rerr) -> Answer[Router]:
        """Handle a message. A packet without a sender comes from the application."""
        match message:
            case Packet(to, event) if to == self.me:
                return replace(self, got=(*self.got, event))
            case Packet() if sender is None:
                return self.sends(message)
            case Packet(to):
                if hop := self.way(to):
                    return self.uses(to), [(hop, message)]
                old = self.route(to)
                return self, self.to_all(Rerr(((to, old.number if old else 0),)))
            case Rreq():
                return self.is_asked(str(sender), message)
            case Rrep():
                return self.is_answered(str(sender), message)
            case Rerr(gone):
                numbers = dict(gone)
                router, lost = self.without(
                    lambda to, r: to in numbers and r.hop == sender, raises=False
                )
                return router.told(lost, numbers)

    def told(self, lost: Iterable[tuple[str, int]], numbers: dict[str, int]) -> Answer[Router]:
        """Update the `lost` routes with a route error's sequence numbers, and propagate the error.

        `lost` holds (destination, stored sequence number) for the routes just invalidated.
        `numbers` holds the error's number for each destination. The larger number is kept.
        """
        router = self
        unreachable = []
        for to, number in lost:
            newer = max(number, numbers[to])
            unreachable.append((to, newer))
            if route := router.route(to):
                router = router.with_route(to, route._replace(number=newer))
        return router, router.to_all(Rerr(tuple(unreachable))) if unreachable else ()

    def record_request(self, request: Rreq) -> Router | None:
        """Record a request, or return None if its origin and ID were seen before (section 6.5)."""
        heard = dict(self.heard)
        missed = dict(self.missed)
        latest = heard.get(request.origin, 0)
        gaps = missed.pop(request.origin, 0)  # bit k: request k was skipped and may yet arrive
        bit = 1 << request.request
        if request.request > latest:
            heard[request.origin] = request.request
            gaps |= bit - (2 << latest)  # mark the IDs between `latest` and this one as skipped
        elif gaps & bit:
            gaps -= bit
        else:
            return None
        if gaps:
            missed[request.origin] = gaps
        return replace(
            self, heard=tuple(sorted(heard.items())), missed=tuple(sorted(missed.items()))
        )

    def is_asked(self, sender: str, m: Rreq) -> Answer[Router]:
        """Handle a route request: reply if a fresh enough route is known, otherwise forward it."""
        router = None if m.origin == self.me else self.record_request(m)
        if router is None:
            return None
        router = router.learns(m.origin, Route(sender, m.hops + 1, m.number))
        if m.target == self.me:
            router = replace(router, number=max(router.number, m.known))
            return router.flush([(sender, Rrep(self.me, router.number, 0, m.origin))])
        route = router.route(m.target)
        # `known` is the latest sequence number of the target that the requester has seen.
        if route and route.valid and route.number >= m.known:
            return router.flush([(sender, Rrep(m.target, route.number, route.hops, m.origin))])
        known = max(m.known, route.number if route else 0)
        return router.flush(router.to_all(m._replace(known=known, hops=m.hops + 1), but=sender))

    def is_answered(self, sender: str, m: Rrep) -> Answer[Router]:
        """Handle a route reply: adopt its route and, if that is new, forward it to the origin."""
        router = self.learns(m.target, Route(sender, m.hops + 1, m.number))
        if m.origin == self.me:
            router, packets = router.flush()
            return (router, packets) if packets else router
        # `learns` returns the same router if the route is no better than the known one.
        hop = None if router is self else router.way(m.origin)
        return router.flush([(hop, m._replace(hops=m.hops + 1))] if hop else ())

    def timers(self) -> dict[str, float]:
        """Return a lifetime timer per valid route and a reply timer per pending discovery."""
        routes = {f"route to {to}": LIFE for to, route in self.routes if route.valid}
        return routes | {
            f"answer about {to}": ANSWER * 2 ** (tries - 1)  # the back-off of section 6.3
            for to, _, tries in self.waiting
        }

    def timeout(self, name: str) -> Answer[Router]:
        """Retry a route discovery, or expire a route that was not used."""
        kind, to = name.split(" to " if name.startswith("route to ") else " about ", 1)
        if kind == "answer":
            return self.asks(to)
        route = self.route(to)
        # A route that was used since the last timeout gets another lifetime.
        if route and route.used:
            return self.with_route(to, route._replace(used=False))
        return self.without(lambda other, _: other == to, self.careful.raises)[0]

    def link_up(self, other: str) -> Router:
        return replace(self, near=tuple(sorted({*self.near, other})))

    def link_down(self, other: str) -> Answer[Router]:
        """Invalidate the routes through `other` and broadcast a route error."""
        router, unreachable = self.without(lambda _, route: route.hop == other)
        if other in router.near:
            router = replace(router, near=tuple(b for b in router.near if b != other))
        return router, router.to_all(Rerr(unreachable)) if unreachable else ()

    def returned(self, other: str, _: object) -> Answer[Router]:
        """Treat a failed delivery as a link failure."""
        return self.link_down(other)

    def linked(self, other: str) -> bool:
        """Return whether `other` is the next hop of a valid route."""
        return any(route.valid and route.hop == other for _, route in self.routes)

    def restart(self) -> Router:
        """Return the router after a crash, without any valid route.

        With `careful.remembers`, it keeps its sequence numbers and the requests that it has seen.
        """
        fresh = Router(self.me, self.near, self.careful, got=self.got)
        if not self.careful.remembers:
            return fresh
        routes = self.without(lambda *_: True)[0].routes
        return replace(
            fresh,
            number=self.number + 1,
            requests=self.requests,
            routes=routes,
            heard=self.heard,
            missed=self.missed,
        )


def loop(routers: Iterable[Router]) -> str | None:
    """Describe a routing loop, or return None if there is none."""
    by_name = {router.me: router for router in routers}
    for to in by_name:
        for first in by_name:
            path = [first]
            while (hop := by_name[path[-1]].way(to)) is not None:
                path.append(hop)
                if hop in path[:-1]:
                    return f"the route to {to} has a loop: {' → '.join(path[path.index(hop) :])}"
    return None
