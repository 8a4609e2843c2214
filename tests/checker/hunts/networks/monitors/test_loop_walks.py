"""How the watch for routing loops stores next hops, and follows them."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from roamcheck.checker.hunts.networks.monitors import loops


@pytest.fixture
def on_hop(monkeypatch):
    """Let a watch call its functions directly, and return its listener for hops."""
    listener = Mock()
    monkeypatch.setattr(loops, "hop_listener", lambda *_: listener)
    monkeypatch.setattr(loops, "PropertyCaller", lambda _, call, kind: SimpleNamespace(call=call))
    return listener


def watch_of(**hops):
    watch = loops.LoopWatch(Mock(), lambda node: node)
    for name, hop in hops.items():
        watch.store(name, hop)
    return watch


def test_only_a_node_with_a_next_hop_is_reported(on_hop):
    assert watch_of(a="b", b=None, c=None).hops == {"a": ["b"], "b": [None], "c": [None]}
    assert on_hop.call_count == 1


def test_a_walk_into_a_loop_of_other_nodes_ends(on_hop, monkeypatch):
    watch = watch_of(a="b", b="c", c="b")
    assert watch.goes_astray("b", 0)
    monkeypatch.setattr(loops, "hops_of", Mock(side_effect=[("b",), ("c",), ("b",)]))
    assert not watch.goes_astray("a", 0)
