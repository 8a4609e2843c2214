"""When a hunt calls a property again, and what it notes of a call."""

from contextlib import nullcontext
from random import Random
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from roamcheck.checker.hunts.networks.monitors import properties
from roamcheck.checker.hunts.networks.monitors.property_orders import PropertyOrders
from roamcheck.checker.hunts.networks.sparse.layout import GuardedLayout, SparseLayout
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.learned import NODE_CLOCKS, Learned, RebuildWith
from roamcheck.nodes.moments import TIMES

LINKS = ("links",)


class Watched(properties.WatchedProperty):
    """A property over the nodes a and b, without a network around it."""

    def __init__(self, layout_class=SparseLayout, identity=None, merger=None, **fields):
        self.layout = Mock(spec=layout_class, merger=merger, learned=Learned())
        self.analysis = SimpleNamespace(identity=identity)
        self.name, self.kind = "p", PropertyKind.EVERY_STATE
        self.named, self.ranging = {}, {"node": dict.fromkeys("ab")}
        self.ranged = {*"ab"}
        self.reads = None
        self.takes_net = self.is_guarded = self.reads_clock = False
        self.borrower = nullcontext()
        self.orders = PropertyOrders(Random(0))
        vars(self).update(fields)


def reading_links(state, chosen, reads):
    if reads is not None:
        reads.add(LINKS)
    return True


def called_for(prop, changed):
    return "".join(name for (name,), _ in prop.results(None, changed))


@pytest.mark.parametrize(
    ("options", "reads", "after_a_changes"),
    [
        ({}, {LINKS}, "a"),
        ({"layout_class": GuardedLayout}, None, "ab"),
        ({"identity": object()}, None, "ab"),
        ({"layout_class": GuardedLayout, "takes_net": False}, set(), "a"),
    ],
)
def test_only_changed_nodes_are_asked_if_the_reads_are_known(options, reads, after_a_changes):
    prop = Watched(**{"takes_net": True} | options, is_guarded=True, evaluate=reading_links)
    assert (called_for(prop, None), prop.reads) == ("ab", reads)
    assert called_for(prop, {"a"}) == after_a_changes
    assert called_for(prop, {LINKS}) == ("" if reads == set() else "ab")


@pytest.mark.parametrize(
    ("kind", "of_b"), [(PropertyKind.EVERY_STATE, []), (PropertyKind.LEADS_TO, [(("b",), False)])]
)
def test_a_node_of_another_class_is_skipped_but_meets_no_goal(kind, of_b):
    def fits(state, chosen):
        return chosen == ("a",)

    prop = Watched(merger=object(), kind=kind, fits=fits, evaluate=reading_links)
    assert [*prop.results(None, None)] == [(("a",), True), *of_b]


def test_a_property_that_asks_for_the_time_gets_it_from_then_on(monkeypatch):
    monkeypatch.setattr(properties, "times_of", lambda *_: "noon")
    request = RebuildWith(Learned(runtime_settings={NODE_CLOCKS: 1}))
    call = Mock(side_effect=[request, True, False])
    prop = Watched(ranging={}, plain_call=call)
    assert [prop.evaluate({}, (), None) for _ in range(2)] == [True, False]
    assert [each.args[0] for each in call.call_args_list] == [{}, {TIMES: "noon"}, {TIMES: "noon"}]
    assert prop.layout.learned == request.learned


def test_a_property_of_two_nodes_is_asked_about_each_pair_of_different_nodes():
    ranging = {"one": dict.fromkeys("ab"), "other": dict.fromkeys("ab")}
    prop = Watched(ranging=ranging, evaluate=reading_links)
    assert [chosen for chosen, _ in prop.results(None, None)] == [("a", "b"), ("b", "a")]


@pytest.mark.parametrize(("name", "reads"), [("nodes", {"a", "b"}), ("links", {LINKS})])
def test_net_notes_which_part_was_read(monkeypatch, name, reads):
    monkeypatch.setattr(properties.LazyNet, "__getattr__", lambda *_: None)
    net = object.__new__(properties.NotedNet)
    object.__setattr__(net, "compiler", SimpleNamespace(nodes="ab"))
    object.__setattr__(net, "reads", set())
    getattr(net, name)
    assert net.reads == reads


def test_other_orders_of_sets_are_tried_ever_more_rarely():
    def reads_a_set():
        calls.append(None)
        return len([*{"a", "b"}]) == 2

    orders = PropertyOrders(Random(0))
    repeats = []
    for _ in range(1_000):
        calls = []
        assert orders.result(reads_a_set)
        repeats.append(len(calls) > 1)
    assert all(repeats[:8])
    assert 0 < sum(repeats[500:]) < 50
