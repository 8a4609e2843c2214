"""Correct nodes of unusual forms are checked in full, and not refused."""

from dataclasses import dataclass, replace
from functools import partial, wraps
from itertools import permutations

import pytest

from roamcheck import Harness, Inject, LinkDown, LinkUp, ModelError, Network, Node, check
from support.sampling import search
from support.tables import sample

TOPICS = frozenset({"news", "sport", "weather"})


class Broker(Node):
    def __init__(self):
        self.topics = []

    def receive(self, sender, topic):
        self.topics.append(topic)


class Phone(Node):
    def __init__(self):
        self.topics = set(TOPICS)

    def opened(self, other, instead_of):
        for topic in self.topics:
            self.send(other, topic)


class Listener(Node):
    def __init__(self):
        self.topics = set(TOPICS)

    def link_up(self, other):
        Phone.opened(self, other, None)


@dataclass(frozen=True)
class FrozenPhone:
    topics: frozenset = TOPICS

    def opened(self, other, instead_of):
        return self, [(other, topic) for topic in self.topics]


def subscribed(broker):
    return len(broker.topics) == len(TOPICS)


def starts_with(broker, first, second):
    return broker.topics[:2] == [first, second]


@pytest.mark.parametrize(
    "options", [{}, {"transport": "tcp"}, {"crashes": {"phone": 1}, "atomic_handlers": False}]
)
@pytest.mark.parametrize("kind", sample([Phone, Listener, FrozenPhone], rows=6))
def test_link_handler_sends_in_every_order_of_a_set(kind, options):
    ends = ("broker", "phone") if kind is Listener else ("phone", "broker")
    goals = [partial(starts_with, first=a, second=b) for a, b in permutations(sorted(TOPICS), 2)]
    network = Network(
        {"phone": kind(), "broker": Broker()},
        [],
        [LinkUp(*ends)],
        sometimes=[subscribed, *goals],
        **options,
    )
    result = check(network)
    assert [each.status for each in result.properties.values()] == ["comes-about"] * 7


class Failover(Node):
    def __init__(self):
        self.spares = {"x", "y"}
        self.next = None

    def link_down(self, other):
        self.next = next(iter(self.spares))


def mixed(a, b):
    return (a.next, b.next) != ("y", "x")


@pytest.mark.parametrize("explore", [check, search])
def test_orders_of_two_link_handlers_in_one_step_are_combined(explore):
    nodes = {"a": Failover(), "b": Failover()}
    network = Network(nodes, [("a", "b")], [LinkDown("a", "b")], always=[mixed])
    assert explore(network)["mixed"].status == "violated"


def test_link_handler_still_may_not_yield_alternatives():
    class Undecided(FrozenPhone):
        def opened(self, other, instead_of):
            yield self
            yield replace(self, topics=frozenset())

    network = Network({"phone": Undecided(), "broker": Broker()}, [], [LinkUp("phone", "broker")])
    with pytest.raises(ModelError, match=r"phone\.opened has 2 alternative outcomes"):
        check(network)


@pytest.mark.parametrize("collect", [list, tuple, frozenset, iter])
def test_frozen_node_lists_its_timers_by_name(collect):
    @dataclass(frozen=True)
    class Alarm:
        waiting: frozenset = frozenset({"wake", "leave"})

        def timers(self):
            return collect(self.waiting)

        def timeout(self, name):
            return Alarm(self.waiting - {name})

    def rings(alarm):
        return not alarm.waiting

    result = check(Network({"alarm": Alarm()}, eventually_always=[rings]))
    assert result["rings"].status == "holds"
    assert Harness(Alarm()).timers == {"leave": 1, "wake": 1}


def test_timers_that_follow_from_the_order_of_a_set_are_refused():
    class Picky(FrozenPhone):
        def timers(self):
            return [next(iter(self.topics))]

        def timeout(self, name):
            return self

    with pytest.raises(ModelError, match="order of a set"):
        check(Network({"phone": Picky()}))


TABLE = {}


def registered(method):
    TABLE["late"] = method
    return method


def marked(method):
    method.kind = "late"
    return method


def wrapped(method):
    return wraps(method)(lambda self: method(self))


class Voter(Node):
    view = 0


class ByDecorator(Voter):
    def receive(self, sender, kind):
        TABLE[kind](self)

    @wrapped
    @registered
    def on_timeout(self):
        self.view += 1


class ByClassTable(Voter):
    def receive(self, sender, kind):
        self.TABLE[kind](self)

    def on_timeout(self):
        self.view += 1

    TABLE = {"late": on_timeout}  # noqa: RUF012


class ByName(Voter):
    NAMES = {"late": "handle_timeout"}  # noqa: RUF012

    def receive(self, sender, kind):
        getattr(self, self.NAMES[kind])()

    def handle_timeout(self):
        self.view += 1


class ByMark(Voter):
    def receive(self, sender, kind):
        for method in vars(ByMark).values():
            if getattr(method, "kind", None) == kind:
                method(self)

    @marked
    def on_timeout(self):
        self.view += 1


def changes_view(voter):
    return voter.view == 1


@pytest.mark.parametrize("kind", [ByDecorator, ByClassTable, ByName, ByMark])
def test_registered_method_may_resemble_a_handler(kind):
    network = Network(
        {"voter": kind()}, moves=[Inject("voter", "late")], eventually_always=[changes_view]
    )
    assert check(network)["changes_view"].status == "holds"


def test_method_that_is_only_wrapped_is_still_refused():
    class Forgotten(Broker):
        @wrapped
        def on_timeout(self):
            self.topics.clear()

    with pytest.raises(ModelError, match="on_timeout is never called"):
        check(Network({"broker": Forgotten()}))
