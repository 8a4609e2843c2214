"""Delivery in order over a network that reorders, with heapq and logging."""

import heapq
import logging
from dataclasses import dataclass, field
from roamcheck import Network, Node

log = logging.getLogger(__name__)


@dataclass(order=True)
class Packet:
    seq: int
    body: str = field(compare=False)


class Source(Node):
    def __init__(self, text):
        self.text = text

    def start(self):
        for seq, letter in enumerate(self.text):
            log.debug("sending %d", seq)
            self.send("sink", Packet(seq, letter))


class Sink(Node):
    def __init__(self):
        self.log = logging.getLogger(f"{__name__}.{self.name}")
        self.heap = []
        self.out = ""

    def receive(self, sender, packet):
        heapq.heappush(self.heap, packet)
        while self.heap and self.heap[0].seq == len(self.out):
            self.out += heapq.heappop(self.heap).body
            self.log.info("delivered %s", self.out)


def model(text="abcd"):
    def prefix(sink):
        return text.startswith(sink.out)

    def complete(sink):
        return sink.out == text

    nodes = {"source": Source(text), "sink": Sink()}
    return Network(nodes, order="any", always=[prefix], eventually_always=[complete])
