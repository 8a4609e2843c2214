"""Vector clocks, as numpy arrays."""

import numpy as np
from roamcheck import Network, Node

N = 3


class Process(Node):
    def __init__(self, index):
        self.index = index
        self.clock = np.zeros(N, dtype=int)

    def actions(self):
        return ["tell"] if self.clock[self.index] == 0 else []

    def act(self, action):
        self.clock[self.index] += 1
        self.send(f"p{(self.index + 1) % N}", self.clock)

    def receive(self, sender, clock):
        np.maximum(self.clock, clock, out=self.clock)


def knows_itself_best(p: Process, q: Process):
    return p.clock[p.index] >= q.clock[p.index]


def monotonic(before: Process, after: Process):
    return np.all(after.clock >= before.clock)


def hears_all(p0):
    return p0.clock.all()


def model():
    nodes = {f"p{i}": Process(i) for i in range(N)}
    return Network(nodes, always=[knows_itself_best], every_step=[monotonic], sometimes=[hears_all])
