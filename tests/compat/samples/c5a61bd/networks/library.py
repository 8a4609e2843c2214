"""A network whose state holds the papers' message and state classes."""

from dataclasses import dataclass

from roamcheck import Network, Inject
from roamcheck.spec.messages import Mig, Pub, Rep
from roamcheck.spec.state import Broker, Subscriber


@dataclass(frozen=True)
class Store:
    values: tuple

    def receive(self, sender, message):
        return Store((*self.values, message))


def small(net):
    return len(net.nodes["a"].values) < 5


def library():
    states = Broker.fresh("b", (), (), (), None), Subscriber("s", None, False, (), 0, (), (), ())
    moves = [Inject("a", message) for message in (Pub("e"), Mig("s", "b"), Rep("e", "s"))]
    return Network({"a": Store(states)}, [], moves, always=[small])
