"""Dining philosophers, with classes and properties made in a function."""

import itertools
from roamcheck import LATER, Network, Node


def model(n=3):
    class Fork(Node):
        owner = None

        def receive(self, sender, message):
            if message == "drop":
                self.owner = None
            elif self.owner:
                return LATER
            else:
                self.owner = sender
                self.send(sender, "yours")

    class Philosopher(Node):
        def __init__(self, seat):
            self.wants = sorted({f"f{seat}", f"f{(seat + 1) % n}"})
            self.has = []
            self.fed = False

        def start(self):
            self.send(self.wants[0], "take")

        def receive(self, sender, message):
            self.has.append(sender)
            if self.has == self.wants:
                self.fed = True
                self.broadcast(self.has, "drop")
                self.has = []
            else:
                self.send(self.wants[1], "take")

    def fed(name):
        def check(net):
            return net.nodes[name].fed

        check.__name__ = f"{name}_eats"
        return check

    diners = {f"p{i}": Philosopher(i) for i in range(n)}

    def unshared(net):
        pairs = itertools.combinations(diners, 2)
        return not any(set(net.nodes[p].has) & set(net.nodes[q].has) for p, q in pairs)

    forks = {f"f{i}": Fork() for i in range(n)}
    return Network(diners | forks, always=[unshared], eventually_always=[fed(p) for p in diners])
