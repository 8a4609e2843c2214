"""`returned` has an outcome for each order of a set, as a link handler has."""

import pytest

import roamcheck as api
from roamcheck import LinkDown, Network, Node


class Router(Node):
    def __init__(self, near):
        self.near = set(near) - {"n01"}
        self.bounced = []

    def start(self):
        if self.name == "n00":
            self.send("n01", "data")

    def returned(self, other, message):
        if message == "data":
            for peer in self.near:
                self.send(peer, "error")
        else:
            self.bounced.append(other)

    def receive(self, sender, message):
        pass


@pytest.mark.parametrize("run", [api.check, lambda model: api.hunt(model, nodes=4, examples=24)])
@pytest.mark.parametrize("order", [["n02", "n03"], ["n03", "n02"], ["n02", "n02"]])
def test_each_order_of_the_sends_is_explored(run, order):
    def routers(graph=("n00", "n01", "n02", "n03")):
        others = [*graph][1:]
        return Network(
            {name: Router(others) for name in graph},
            moves=[[LinkDown("n00", name) for name in reversed(others)]],
            transport="link",
            always=[lambda n00: n00.bounced != order],
        )

    assert run(routers).exit_code == (order[0] != order[1])
