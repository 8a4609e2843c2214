"""Models that count their timeouts, and one that only repeats its message."""

from roamcheck import ALL, Network, Node


class Backup(Node):
    """Suspects a peer after `misses` unanswered pings in a row."""

    def __init__(self, peers, misses, pings):
        self.missed = dict.fromkeys(peers, 0)
        self.misses, self.pings, self.suspects = misses, pings, False

    def start(self):
        for peer in self.missed:
            self.timeout(peer)

    def timeout(self, name):
        if self.missed[name] >= self.misses:
            self.suspects = True
        elif self.pings:
            self.pings -= 1
            self.missed[name] += 1
            self.send(name, "ping")
            self.set_timer(name)

    def receive(self, sender, message):
        self.missed[sender] = 0


class Primary(Node):
    def receive(self, sender, message):
        self.send(sender, "pong")


def trusted(net):
    return not all(node.suspects for node in net.nodes.values() if isinstance(node, Backup))


def pings(misses=2, pings=12, backups=1, primaries=1):
    peers = {f"p{k}": Primary() for k in range(primaries)}
    watchers = {f"b{k}": Backup([*peers], misses, pings) for k in range(backups)}
    return Network(peers | watchers, always=[trusted])


def pings_on(graph, misses=3):
    first, *others = sorted(graph)
    nodes = {first: Backup(sorted(graph[first]), misses, 8)} | {each: Primary() for each in others}
    return Network(nodes, graph, always=[trusted])


class Sender(Node):
    number = 0

    def start(self):
        self.timeout("sink")

    def timeout(self, name):
        if self.number < 3:
            self.send("sink", self.number)
            self.set_timer("sink")

    def receive(self, sender, message):
        if message == self.number:
            self.number += 1
            self.timeout("sink")


class Sink(Node):
    expected = 0

    def receive(self, sender, message):
        self.expected += message == self.expected
        self.send(sender, message)


def in_step(sink, a):
    return a.number <= sink.expected


def repeats(senders=1):
    nodes = {name: Sender() for name in "abc"[:senders]}
    return Network(nodes | {"sink": Sink()}, losses=ALL, always=[in_step])
