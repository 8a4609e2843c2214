"""Lamport's mutual exclusion with logical clocks (1978).

`latest` bounds the clocks. With `--set latest=6` there are 724,274 states, as in the TLA+
specification. The algorithm needs FIFO links: `--set order=any` gives a counterexample.
"""

from dataclasses import dataclass, replace

from roamcheck import Network


@dataclass(frozen=True)
class Process:
    name: str
    asked: tuple[tuple[str, int], ...]  # each process's request timestamp, or 0
    clock: int = 1
    heard: frozenset[str] = frozenset()  # the processes that acknowledged the request
    inside: bool = False

    def with_request(self, process, time, **changes):
        return replace(self, asked=tuple({**dict(self.asked), process: time}.items()), **changes)

    def others(self):
        return [name for name, _ in self.asked if name != self.name]

    def timers(self):
        if self.inside:
            return {"leave": 1}
        if not dict(self.asked)[self.name]:
            return {"ask": 1}
        _, first = min((time, name) for name, time in self.asked if time)
        return {"enter": 1} if first == self.name and self.heard == {*self.others()} else {}

    def timeout(self, action):
        if action == "enter":
            return replace(self, inside=True)
        if action == "ask":
            return self.with_request(self.name, self.clock), [
                (peer, self.clock) for peer in self.others()
            ]
        released = self.with_request(self.name, 0, heard=frozenset(), inside=False)
        return released, [(peer, "left") for peer in self.others()]

    def receive(self, sender, message):
        if message == "yes":
            return replace(self, heard=self.heard | {sender})
        if message == "left":
            return self.with_request(sender, 0)
        return self.with_request(sender, message, clock=max(self.clock, message) + 1), [
            (sender, "yes")
        ]


def alone(p: Process, q: Process):
    """at most one process is in the critical section"""
    return not (p.inside and q.inside)


def lamport_mutex(n=3, latest=3, order="fifo"):
    def clock_is_bounded(p: Process):
        return p.clock <= latest

    names = [f"p{k}" for k in range(n)]
    nodes = {name: Process(name, tuple((other, 0) for other in names)) for name in names}
    return Network(nodes, order=order, always=[alone], constraint=clock_is_bounded)
