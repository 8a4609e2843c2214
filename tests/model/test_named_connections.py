"""The forms by which a node names a TCP connection, and `Network(connections=)`."""

from dataclasses import dataclass

import pytest

from roamcheck import ALL, Close, Harness, ModelError, Network, Node, Send, check
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.sends import FIFO
from roamcheck.nodes.values.identity import canonical


@dataclass(frozen=True)
class Starter:
    sends: tuple = ()

    def start(self):
        return self, self.sends

    def receive(self, sender, message):
        return None

    def returned(self, other, message):
        return Starter((other, message))


class Replier(Node):
    def receive(self, sender, message, connection):
        self.send(sender, [message], connection=connection)
        self.close(sender, connection=message)


def test_a_class_node_names_connections():
    sends = Harness(Replier()).receive("a", 2, connection=1)
    assert sends == [Send("a", [2], connection=1), Close("a", connection=2)]


def test_without_a_number_the_forms_are_the_plain_ones():
    assert Harness(Replier()).receive("node", None) == [("node", [None]), Close("node")]
    assert Harness(Starter((Send("a", 1),))).start() == [("a", 1)]


def test_a_plain_close_keeps_its_text_and_encoding():
    assert repr(Close("a")) == "Close(other='a')"
    assert canonical(Close("a")) == canonical(Close) + b"('a',)"
    assert canonical(Close("a", connection=0)) != canonical(Close("a"))


@pytest.mark.parametrize("number", [-1, True, "0", 0.0])
def test_a_connection_is_a_number(number):
    for send in (Send("a", 1, number), Close("a", number)):
        with pytest.raises(ModelError, match="connection must be a number"):
            Harness(Starter((send,))).start()
    with pytest.raises(ModelError, match="connection must be a number"):
        Harness(Replier()).receive("a", number)


def test_sends_to_one_peer_keep_their_order():
    sends = (("b", 2), Send("b", 1, connection=0), ("b", 0))
    assert FIFO.normalize((*sends, ("a", 3)), across_receivers=True) == (("a", 3), *sends)


def test_a_send_to_a_former_neighbour_is_returned():
    state = NodeState(Starter((Send("b", 1, connection=0),)), frozenset())
    ((after, sends),) = state.react("a", "start")
    assert (after.node, sends) == (Starter(("b", 1)), ())


@pytest.mark.parametrize("send", [Send("b", 1, connection=0), Close("b", connection=0)])
def test_naming_a_connection_needs_tcp(send):
    with pytest.raises(ModelError, match=r'connection 0, which needs Network\(transport="tcp"\)'):
        check(Network({"a": Starter((send,)), "b": Starter()}))


@pytest.mark.parametrize("limit", [0, -1, 1.5, True, "2", None])
def test_the_limit_is_a_positive_integer(limit):
    with pytest.raises(ModelError, match="connections must be a positive integer or ALL"):
        check(Network({"a": Starter()}, transport="tcp", connections=limit))


@pytest.mark.parametrize("limit", [2, ALL])
def test_the_limit_needs_tcp(limit):
    with pytest.raises(ModelError, match='connections needs transport="tcp"'):
        check(Network({"a": Starter()}, connections=limit))
