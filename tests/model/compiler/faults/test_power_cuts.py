"""Over TCP, peers learn of every crash. The verdict says so, and how to find what that hides."""

import pytest

from roamcheck import Crash, Network, Node, check

STATED = (
    'peers learn of every crash of broker (for a power cut, which is silent, omit transport="tcp")'
)


class Broker(Node):
    def __init__(self):
        self.subscribers = set()

    def receive(self, sender, message):
        self.subscribers.add(sender)


class Oblivious(Node):
    def start(self):
        self.send("broker", "subscribe")


class Subscriber(Oblivious):
    def opened(self, other, instead_of):
        self.start()

    def link_down(self, other):
        self.open(other)

    open_failed = link_down


class Pinger(Subscriber):
    def timers(self):
        return {"ping": 1}

    def timeout(self, name):
        self.start()


def subscribed(broker):
    return "subscriber" in broker.subscribers


def checked(subscriber, **keywords):
    nodes = {"broker": Broker(), "subscriber": subscriber}
    return check(Network(nodes, eventually_always=[subscribed], **keywords))


def test_the_advice_finds_the_subscriber_that_a_power_cut_leaves_deaf():
    crash = {"crashes": {"broker": 1}}
    result = checked(Subscriber(), transport="tcp", **crash)
    assert result.ok
    assert STATED in " ".join(str(result).split())
    checked(Subscriber(), **crash).assert_violated("subscribed")
    assert checked(Pinger(), capacity=2, **crash).ok


def test_a_partition_does_not_hide_a_crash_from_plain_nodes():
    """That is why their advice differs from that for programs."""
    assert checked(Subscriber(), transport="tcp", crashes={"broker": 1}, partitions=1).ok


@pytest.mark.parametrize(
    ("subscriber", "keywords", "is_stated"),
    [
        (Subscriber, {"transport": "tcp", "moves": [Crash("broker")], "capacity": 2}, True),
        (Subscriber, {"transport": "tcp", "disconnects": 1}, False),
        (Subscriber, {"crashes": 1}, False),
        (Oblivious, {"transport": "tcp", "crashes": 1}, False),
    ],
)
def test_it_is_stated_only_if_a_peer_can_react_to_a_crash(subscriber, keywords, is_stated):
    phrases = checked(subscriber(), **keywords).system.fault_model()
    assert [each for each in phrases if "peers learn" in each] == [STATED] * is_stated
