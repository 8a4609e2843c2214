"""Lamport's mutual exclusion with logical clocks (1978).

`latest` bounds the clocks. With `--set latest=6` there are 724,274 states, as in the TLA+
specification. The algorithm needs FIFO links: `--set order=any` gives a counterexample.
"""

from roamcheck import Network, Node


class Process(Node):
    def __init__(self, processes):
        self.peers = tuple(name for name in processes if name != self.name)
        self.clock = 1
        self.requests = {}  # the timestamp of each process's pending request
        self.acks = set()
        self.inside = False

    def actions(self):
        if self.inside:
            return ["release"]
        if self.name not in self.requests:
            return ["request"]
        oldest = min(self.requests, key=lambda name: (self.requests[name], name))
        return ["enter"] if oldest == self.name and len(self.acks) == len(self.peers) else []

    def act(self, action):
        match action:
            case "request":
                self.requests[self.name] = self.clock
                self.broadcast(self.peers, ("request", self.clock))
            case "enter":
                self.inside = True
            case "release":
                self.inside = False
                self.acks.clear()
                del self.requests[self.name]
                self.broadcast(self.peers, "release")

    def receive(self, sender, message):
        match message:
            case ("request", timestamp):
                self.requests[sender] = timestamp
                self.clock = max(self.clock, timestamp) + 1
                self.send(sender, "ack")
            case "ack":
                self.acks.add(sender)
            case "release":
                self.requests.pop(sender, None)


def alone(p: Process, q: Process):
    """at most one process is in the critical section"""
    return not (p.inside and q.inside)


def lamport_mutex(n=3, latest=3, order="fifo"):
    def clock_is_bounded(p: Process):
        return p.clock <= latest

    names = [f"p{k}" for k in range(n)]
    nodes = {name: Process(names) for name in names}
    return Network(nodes, order=order, always=[alone], constraint=clock_is_bounded)
