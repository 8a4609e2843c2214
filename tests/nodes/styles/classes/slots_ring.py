"""A token ring, with __slots__, properties and lambdas."""

from roamcheck import Network, Node


class Station(Node):
    __slots__ = ("_next", "_token")

    def __init__(self, successor, token=False):
        self._next = successor
        self._token = token

    @property
    def holding(self):
        return self._token

    @holding.setter
    def holding(self, value):
        assert value != self._token
        self._token = value

    def timers(self):
        return ["pass"] if self.holding else []

    def timeout(self, _):
        self.holding = False
        self.send(self._next, "token")

    def receive(self, _sender, _message):
        self.holding = True


def model():
    return Network(
        {"a": Station("b", token=True), "b": Station("c"), "c": Station("a")},
        always=[
            lambda a, b, c: a.holding + b.holding + c.holding <= 1,
            lambda net: sum(n.holding for n in net.nodes.values()) + len(net.in_flight) == 1,
        ],
        leads_to=[(lambda a: a.holding, lambda c: c.holding)],
    )
