"""Crossing dials: two peers dial each other, and each closes the connection that the other keeps.

A peer closes whichever connection it gets second, but the two can see them in opposite orders. The
fix (`--set fixed=true`) keeps the one that the peer with the smaller name has dialled.
"""

from roamcheck import Network, Node


class Peer(Node):
    def __init__(self, other):
        self.other = other
        self.diallers = {}  # by connection, who opened it

    def start(self):
        self.open(self.other)

    def opened(self, other, instead_of, *, connection=None):
        self.add(connection, dialler=self.name)

    def link_up(self, other, *, connection=None):
        self.add(connection, dialler=other)

    def link_down(self, other, *, connection=None):
        del self.diallers[connection]

    def add(self, connection, dialler):
        self.diallers[connection] = dialler
        if len(self.diallers) > 1:
            self.close(self.other, connection=self.duplicate(connection))

    def duplicate(self, newest):
        return newest


class FixedPeer(Peer):
    def duplicate(self, newest):
        return max(self.diallers, key=self.diallers.get)


def connected(peer: Peer):
    assert len(peer.diallers) == 1, f"{peer.name} has {len(peer.diallers)} connections"


def crossing_dials(fixed=False):
    kind = FixedPeer if fixed else Peer
    nodes = {"a": kind("b"), "b": kind("a")}
    return Network(nodes, links=[], transport="tcp", eventually_always=[connected])
