"""A send to `IN_RANGE` reaches the nodes that are linked to the sender."""

from dataclasses import dataclass

import pytest

from roamcheck import (
    IN_RANGE,
    Harness,
    Inject,
    LinkDown,
    LinkUp,
    ModelError,
    Network,
    Node,
    Send,
    check,
    hunt,
    simulate,
)
from support.sampling import search

STAR = [("s", "a"), ("s", "b")]
GO = Inject("s", "go")


class Sender(Node):
    def __init__(self, *sends):
        self.sends = sends or [(IN_RANGE, 1)]

    def receive(self, sender, message):
        assert sender is None
        for to, each in self.sends:
            self.send(to, each)


@dataclass(frozen=True)
class FrozenSender:
    sends: object

    def receive(self, sender, message):
        return self, self.sends


class Broadcaster(Node):
    def receive(self, sender, message):
        self.broadcast(IN_RANGE, 1)


class Listener(Node):
    def __init__(self):
        self.heard = []

    def receive(self, sender, message):
        self.heard.append(message)


class Monitor(Node):
    def __init__(self):
        self.receivers = []

    def sent(self, sender, to, message):
        self.receivers.append(to)


def radios(sender, links=STAR, moves=(GO,), extra=(), **options):
    nodes = {"s": sender, **{name: Listener() for name in "abc"}, **dict(extra)}
    return Network(nodes, links, moves, **options)


def neighbours_hear(a, b, c):
    return (a.heard, b.heard, c.heard) == ([1], [1], [])


def agree(a, b):
    return a.heard == b.heard


@pytest.mark.parametrize(
    "sender",
    [Sender(), Broadcaster(), FrozenSender(((IN_RANGE, 1),)), FrozenSender((Send(IN_RANGE, 1),))],
)
def test_only_neighbours_hear(sender):
    assert check(radios(sender, eventually_always=[neighbours_hear])).ok


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"losses": 1},
        {"duplicates": 1, "order": "any"},
        {"disconnects": 1},
        {"disconnects": 1, "transport": "tcp"},
        {"synchronous": STAR},
        {"latency": 1},
        {"extra": {"monitor": Monitor()}},
    ],
    ids=str,
)
def test_it_equals_a_send_to_each_neighbour(options):
    def in_order(a):
        return a.heard in ([], [0, 1, 2])

    def summary(*sends):
        sender = Sender(("a", 0), *sends, ("a", 2))
        result = check(radios(sender, when_quiescent=[in_order], **options))
        return result.ok, result.stats.states, result.stats.transitions

    assert summary((IN_RANGE, 1)) == summary(("a", 1), ("b", 1))


@pytest.mark.parametrize("engine", ["reference", "tabled"])
def test_each_receiver_loses_its_own_copy(engine):
    result = check(radios(Sender(), losses=1, when_quiescent=[agree]), engine=engine)
    assert result.properties["agree"].failed


def test_range_follows_the_moves_and_nothing_is_returned():
    class Strict(Sender):
        def returned(self, other, message):
            raise AssertionError(other)

    moves = [[LinkDown("s", "c"), LinkUp("s", "b"), GO]]
    links = [("s", "a"), ("s", "c")]
    result = check(radios(Strict(), links, moves, eventually_always=[neighbours_hear]))
    assert result.ok
    assert "affected no message" not in str(result)


def test_a_monitor_sees_each_copy_gets_none_and_rules_out_symmetry():
    def sees_all(monitor):
        return len(monitor.receivers) in (0, 3)

    extra = {"monitor": Monitor()}
    result = check(radios(Sender(), None, extra=extra, always=[sees_all], symmetric=[["a", "b"]]))
    assert result.ok
    assert any("order of names" in text for text in result.warnings)


def test_symmetry_applies_if_nobody_sees_the_order():
    plain, reduced = (
        check(radios(Sender(), when_quiescent=[agree], symmetric=groups))
        for groups in ([], [["a", "b"]])
    )
    assert reduced.ok
    assert reduced.stats.states < plain.stats.states


def test_a_crash_falls_between_transmissions_but_not_within_one():
    def whole(a):
        return a.heard != [1]

    sender = Sender((IN_RANGE, 1), (IN_RANGE, 2))
    network = radios(sender, crashes={"s": 1}, atomic_handlers=False, when_quiescent=[agree, whole])
    verdicts = check(network).properties
    assert (verdicts["agree"].status, verdicts["whole"].status) == ("holds", "violated")


def test_a_trace_shows_the_choice_that_was_broadcast():
    class Chooser(Node):
        def receive(self, sender, message):
            self.send(IN_RANGE, len(self.choose(["one", "three"])))

    def short(a):
        return 5 not in a.heard

    text = str(check(radios(Chooser(), always=[short])).properties["short"].trace)
    assert "'three' among" in text


class Consumer(Node):
    def start(self):
        self.send(IN_RANGE, [1])

    def receive(self, sender, message):
        self.taken = message.pop()


def all_have_taken(node: Consumer):
    return node.taken == 1


def consumers(graph):
    return Network({name: Consumer() for name in graph}, graph, when_quiescent=[all_have_taken])


def test_live_runs_give_each_receiver_its_own_object():
    network = consumers({"s": ["a", "b"], "a": [], "b": []})
    assert hunt(consumers, nodes=3, examples=2).ok
    assert not any(each.failed for each in search(network, examples=2).properties.values())
    assert simulate(network, runs=2).ok


def test_a_node_hears_once_it_gains_receive():
    class Sleeper(Node):
        def __init__(self):
            self.heard = []

        def link_up(self, other):
            self.__class__ = Listener

    def hears(late):
        return late.heard == [1]

    moves = [[LinkUp("s", "late"), GO]]
    assert check(radios(Sender(), [], moves, {"late": Sleeper()}, eventually_always=[hears])).ok


def test_a_star_is_an_ordinary_name():
    def only_star_hears(net):
        return net.nodes["*"].heard == [1] and not net.nodes["a"].heard

    extra = {"*": Listener()}
    assert check(
        radios(Sender(("*", 1)), None, extra=extra, eventually_always=[only_star_hears])
    ).ok


def test_a_harness_returns_the_send_as_it_is():
    assert Harness(Sender()).receive(None, "go") == [(IN_RANGE, 1)]


@pytest.mark.parametrize(
    ("sends", "reason"),
    [
        ((Send(IN_RANGE, 1, 0),), "a connection leads to one peer"),
        (frozenset({(IN_RANGE, 1), ("a", 2)}), "as a set"),
        (((IN_RANGE, 1), ("c", 2)), "never linked to c"),
    ],
)
def test_a_mistaken_send_is_refused(sends, reason):
    with pytest.raises(ModelError, match=reason):
        check(radios(FrozenSender(sends), always=[agree]))


def test_naming_the_transport_accepts_that_reconnects_do_not_overlap():
    def checked(**options):
        moves = [[LinkDown("s", "a"), LinkUp("s", "a"), GO]]
        network = radios(Sender(), moves=moves, eventually_always=[neighbours_hear], **options)
        return check(network, accept="transport")  # so no second search settles the doubt

    assert any('an explicit transport="link"' in text for text in checked().warnings)
    stated = checked(transport="link")
    assert (stated.ok, stated.warnings) == (True, ())
