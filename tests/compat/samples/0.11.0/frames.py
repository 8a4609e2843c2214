"""A radio numbers its frames. Unless the number wraps, the 256th does not fit one byte."""

from roamcheck import ALL, Inject, Network, Node

MAX_SENT = 60_000


class Radio(Node):
    def __init__(self, peers, wraps):
        self.peers = peers
        self.wraps = wraps
        self.sent = 0

    def receive(self, sender, message):
        if sender is None and self.sent < MAX_SENT:
            self.sent += 1
            number = self.sent % 2 if self.wraps else self.sent
            self.broadcast(self.peers, bytes([number]))


def is_quiet(radio: Radio):
    return radio.sent < 3


def is_counted(radio: Radio):
    return radio.sent >= 0


def frames(graph, wraps=False, quiet=False):
    nodes = {name: Radio(tuple(graph[name]), wraps) for name in graph}
    may = [Inject(min(graph), "x")]
    always = [is_quiet if quiet else is_counted]
    return Network(nodes, graph, may=may, at_most=ALL, always=always)
