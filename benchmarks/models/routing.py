"""Distance-vector routing to r0, with poisoned reverse, on a ring with chords whose links can fail.

`far` is the distance that means unreachable.
`check` is "safety", "when_quiescent" or "eventually_always".
"""

from dataclasses import dataclass, replace

from roamcheck import LinkDown, Network


@dataclass(frozen=True)
class Router:
    far: int
    advertised: tuple[tuple[str, int], ...]  # each neighbour's latest distance
    distance: int
    next_hop: str | None = None

    def start(self):
        return (self, self.advertisements()) if self.distance == 0 else self

    def receive(self, sender, distance):
        if self.distance == 0:
            return None
        return self.select_route(
            tuple((peer, distance if peer == sender else old) for peer, old in self.advertised)
        )

    def link_down(self, lost):
        if self.distance == 0:
            return None
        return self.select_route(tuple(entry for entry in self.advertised if entry[0] != lost))

    def select_route(self, advertised):
        routes = ((hops + 1, peer) for peer, hops in advertised if hops + 1 < self.far)
        distance, next_hop = min(routes, default=(self.far, None))
        router = replace(self, advertised=advertised, distance=distance, next_hop=next_hop)
        if (distance, next_hop) == (self.distance, self.next_hop):
            return router
        return router, router.advertisements()

    def advertisements(self):
        return [
            (peer, self.far if peer == self.next_hop else self.distance)
            for peer, _ in self.advertised
        ]


def route_has_next_hop(router: Router):
    return (router.next_hop is None) == (router.distance in (0, router.far))


def no_loop(net):
    """following next hops from any router comes to an end"""
    for name in net.nodes:
        for _ in net.nodes:
            name = net.nodes[name].next_hop if name else None
        if name:
            return False
    return True


PROPERTIES = {
    "safety": {},
    "when_quiescent": {"when_quiescent": [no_loop]},
    "eventually_always": {"eventually_always": [no_loop]},
}


def routing(routers=4, chords=1, failures=1, far=6, check="safety"):
    names = [f"r{index}" for index in range(routers)]
    links = [(names[index], names[(index + 1) % routers]) for index in range(routers)]
    links += [(names[index + 1], names[(index + 3) % routers]) for index in range(chords)]
    nodes = {}
    for name in names:
        peers = sorted(b if a == name else a for a, b in links if name in (a, b))
        nodes[name] = Router(far, tuple((peer, far) for peer in peers), 0 if name == "r0" else far)
    return Network(
        nodes,
        links,
        may=[LinkDown(*link) for link in links],
        at_most=failures,
        always=[route_has_next_hop],
        **PROPERTIES[check],
    )
