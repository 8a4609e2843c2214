"""Babel (RFC 8966) among radios that move, for `roamcheck hunt`.

A router avoids loops by taking only *feasible* routes, which are newer or shorter than any that it
has advertised. If only others are left, it asks their source for a new sequence number. With
`--set requests=false` it never asks, and starves beside a neighbour that has a route.

There is one prefix, whose source is the router with the lowest name, and each link costs 1. There
are no Hellos, so a router misses a neighbour only when its route expires. Sequence numbers do not
wrap, and feasibility distances do not expire. The comments cite sections of the RFC.
"""

from typing import NamedTuple

from roamcheck import ALL, IN_RANGE, LinkDown, LinkUp, Network, Node

TRIANGLE = {"n00": ["n01", "n02"], "n01": ["n00", "n02"], "n02": ["n00", "n01"]}
UPDATE_SECONDS = 4  # the RFC's interval of Hellos, whose job the updates do here
EXPIRY_SECONDS = 3.5 * UPDATE_SECONDS
HOP_COUNT = 64  # must exceed the network's diameter
RETRACTION = "retraction"  # an update with an infinite metric


class Update(NamedTuple):
    seqno: int
    metric: int


class Request(NamedTuple):
    seqno: int
    hop_count: int


class Router(Node):
    def __init__(self, source, requests):
        self.is_source = self.name == source
        self.requests = requests
        self.routes = {}  # each neighbour's latest update, feasible or not
        self.next_hop = None
        self.advertised = Update(seqno=0, metric=0) if self.is_source else None
        self.feasibility_distance = None  # the best that it has ever advertised

    def start(self):
        self.timeout("update")

    def timeout(self, name):
        if name == "update":  # 3.7.1
            if self.advertised:
                self.send(IN_RANGE, self.advertised)
            self.request_if_starving()
            self.set_timer("update", UPDATE_SECONDS)
        else:
            self.drop_route(name.removeprefix("expiry of "))

    def receive(self, sender, message):
        if isinstance(message, Request):
            self.serve_request(sender, message)
        elif message == RETRACTION:
            self.drop_route(sender)
        elif not self.is_source:  # 3.5.3
            self.routes[sender] = message
            self.set_timer(f"expiry of {sender}", EXPIRY_SECONDS)
            self.select_route()

    def drop_route(self, neighbour):
        if self.routes.pop(neighbour, None):
            self.cancel_timer(f"expiry of {neighbour}")
            self.select_route()

    def is_feasible(self, update):  # 3.5.1
        best = self.feasibility_distance
        if best is None or update.seqno > best.seqno:
            return True
        return update.seqno == best.seqno and update.metric < best.metric

    def select_route(self):  # 3.6: the metric decides, never the sequence number
        feasible = [name for name in sorted(self.routes) if self.is_feasible(self.routes[name])]
        self.next_hop = min(feasible, key=lambda name: self.routes[name].metric, default=None)
        route = self.routes.get(self.next_hop)
        update = Update(route.seqno, route.metric + 1) if route else None
        if update == self.advertised:
            return
        self.advertised = update
        if update and self.is_feasible(update):  # 3.7.3
            self.feasibility_distance = update
        self.send(IN_RANGE, update or RETRACTION)  # 3.7.2
        self.request_if_starving()

    def request_if_starving(self):  # 3.8.2.1
        if self.requests and self.routes and not self.advertised:
            self.send(IN_RANGE, Request(self.feasibility_distance.seqno + 1, HOP_COUNT))

    def serve_request(self, sender, request):  # 3.8.1.2
        if not self.advertised:
            return
        if self.advertised.seqno >= request.seqno:
            self.send(sender, self.advertised)
        elif self.is_source:
            self.advertised = Update(self.advertised.seqno + 1, metric=0)
            self.send(IN_RANGE, self.advertised)
        elif request.hop_count >= 2 and self.next_hop != sender:
            self.send(self.next_hop, Request(request.seqno, request.hop_count - 1))


def loop_free(net):
    """the next hops never form a cycle"""
    first_walk = {}  # by router, the start of the first walk that came to it
    for start in net.nodes:
        name = start
        while name and name not in first_walk:
            first_walk[name] = start
            name = net.nodes[name].next_hop
        if first_walk.get(name) == start:
            return f"{name} is on a loop"
    return True


def converged(net):
    """a router has a working route exactly if some path leads to the source"""
    connected = [min(net.nodes)]
    for name in connected:
        connected += [n for n in net.nodes if (name, n) in net.links and n not in connected]
    for name, router in net.nodes.items():
        if name in connected and not router.advertised:
            return f"{name} is connected to the source, but has no route"
        if name not in connected and router.advertised:
            return f"{name} is cut off from the source, but has a route"
        if router.next_hop and (name, router.next_hop) not in net.links:
            return f"{name} routes through {router.next_hop}, which is out of range"
    return True


# A hunt passes each `graph` that it draws.
def babel(graph=TRIANGLE, requests=True, at_most=6, latency=0.1, converges_within=60, capacity=ALL):
    # Without a latency, any route may expire at any time, so only loop freedom can hold.
    is_timed = latency is not None
    return Network(
        nodes={name: Router(min(graph), requests) for name in graph},
        links=graph,
        transport="link",  # a radio has no connections that could overlap
        may=[LinkUp, LinkDown],  # between any two routers
        at_most=at_most,
        latency=latency,
        capacity=capacity,
        always=[loop_free],
        eventually_always=[converged] if is_timed else [],
        converges_within=converges_within if is_timed else None,
    )
