"""Nodes and messages that hold read-only NumPy arrays."""

import numpy

from roamcheck import Network, Node, Inject


class Scale(Node):
    def __init__(self):
        self.weights = numpy.array([1, 2])
        self.weights.flags.writeable = False
        self.totals = {"z": 0, "a": 0}

    def receive(self, sender, message):
        if sender is None:
            self.send("b", [numpy.frombuffer(b"\1\2", dtype="u1"), self.weights])
        else:
            self.last = message[0]
            self.head = self.weights[:1]
            self.totals["z"] += int(message[1].sum())


def light(b):
    return b.totals["z"] < 6


def scales():
    return Network({"a": Scale(), "b": Scale()}, moves=[Inject("a", 0), Inject("a", 1)], always=[light])
