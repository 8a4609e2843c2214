"""A graph as `links`, and the moves of `may` that name no nodes."""

from dataclasses import dataclass
from itertools import permutations

import pytest

from roamcheck import Crash, LinkDown, LinkUp, Network, Restart, Walk, check
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.nodes.errors import ModelError


@dataclass(frozen=True)
class Quiet:
    def receive(self, sender, message):
        return None


@dataclass(frozen=True)
class Monitor:
    def sent(self, sender, to, message):
        return None


NODES = dict.fromkeys("abc", Quiet())


def compiled(network):
    builder = NetworkSystem(network).builder()
    return builder.with_model(lambda model: ([*map(str, model.steps)], model.initial_states))


def test_a_graph_lists_each_link_at_one_end_or_both():
    pairs = [("a", "b"), ("b", "c")]
    assert Network(NODES, {"a": ["b"], "b": {"c", "a"}, "c": ("b",)}).links == pairs
    assert Network(NODES, {"a": ["b"], "b": ["c"]}).links == pairs
    assert compiled(Network(NODES, dict.fromkeys(pairs, 1.5))) == compiled(Network(NODES, pairs))


@pytest.mark.parametrize(
    ("links", "text"),
    [({"a": "b"}, "list of node names"), ({"z": []}, "no node 'z'"), ({"a": ["z"]}, "no node 'z'")],
)
def test_a_wrong_graph_is_refused(links, text):
    with pytest.raises(ModelError, match=text):
        compiled(Network(NODES, links))


@pytest.mark.parametrize(
    ("move", "count"), [(LinkUp, 2), (LinkDown, 2), (Walk, 3), (Crash, 1), (Restart, 1)]
)
def test_a_bare_move_is_for_all_nodes_but_monitors(move, count):
    nodes = {**NODES, "monitor": Monitor()}
    written = [move(*names) for names in permutations("abc", count)]
    bare = Network(nodes, [("a", "b")], may=[move])
    assert compiled(bare) == compiled(Network(nodes, [("a", "b")], may=written))


def test_a_bare_move_must_be_optional():
    with pytest.raises(ModelError, match="Crash without nodes is allowed only in may"):
        compiled(Network(NODES, moves=[Crash]))


def test_no_optional_move_happens_without_a_budget():
    result = check(Network(NODES, may=[Crash], at_most=0, always=[lambda net: not net.down]))
    assert result.stats.states == 1
