"""Two brokers forward an event to a subscriber that moves, and may miss it."""

from dataclasses import dataclass, replace

from roamcheck import Inject, Network, Walk


@dataclass(frozen=True)
class Broker:
    peers: tuple[str, ...]

    def link_up(self, peer):
        return replace(self, peers=(*self.peers, peer))

    def link_down(self, peer):
        return replace(self, peers=tuple(p for p in self.peers if p != peer))

    def receive(self, sender, event):
        return self, [(peer, event) for peer in self.peers if peer != sender]


@dataclass(frozen=True)
class Subscriber:
    received: int = 0

    def receive(self, sender, event):
        return Subscriber(self.received + 1)


def delivered(s1):
    return s1.received > 0


def unaware(s1):
    return s1.received == 0


def bounded(s1):
    return s1.received < 9


def tiny(events=1):
    nodes = {"b1": Broker(("b2", "s1")), "b2": Broker(("b1",)), "s1": Subscriber()}
    moves = [*(Inject("b1", n) for n in range(events)), Walk("s1", leaves="b1", joins="b2")]
    links = [("b1", "b2"), ("b1", "s1")]
    return Network(nodes, links, moves, always=[unaware, bounded], eventually_always=[delivered])
