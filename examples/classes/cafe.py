"""Two brokers, and a subscriber that moves between them. Does an event reach it exactly once?"""

from roamcheck import Network, Node, Tell, Walk


class Broker(Node):
    def __init__(self, next_door, guests=()):
        self.next_door = next_door
        self.guests = set(guests)
        self.stored = []  # events for the next guest

    def link_up(self, guest):
        self.guests.add(guest)
        for event in self.stored:
            self.send(guest, event)
        self.stored.clear()

    def link_down(self, guest):
        self.guests.remove(guest)

    def receive(self, sender, event):
        if self.guests:
            self.broadcast(self.guests, event)
        else:
            self.stored.append(event)
        if sender != self.next_door:
            self.send(self.next_door, event)


class Subscriber(Node):
    def __init__(self):
        self.got = []

    def receive(self, sender, event):
        self.got.append(event)


def once(s):
    """no event arrives twice"""
    return len(s.got) == len(set(s.got))


def arrives(s):
    """the event has arrived"""
    return "news" in s.got


def cafe(losses=0):
    nodes = {"b1": Broker("b2", guests=["s"]), "b2": Broker("b1"), "s": Subscriber()}
    moves = [Tell("b1", "news"), Walk("s", leaves="b1", joins="b2")]
    links = [("b1", "b2"), ("b1", "s")]
    return Network(nodes, links, moves, losses=losses, always=[once], at_last=[arrives])
