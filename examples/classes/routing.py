"""Link-state routing on any graph, for `roamcheck hunt`.

Each router floods an advert that lists its neighbours, and finds its routes on the map of all
adverts. The bug: to save messages, a router passes on only those adverts that change its own
distances. The routers behind it may need the others later, when a second link changes.

With `--set thrifty=false`, it passes on every new advert.
"""

from roamcheck import LinkDown, LinkUp, Network, Node, counter

LINE = {"n00": ["n01"], "n01": ["n00", "n02"], "n02": ["n01"]}


class Router(Node):
    def __init__(self, graph, thrifty):
        self.thrifty = thrifty
        # Each router's latest (version, neighbours). At first, all maps are right.
        self.adverts = {name: (counter(0, of=name), tuple(near)) for name, near in graph.items()}

    def neighbours(self, origin):
        return self.adverts[origin][1]

    def advertise(self, neighbours):
        version = self.adverts[self.name][0] + 1
        self.receive(self.name, [(self.name, (version, tuple(sorted(neighbours))))])

    def receive(self, sender, adverts):
        news = [(origin, new) for origin, new in adverts if new > self.adverts[origin]]
        before = distances(self.name, self.neighbours)
        self.adverts.update(news)
        is_useful = sender == self.name or distances(self.name, self.neighbours) != before
        if news and (is_useful or not self.thrifty):
            self.broadcast([n for n in self.neighbours(self.name) if n != sender], news)

    def link_up(self, other):
        self.advertise({*self.neighbours(self.name), other})
        self.send(other, sorted(self.adverts.items()))  # it may have been cut off

    def opened(self, other, instead_of):  # the end that has made the link
        self.link_up(other)

    def link_down(self, other):
        self.advertise({*self.neighbours(self.name)} - {other})


def distances(source, neighbours):
    """Return the hops from `source` to each node that it can reach."""
    hops = {source: 0}
    queue = [source]
    for name in queue:
        for other in neighbours(name):
            if other not in hops:
                hops[other] = hops[name] + 1
                queue.append(other)
    return hops


def shortest_routes(net):
    """each router's map gives the true distance to every other"""
    links = {name: [v for u, v in sorted(net.links) if u == name] for name in net.nodes}
    for name, router in net.nodes.items():
        if distances(name, router.neighbours) != distances(name, links.get):
            return f"{name} has a wrong map"
    return True


# A hunt passes each `graph` that it draws.
def routing(graph=LINE, thrifty=True, at_most=6):
    return Network(
        nodes={name: Router(graph, thrifty) for name in graph},
        links=graph,
        transport="link",  # there are no connections that could overlap
        may=[LinkUp, LinkDown],  # between any two routers
        at_most=at_most,
        when_quiescent=[shortest_routes],
    )
