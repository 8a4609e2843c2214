"""Babel (RFC 8966) for one prefix, without durations. Its sequence numbers grow without bound."""

from roamcheck import LinkDown, LinkUp, Network, Node, counter


def rank(route):
    seqno, metric = route
    return -seqno, metric


class Router(Node):
    def __init__(self, everyone):
        self.everyone = everyone
        self.is_origin = self.name == min(everyone)
        self.seqno = counter(0) if self.is_origin else None
        self.routes = {}  # by neighbour, the (seqno, metric) that it has advertised
        self.distance = None  # the feasibility distance
        self.next_hop = None

    def start(self):
        self.set_timer("update")

    def is_feasible(self, route):
        return self.distance is None or rank(route) < rank(self.distance)

    def selected(self):
        if self.next_hop:
            seqno, metric = self.routes[self.next_hop]
            return seqno, metric + 1
        return (self.seqno, 0) if self.is_origin else None

    def advertise(self):
        route = self.selected()
        if route and not self.is_origin and self.is_feasible(route):
            self.distance = route
        self.broadcast(self.everyone, ("update", *route) if route else ("retract",))

    def select(self, before):
        usable = [
            (route[1], name != self.next_hop, name)
            for name, route in self.routes.items()
            if self.is_feasible(route)
        ]
        self.next_hop = min(usable)[2] if usable else None
        if self.selected() != before:
            self.advertise()

    def timeout(self, name):
        if name != "update":
            self.receive(name.removeprefix("expire "), ("retract",))
            return
        self.advertise()
        if self.routes and not self.next_hop and self.distance:
            self.broadcast(
                sorted(self.routes), ("request", self.distance[0] + 1, len(self.everyone))
            )
        self.set_timer("update")

    def receive(self, sender, message):
        before = self.selected()
        match message:
            case ("update", seqno, metric) if not self.is_origin:
                self.routes[sender] = seqno, metric
                self.set_timer(f"expire {sender}")
                self.select(before)
            case ("retract",) if sender in self.routes:
                del self.routes[sender]
                self.cancel_timer(f"expire {sender}")
                self.select(before)
            case ("request", seqno, hops) if before:
                if self.is_origin and seqno > self.seqno:
                    self.seqno += 1
                if self.selected()[0] >= seqno or self.is_origin:
                    self.advertise()
                elif hops > 1 and self.next_hop != sender:
                    self.send(self.next_hop, ("request", seqno, hops - 1))


def no_loop(net):
    next_hops = {name: router.next_hop for name, router in net.nodes.items()}
    packets = list(next_hops)
    for _ in next_hops:
        packets = [next_hops[at] for at in packets if next_hops[at]]
    return not packets


PAIR = {"n00": ["n01"], "n01": ["n00"]}


def babel(graph=PAIR):
    nodes = {name: Router(sorted(graph)) for name in graph}
    return Network(nodes, graph, may=[LinkUp, LinkDown], transport="link", always=[no_loop])
