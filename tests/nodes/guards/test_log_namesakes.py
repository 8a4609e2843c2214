"""A method that is only named like a logger's is ordinary code."""

import logging

from roamcheck import Inject, Network, Node, check

LOG = logging.getLogger(__name__)


class Topology:
    def __init__(self):
        self.last = None

    def info(self, value):
        self.last = value


class Announcer(Node):
    def __init__(self):
        self.topology = Topology()
        self.peers = {"b", "c"}

    def receive(self, sender, message):
        if sender is None:
            for peer in self.peers:
                self.topology.info(peer)
                self.send(peer, "hello")


def test_every_order_of_a_loop_is_tried():
    def not_b(a):
        return a.topology.last != "b"

    def not_c(a):
        return a.topology.last != "c"

    nodes = {name: Announcer() for name in "abc"}
    network = Network(
        nodes, [("a", "b"), ("a", "c")], moves=[Inject("a", "go")], always=[not_b, not_c]
    )
    assert {*check(network).traces} == {"not_b", "not_c"}


class Tuner(Announcer):
    def receive(self, sender, message):
        self.topology.info(LOG.level)
        LOG.setLevel(logging.NOTSET)


def test_a_setting_that_it_gets_is_read():
    result = check(Network({"a": Tuner()}, moves=[Inject("a", "go")]))
    assert any("logg" in text for text in result.warnings)
