"""Models over TCP, whose traces release 0.2.0 wrote."""

from dataclasses import dataclass, replace

from roamcheck import Network, Open


@dataclass(frozen=True)
class Peer:
    other: str
    dials: bool = True
    heard: int = 0

    def start(self):
        return self, [Open(self.other)] if self.dials else []

    def opened(self, other, instead_of):
        return self, [(other, "hi")]

    def link_down(self, other):
        return self.start()

    def receive(self, sender, message):
        return replace(self, heard=self.heard + 1)


def deaf(a, b):
    return a.heard + b.heard == 0


def once(b):
    return b.heard < 2


def both_heard(a, b):
    return bool(a.heard and b.heard)


def crossing():
    nodes = {"a": Peer("b"), "b": Peer("a")}
    return Network(nodes, links=[], transport="tcp", always=[deaf], eventually_always=[both_heard])


def redial():
    nodes = {"a": Peer("b"), "b": Peer("a", dials=False)}
    return Network(nodes, links=[], transport="tcp", disconnects=1, always=[once])
