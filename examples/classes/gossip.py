"""Push gossip: every three seconds, each peer tells a random other peer what it knows.

A peer can be passed over any number of times, but forever only with probability 0.
"""

import random

from roamcheck import Inject, Network, Node

NAMES = ("a", "b", "c")


class Peer(Node):
    def __init__(self):
        self.rumours = frozenset()

    def start(self):
        self.set_timer("gossip", 3)

    def timeout(self, name):
        self.send(random.choice([peer for peer in NAMES if peer != self.name]), self.rumours)
        self.start()

    def receive(self, sender, rumours):
        self.rumours |= rumours


class ForgetfulPeer(Peer):
    """The bug: it replaces what it knows by what it hears."""

    def receive(self, sender, rumours):
        self.rumours = rumours


def everyone_knows(peer: Peer):
    return "news" in peer.rumours


def gossip(forgetful=False):
    kind = ForgetfulPeer if forgetful else Peer
    return Network(
        {name: kind() for name in NAMES},
        moves=[Inject("a", frozenset({"news"}))],
        latency=1,
        eventually_always=[everyone_knows],
    )
