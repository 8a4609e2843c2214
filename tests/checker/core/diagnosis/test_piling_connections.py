"""A model whose TCP connections pile up is not called finite."""

import pytest

from roamcheck import ALL, Network, Node, check


class Redialler(Node):
    def start(self):
        self.open("server")

    def opened(self, other, instead_of):
        self.send("server", "hello")

    def receive(self, sender, message):
        self.close("server")

    def link_down(self, other):
        self.set_timer("redial", 30)

    def timeout(self, name):
        self.open("server")


class Impatient(Redialler):
    def opened(self, other, instead_of):
        self.send("server", "hello")
        self.close("server")


class Leaker(Redialler):
    def receive(self, sender, message):
        self.open("server")


class Server(Node):
    def receive(self, sender, message):
        self.send(sender, "welcome")


def network(client, **keywords):
    return Network({"client": client(), "server": Server()}, links=[], transport="tcp", **keywords)


@pytest.mark.parametrize(
    ("client", "keywords", "part"),
    [
        (Redialler, {}, "ended connections to client that server has not noticed"),
        (Impatient, {}, "server has not noticed"),
        (Redialler, {"late_accepts": True}, "server"),
        (Leaker, {"connections": ALL}, "holds"),
    ],
)
def test_the_connections_are_named_and_the_advice_ends_the_search(client, keywords, part):
    diagnosis = check(network(client, **keywords), max_states=30).stats.diagnosis
    assert diagnosis.kind == "growing"
    assert part in diagnosis.cycle.part
    assert "set capacity=2" in diagnosis.cycle.advice
    bounded = network(client, capacity=2, **keywords)
    assert check(bounded).stats.complete
    assert check(bounded, max_states=3).stats.diagnosis.kind == "finite"
