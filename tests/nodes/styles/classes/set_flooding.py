"""Flooding to sets of symmetric peers, with a monitor of the messages."""

from roamcheck import Inject, Network, Node


class Peer(Node):
    def __init__(self, everyone):
        self.others = frozenset(everyone) - {self.name}
        self.known = set()

    def receive(self, sender, rumours):
        news = rumours - self.known
        self.known |= news
        if news:
            for other in self.others - {sender}:
                self.send(other, news)


class Meter(Node):
    def __init__(self):
        self.total = 0

    def sent(self, sender, to, message):
        self.total += 1


def cheap(meter, budget=5):
    return meter.total <= budget


def informed(peer: Peer):
    return peer.known == {"rain", "wind"}


def model():
    names = ["a", "b", "c"]
    nodes = {name: Peer(names) for name in names} | {"meter": Meter()}
    return Network(
        nodes,
        moves=[Inject("a", {"rain", "wind"})],
        symmetric=[["b", "c"]],
        always=[cheap],
        eventually_always=[informed],
    )
