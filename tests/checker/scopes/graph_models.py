"""Small models of a graph, for the scopes of a user's own protocol."""

from roamcheck import Inject, LinkDown, LinkUp, Network, Node, counter

GIVEN = {}


class Peer(Node):
    def __init__(self, near):
        self.near = tuple(near)
        self.count = 0

    def receive(self, sender, message):
        self.count = min(self.count + 1, 3)


def low(net):
    return all(peer.count < 3 for peer in net.nodes.values())


def has_neighbours(net):
    return all(peer.near for peer in net.nodes.values())


def peers(graph, **keywords):
    return Network({name: Peer(near) for name, near in graph.items()}, graph, **keywords)


def pokes(graph):
    return peers(graph, may=[Inject("n00", "poke")], at_most=2, always=[low])


def sociable(graph, refusal=None):
    if refusal and not all(graph.values()):
        raise {"value": ValueError, "key": KeyError}[refusal]("a node is alone")
    return peers(graph, always=[has_neighbours])


def roaming(graph, place):
    """It fails only on the graph without links, which it keeps in some `place`."""
    is_linked = bool(graph["n00"])
    if place == "global":
        GIVEN.update(graph)
    always = {
        "nodes": has_neighbours,
        "closure": lambda net: low(net) and is_linked,
        "default": lambda net, is_linked=is_linked: low(net) and is_linked,
        "global": lambda net: low(net) and bool(GIVEN["n00"]),
    }.get(place, low)
    moves = [Inject("n00", "poke")] * 3 if place == "moves" and not is_linked else []
    return peers(graph, moves=moves, may=[LinkUp, LinkDown], always=[always])


class Dumper(Node):
    def __init__(self, near):
        self.near = tuple(near)
        self.seqno = counter(0)

    def timers(self):
        return ["dump"] if self.name == "n00" else []

    def timeout(self, name):
        self.seqno += 1
        self.broadcast(self.near, self.seqno)

    def receive(self, sender, seqno):
        self.seqno = seqno


def never_ahead(n00, n01):
    return n01.seqno <= n00.seqno


def has_news(n01):
    return n01.seqno > 0


def dumps(graph):
    nodes = {name: Dumper(near) for name, near in graph.items()}
    return Network(nodes, graph, always=[never_ahead], eventually_always=[has_news])


class Beacon(Node):
    """n00 says hello periodically, and the others forget it unless they keep hearing that."""

    def __init__(self, near, flaw):
        self.near = tuple(near)
        self.flaw = flaw
        self.has_heard = self.name == "n00" or not near

    def start(self):
        if self.name == "n00":
            self.set_timer("hello", 1)

    def timeout(self, name):
        if name == "expiry":
            self.has_heard = False
            return
        self.set_timer("hello", 1)
        if self.flaw != "mute":
            self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.has_heard = "deaf" not in self.flaw
        if "expires" in self.flaw:
            self.set_timer("expiry", 5)
        if self.flaw == "echoes":
            self.send(sender, message)


def heard(net):
    return all(node.has_heard for node in net.nodes.values())


def beacons(graph, flaw="", kind="eventually_always", **keywords):
    nodes = {name: Beacon(near, flaw) for name, near in graph.items()}
    return Network(nodes, graph, **({kind: [heard]} if kind else {}), **keywords)


class Repeater(Peer):
    def __init__(self, near):
        super().__init__(near)
        self.has_sent = False

    def receive(self, sender, message):
        if message != "poke":
            super().receive(sender, message)
        elif self.near and not self.has_sent:
            self.has_sent = True
            for neighbour in self.near * 2:
                self.send(neighbour, "news")


def repeats(graph, fault, budget):
    """A move makes n00 send its news twice, and n01 must get it once or twice."""

    def informed(net):
        return not net.nodes["n00"].has_sent or net.nodes["n01"].count in (1, 2)

    nodes = {name: Repeater(near) for name, near in graph.items()}
    may = [Inject("n00", "poke")]
    return Network(nodes, graph, may=may, eventually_always=[informed], **{fault: budget})


class Asker(Peer):
    """Asks its neighbours once, and again at each timeout until one has answered."""

    def __init__(self, near):
        super().__init__(near)
        self.phase = "new"

    def receive(self, sender, message):
        if message == "ask":
            super().receive(sender, message)
            self.send(sender, "answer")
        elif message == "answer":
            self.phase = "answered"
        elif self.phase == "new" and self.near:
            self.phase = "waiting"
            self.timeout(self.near[0])

    def timers(self):
        return self.near if self.phase == "waiting" else ()

    def timeout(self, name):
        self.send(name, "ask")


def asks(graph, early=None):
    def asked_once(net):
        return net.nodes["n01"].count < 2

    nodes = {name: Asker(near) for name, near in graph.items()}
    stated = {} if early is None else {"early_timeouts": early}
    return Network(nodes, graph, may=[Inject("n00", "poke")], always=[asked_once], **stated)
