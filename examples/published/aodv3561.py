"""AODV (RFC 3561) without time, and six of its published failures.

The router follows the model that Bourke, van Glabbeek and Höfner proved loop-free in Isabelle.
Unlike there, a request is identified by its origin's sequence number, each packet without a route
starts a discovery, and a unicast fails in a later step. docs/findings/others.md has the sources.

Even on a `static` network, a discovery can fail or find a detour. A `mobile` one forms a loop
under each of these values of `reading`:

    reboot  a router may restart with an empty table, and takes part again at once
    delete  an invalid route may be deleted at any time
    zero    hearing a neighbour replaces the number of the route to it by "unknown"
    copy    the number in a route error is copied, even if it is not newer

The first two leave out the RFC's waiting periods. The others interpret its text.
"""

from dataclasses import replace
from typing import NamedTuple

from graph_walks import LINE, distances_from, node_on_loop

from roamcheck import IN_RANGE, Inject, LinkDown, LinkUp, Network, Node, counter

READINGS = ("proved", "reboot", "delete", "zero", "copy")
UNKNOWN = 0  # below every sequence number


class Route(NamedTuple):
    seqno: int
    is_seqno_known: bool
    is_valid: bool
    hops: int
    next_hop: str
    precursors: frozenset  # the neighbours to tell when it breaks


class Request(NamedTuple):
    hops: int
    target: str
    target_seqno: int  # the oldest that will do
    origin: str
    origin_seqno: int


class Reply(NamedTuple):
    hops: int
    target: str
    target_seqno: int
    origin: str


class RouteError(NamedTuple):
    lost: tuple  # pairs of a target and its sequence number


class Packet(NamedTuple):
    target: str


class Router(Node):
    def __init__(self, reading="proved", forwards_all=False):
        self.reading = reading
        self.forwards_all = forwards_all  # even a reply that brings this router no news
        self.seqno = counter(1, of=self.name)
        self.routes = {}
        self.seen_requests = set()
        self.waiting = set()  # the targets of the packets that have no route yet

    def receive(self, sender, message):
        if isinstance(message, Packet):
            self.on_packet(sender, message)
            return
        self.learn(sender, UNKNOWN, hops=1, next_hop=sender)
        if isinstance(message, Request):
            self.on_request(sender, message)
        elif isinstance(message, Reply):
            self.on_reply(sender, message)
        else:
            self.on_error(sender, message)
        for target in sorted(self.waiting):
            if route := self.valid_route(target):
                self.waiting.remove(target)
                self.send(route.next_hop, Packet(target))

    def on_packet(self, sender, packet):
        target = packet.target
        if target == self.name:
            return
        if route := self.valid_route(target):
            self.send(route.next_hop, packet)
        elif sender is None:  # this router's own packet
            self.waiting.add(target)
            self.seqno += 1
            self.seen_requests.add((self.name, self.seqno))
            self.send(IN_RANGE, Request(0, target, self.seqno_of(target), self.name, self.seqno))
        elif route := self.routes.get(target):
            self.broadcast(sorted(route.precursors), RouteError(((target, route.seqno),)))

    def on_request(self, sender, request):
        hops, target, target_seqno, origin, origin_seqno = request
        if (origin, origin_seqno) in self.seen_requests:
            return  # even if this copy came by a shorter way, which causes the detours
        self.seen_requests.add((origin, origin_seqno))
        self.learn(origin, origin_seqno, hops + 1, sender)
        route = self.valid_route(target)
        back = self.routes[origin]
        if target == self.name:
            self.seqno = max(self.seqno, target_seqno)
            self.send(back.next_hop, Reply(0, target, self.seqno, origin))
        elif route and route.is_seqno_known and target_seqno <= route.seqno:
            self.add_precursor(target, sender)
            self.add_precursor(origin, route.next_hop)
            self.send(back.next_hop, Reply(route.hops, target, route.seqno, origin))
        else:
            newest = max(self.seqno_of(target), target_seqno)
            self.send(IN_RANGE, Request(hops + 1, target, newest, origin, origin_seqno))

    def on_reply(self, sender, reply):
        hops, target, target_seqno, origin = reply
        is_news = self.learn(target, target_seqno, hops + 1, sender)
        if not is_news and not self.forwards_all:
            return  # although the origin may still wait for it
        route = self.valid_route(target)
        back = self.valid_route(origin)
        if origin != self.name and route and back:
            self.add_precursor(target, back.next_hop)
            self.add_precursor(route.next_hop, back.next_hop)
            self.send(back.next_hop, Reply(route.hops, target, route.seqno, origin))

    def on_error(self, sender, error):
        lost = []
        for target, seqno in error.lost:
            route = self.valid_route(target)
            is_affected = route and route.next_hop == sender
            if is_affected and (self.reading == "copy" or route.seqno < seqno):
                lost.append((target, seqno))
        self.invalidate(lost)

    def returned(self, other, message):
        if not isinstance(message, Packet | Reply):
            return  # only a unicast reports its failure
        lost = [
            (target, UNKNOWN if route.seqno == UNKNOWN else route.seqno + 1)
            for target, route in sorted(self.routes.items())
            if route.is_valid and route.next_hop == other
        ]
        self.invalidate(lost)

    def valid_route(self, target):
        route = self.routes.get(target)
        return route if route and route.is_valid else None

    def seqno_of(self, target):
        return self.routes[target].seqno if target in self.routes else UNKNOWN

    def learn(self, target, seqno, hops, next_hop):
        """Offer a route to the table, and return whether that changed it."""
        old = self.routes.get(target)
        new = Route(
            seqno=seqno,
            is_seqno_known=seqno != UNKNOWN,
            is_valid=True,
            hops=hops,
            next_hop=next_hop,
            precursors=old.precursors if old else frozenset(),
        )
        is_newer = not old or old.seqno < seqno
        if is_newer or (old.seqno == seqno and (hops < old.hops or not old.is_valid)):
            self.routes[target] = new
        elif not new.is_seqno_known:
            self.routes[target] = new if self.reading == "zero" else new._replace(seqno=old.seqno)
        return self.routes[target] != old

    def add_precursor(self, target, neighbour):
        route = self.routes[target]
        self.routes[target] = route._replace(precursors=route.precursors | {neighbour})

    def invalidate(self, lost):
        precursors = set()
        reported = []
        for target, seqno in lost:
            route = self.routes[target]
            self.routes[target] = route._replace(seqno=seqno, is_valid=False)
            if route.precursors:
                precursors |= route.precursors
                reported.append((target, seqno))
        self.broadcast(sorted(precursors), RouteError(tuple(reported)))


class DeletingRouter(Router):
    def timers(self):
        return [f"delete {name}" for name in sorted(self.routes) if not self.valid_route(name)]

    def timeout(self, name):
        del self.routes[name.removeprefix("delete ")]


def loop_free(net):
    """the valid routes to a target never form a cycle"""
    for target in net.nodes:
        next_hops = {
            name: router.routes[target].next_hop
            for name, router in net.nodes.items()
            if name != target and router.valid_route(target)
        }
        if name := node_on_loop(next_hops):
            return f"{name} is on a loop for {target}"
    return True


def found(router: Router):
    """each discovery finds a route, without a retry"""
    return not router.waiting


def shortest(net):
    """no route is longer than it has to be"""
    for name, router in net.nodes.items():
        distances = distances_from(name, net.links)
        for target, route in sorted(router.routes.items()):
            if target != name and route.hops > distances[target]:
                return f"{name} has a detour to {target}"
    return True


def quality(route):
    # Invalidating a route raises its number, but brings no news from the target.
    is_raised = not route.is_valid and route.seqno != UNKNOWN
    return (route.seqno - 1 if is_raised else route.seqno), -route.hops


def never_worse(before, after):
    """a route only gets newer, or shorter with the same number"""
    for target, route in sorted(before.routes.items()):
        if target not in after.routes or quality(after.routes[target]) < quality(route):
            return f"the route to {target} got worse"
    return True


def any_packet(graph):
    return [Inject(name, Packet(target)) for name in graph for target in graph if name != target]


def static(graph=LINE, forwards_all=False, at_most=2):
    links = [(name, other) for name in graph for other in graph[name]]
    if len(distances_from(min(graph), links)) < len(graph):
        raise ValueError("a discovery needs a connected graph")
    return Network(
        nodes={name: Router(forwards_all=forwards_all) for name in graph},
        links=graph,
        transport="link",
        may=any_packet(graph),
        at_most=at_most,
        when_quiescent=[found, shortest],
    )


def mobile(graph=LINE, reading="proved", at_most=20):
    if reading not in READINGS:
        raise ValueError(f"reading must be one of {', '.join(READINGS)}")
    router = DeletingRouter if reading == "delete" else Router
    return Network(
        nodes={name: router(reading) for name in graph},
        links=graph,
        transport="link",
        may=[LinkUp, LinkDown, *any_packet(graph)],
        at_most=at_most,
        crashes=1 if reading == "reboot" else 0,
        always=[loop_free],
    )


def lemma(graph=LINE, reading="proved", at_most=40):
    """Check the reason for loop freedom, which fails before a loop forms."""
    return replace(mobile(graph, reading, at_most), always=[], every_step=[never_worse])
