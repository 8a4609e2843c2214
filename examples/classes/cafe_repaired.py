"""The protocol of cafe.py, with retransmission and deduplication."""

from roamcheck import Inject, Network, Node, Walk

from .cafe import arrives, once


class Broker(Node):
    def __init__(self, neighbours):
        self.neighbours = neighbours
        self.events = set()
        self.acked = set()  # (neighbour, event) pairs

    def unacked(self, neighbour):
        return sorted(event for event in self.events if (neighbour, event) not in self.acked)

    def timers(self):
        return [neighbour for neighbour in self.neighbours if self.unacked(neighbour)]

    def timeout(self, neighbour):
        for event in self.unacked(neighbour):
            self.send(neighbour, event)

    def link_up(self, guest):
        self.neighbours.append(guest)

    def link_down(self, guest):
        self.neighbours.remove(guest)

    def receive(self, sender, message):
        match message:
            case ("ack", event):
                self.acked.add((sender, event))
            case event:
                self.events.add(event)
                if sender:  # a message from Inject has no sender
                    self.send(sender, ("ack", event))


class Subscriber(Node):
    def __init__(self, deduplicate):
        self.deduplicate = deduplicate
        self.got = []

    def receive(self, broker, event):
        self.send(broker, ("ack", event))
        if not (self.deduplicate and event in self.got):
            self.got.append(event)


def cafe_repaired(losses=1, early=1, deduplicate=True):
    nodes = {"b1": Broker(["b2", "s"]), "b2": Broker(["b1"]), "s": Subscriber(deduplicate)}
    links = [("b1", "b2"), ("b1", "s")]
    moves = [Inject("b1", "news"), Walk("s", leaves="b1", joins="b2")]
    properties = {"always": [once], "eventually_always": [arrives]}
    return Network(nodes, links, moves, losses=losses, early_timeouts=early, **properties)
