"""A rumour travels one hop each second. Its beacons are numbered, so no state repeats."""

from roamcheck import Network, Node

PAIR = {"n00": ["n01"], "n01": ["n00"]}


class Station(Node):
    def __init__(self, near, knows, listens):
        self.near = near
        self.knows = knows
        self.listens = listens
        self.number = 0

    def timers(self):
        return {"beacon": 1} if self.knows else {}

    def timeout(self, name):
        self.number += 1
        self.broadcast(self.near, self.number)

    def receive(self, sender, message):
        self.knows |= self.listens


def informed(station: Station):
    return station.knows


def rumours(graph=PAIR, listens=True):
    nodes = {name: Station(near, name == min(graph), listens) for name, near in graph.items()}
    return Network(nodes, graph, latency=0.1, eventually_always=[informed])
