"""What a hunt must get right although it copies neither its nodes nor its states."""

import ipaddress
import random
import socket
from collections import defaultdict
from functools import cache
from typing import NamedTuple

import pytest

from roamcheck import IN_RANGE, LATER, LinkDown, Network, Node, hunt
from roamcheck.checker.hunts.networks.execution import running_network
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.nodes.errors import ModelError


class Greeter(Node):
    def __init__(self, is_fixed):
        self.is_fixed = is_fixed
        self.items = []
        self.counts = defaultdict(int)

    def start(self):
        if self.name == "n00":
            self.send(IN_RANGE, 1)

    def load(self):
        return len(self.items)


def model_of(kind, is_fixed=True, **keywords):
    """The latency keeps every run on the fast path."""

    def model(graph):
        nodes = {name: kind(is_fixed) for name in graph}
        return Network(nodes, graph, transport="link", latency=1, **keywords)

    return model


def hunted(model, **options):
    return hunt(model, nodes=2, examples=8, strategy="swarm", first=True, **options)


class Box(NamedTuple):
    content: object


class ChangesWhatItSent(Greeter):
    def receive(self, sender, message):
        if message != 1:
            self.items = message.content
            return
        self.send(sender, Box(self.items))
        self.items.append("late")
        if self.is_fixed:
            self.send(sender, Box(self.items))


class ComparesAddresses(Greeter):
    def receive(self, sender, message):
        if message == 1:
            self.box = Box(7)
            self.send(self.name, self.box)
        elif not (message == self.box if self.is_fixed else message is self.box):
            self.items.append("stranger")


class BrieflyLoaded(Greeter):
    def receive(self, sender, count):
        self.items[:] = ["job"] * (count == 5 and not self.is_fixed)
        if count < 9:
            self.send(self.name, count + 1)


class Defers(Greeter):
    def start(self):
        super().start()
        self.items += [1] * (self.name == "n00")

    def receive(self, sender, message):
        self.items[:] = [message]
        return None if self.is_fixed else LATER


class TakesAnyMember(Greeter):
    def receive(self, sender, message):
        both = {sender, self.name}
        self.items = [min(both) if self.is_fixed else next(iter(both))]
        if self.name != "n00":
            self.send(sender, 1)


class TakesAnyNumber(Greeter):
    def start(self):
        self.send(IN_RANGE, {1, 2})

    def receive(self, sender, numbers):
        self.items = [min(numbers) if self.is_fixed else next(iter(numbers))]


class CountsStrangersTwice(Greeter):
    def receive(self, sender, count):
        self.items = [count]
        if count < 40:
            self.send(self.name, count + 1)
        else:
            is_stranger = "guest" not in self.counts
            self.counts["guest"] += 1 if is_stranger == self.is_fixed else 2


def agree(net):
    return net.nodes["n00"].items == net.nodes["n01"].items


def agree_in_a_dict(net):
    return type(net.nodes) is not dict or agree(net)


def unloaded(net):
    return not any(node.load() for node in net.nodes.values())


def counted_once(net):
    return all(node.counts["guest"] <= 1 for node in net.nodes.values())


def counted_once_at_last(node: Greeter):
    return node.items < [39] or node.counts["guest"] <= 1


def counts_by_one(before: Greeter, after: Greeter):
    return after.counts["guest"] <= before.counts["guest"] + 1


@pytest.mark.parametrize("is_fixed", [False, True])
@pytest.mark.parametrize(
    ("kind", "keyword", "function"),
    [
        (ChangesWhatItSent, "when_quiescent", agree),
        (ChangesWhatItSent, "when_quiescent", agree_in_a_dict),
        (ComparesAddresses, "always", unloaded),
        (BrieflyLoaded, "always", unloaded),
        (Defers, "when_quiescent", agree),
        (TakesAnyMember, "when_quiescent", agree),
        (TakesAnyNumber, "when_quiescent", agree),
        (CountsStrangersTwice, "always", counted_once),
        (CountsStrangersTwice, "always", counted_once_at_last),
        (CountsStrangersTwice, "every_step", counts_by_one),
    ],
)
def test_a_hunt_fails_exactly_the_broken_version(kind, keyword, function, is_fixed):
    result = hunted(model_of(kind, is_fixed, **{keyword: [function]}))
    assert result[function.__name__].failed != is_fixed
    assert not result.disagreements


def through_alias(members):
    take = members.pop
    return take()


FIRST_MEMBER = {
    "pop": lambda members: members.pop(),
    "alias": through_alias,
    "fromkeys": lambda members: next(iter(dict.fromkeys(members))),
    "tuple": lambda members: tuple(members)[::-1][-1],
    "iterator": lambda members: next(members.__iter__()),
}


def taking(members, first_of):
    class Taker(Greeter):
        def start(self):
            self.send(IN_RANGE, {*members})

        def receive(self, sender, received):
            self.items = [first_of(received)]

    return model_of(Taker, when_quiescent=[agree])


@pytest.mark.parametrize("members", [(1, 2), ("a", "b")], ids=["numbers", "texts"])
@pytest.mark.parametrize("way", FIRST_MEMBER)
def test_every_way_to_read_a_received_set_gets_other_orders(way, members):
    result = hunted(taking(members, FIRST_MEMBER[way]))
    assert result["agree"].failed
    assert not result.disagreements


def test_popping_a_list_beside_a_received_set_keeps_the_nodes_live():
    result = hunted(taking(("a", "b"), lambda members: sorted(members).pop()))
    assert not result["agree"].failed
    assert result.guarded_because is None


@cache
def address_of(number):
    return str(ipaddress.ip_address(number))


class ConnectsLate(Greeter):
    def receive(self, sender, count):
        self.items = [address_of(count)]
        if count == 77 and not self.is_fixed:
            self.items.append(socket.socketpair())
        if count < 80:
            self.send(sender, count + 1)


def test_a_library_keeps_the_nodes_live_and_a_late_socket_is_still_refused():
    assert hunted(model_of(ConnectsLate, terminates=True)).guarded_because is None
    with pytest.raises(ModelError, match=r"calls .*socket"):
        hunted(model_of(ConnectsLate, is_fixed=False, terminates=True))


class ListsOnLoss(Greeter):
    def receive(self, sender, message):
        self.peers = {sender, self.name} if self.is_fixed else {1, 2}

    def link_down(self, other):
        if hasattr(self, "peers"):
            for peer in self.peers:
                self.items.append(peer)
            self.items.sort()


def runs_of(model, seeds, nodes=3, **options):
    hunter = GraphHunter(load_network_hunt(model, nodes=nodes, strategy="swarm", **options))
    with hunter.guarded():
        return {seed: hunter.run(seed) for seed in seeds}


def test_a_fallback_to_the_guards_names_its_line_and_ends_with_its_seed():
    model = model_of(ListsOnLoss, is_fixed=False, may=[LinkDown], at_most=1, terminates=True)
    runs = runs_of(model, range(16))
    (reason,) = {run.guarded_because for run in runs.values()} - {None}
    assert "a set is iterated at test_live_nodes.py:" in reason
    assert any(run.guarded_because is None for run in runs.values())
    assert runs == runs_of(model, reversed(range(16)))


def test_a_loop_over_names_in_link_down_keeps_the_nodes_live():
    model = model_of(ListsOnLoss, may=[LinkDown], at_most=1, terminates=True)
    assert {run.guarded_because for run in runs_of(model, range(8)).values()} == {None}


class Stubbed(Greeter):
    stubs = {"random.random": lambda node: 0.5}  # noqa: RUF012

    def actions(self):
        return [] if random.random() == 0.5 else ["unstubbed"]

    def act(self, action):
        raise AssertionError(action)

    def receive(self, sender, message):
        assert random.random() == 0.5
        if self.is_fixed == "connects":
            self.items.append(socket.socketpair())
        elif self.is_fixed == "reads":
            with open(__file__) as file:
                self.items.append(file.read(1))


def test_a_stub_keeps_the_nodes_live_and_excuses_nothing_else():
    (run,) = runs_of(model_of(Stubbed, terminates=True), [1]).values()
    assert (run.guarded_because, run.failures) == (None, ())
    for fault, call in ("connects", "socket"), ("reads", "open"):
        with pytest.raises(ModelError, match=f"calls .*{call}"):
            runs_of(model_of(Stubbed, fault, terminates=True), [1])


class ListsLate(Greeter):
    def receive(self, sender, message):
        if message < 70:  # beyond the dry run
            self.send(sender, message + 1)
            return
        for letter in set(self.is_fixed):
            self.items.append(letter)


@pytest.mark.parametrize(
    ("members", "warnings"), [("abc", 0), ("abcde", 1), ((1, 2), 0), ((1, 9), 1)]
)
def test_a_built_set_gets_a_warning_only_for_orders_that_no_seed_draws(members, warnings):
    result = hunt(model_of(ListsLate, members, terminates=True), nodes=2, examples=1)
    assert ["only some of its orders" in text for text in result.warnings] == [True] * warnings


class PicksLate(ListsLate):
    def receive(self, sender, message):
        if message < 70:
            self.send(sender, message + 1)
            return
        todo, table = set("abcdefgh"), {}
        self.items = [next(iter(todo))]
        for letter in todo:
            table[letter] = 0
        while todo:
            del table[todo.pop()]


def test_a_large_set_gets_no_warning_if_the_drawn_orders_give_every_result():
    assert not hunt(model_of(PicksLate, terminates=True), nodes=2, examples=3).warnings


def has_links(net):
    ends = [a for a, b in net.links]
    return len(ends) > 1


def begins_low(net):
    ends = [a for a, b in net.links]
    return ends[0] != "n03"


def test_a_loop_over_the_links_fails_only_if_its_order_matters():
    blind, dependent = (
        hunt(model_of(ListsOnLoss, always=[each]), nodes=4, examples=1)
        for each in (has_links, begins_low)
    )
    assert (blind.ok, [*blind.warnings]) == (True, [])
    assert "begins_low is violated" in str(dependent)


def test_workers_agree_on_a_property_that_writes():
    model = model_of(CountsStrangersTwice, is_fixed=False, always=[counted_once])
    one, two = (hunted(model, workers=workers).findings for workers in (1, 2))
    assert [each.origin() for each in one] == [each.origin() for each in two] != []


@pytest.mark.parametrize(
    "example", ["babel", "routing", pytest.param("pubsub", marks=pytest.mark.slow)]
)
def test_steps_in_place_give_the_runs_of_the_compilers_steps(example, monkeypatch, pytestconfig):
    model = pytestconfig.rootpath / "examples" / "classes" / f"{example}.py"
    in_place = runs_of(model, range(4), nodes=7)
    monkeypatch.setattr(running_network, "has_local_steps", lambda _: False)
    assert in_place == runs_of(model, range(4), nodes=7)
