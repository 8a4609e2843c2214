"""A message that takes two hops."""

from roamcheck import Network, Node


class Source(Node):
    def start(self):
        self.send("relay", "news")


class Relay(Node):
    def receive(self, sender, message):
        self.send("sink", message)


class Sink(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1


def arrives(sink):
    return sink.count == 1


def at_most_once(sink):
    return sink.count <= 1


def relay(name="sink"):
    """The news takes two hops, so it is missed with probability 1 - (1 - p)²."""
    nodes = {"source": Source(), "relay": Relay(), "sink": Sink()}
    return Network(nodes, always=[at_most_once], eventually_always=[arrives])
