"""Nodes and messages may hold a frozendict, a sentinel or a template string."""

from copy import replace
from dataclasses import dataclass

import pytest

from roamcheck import Inject, ModelError, Network, Node, check
from roamcheck.checker.counterexamples.wording.readable import readable_repr
from roamcheck.model.classes.savepoint import Savepoint
from roamcheck.model.runtime.codec import MessageCodec
from roamcheck.model.runtime.definitions import definitions
from roamcheck.model.support.text import stable_repr
from roamcheck.nodes.counters.rewriting import Rewriter
from roamcheck.nodes.values.identity import MUTABLE, canonical, identity, is_same
from support.commands import roamcheck

UNSET = sentinel("UNSET")
NAMESAKE = sentinel("UNSET")


class Table(frozendict):
    pass


class Unpickled(frozendict):
    def __getnewargs__(self):
        return ()


@dataclass(frozen=True)
class Frozen:
    value: object

    def receive(self, sender, update):
        return replace(self, value=update(self.value))


class Mutable(Node):
    def __init__(self, value):
        self.value = value

    def receive(self, sender, update):
        self.value = update(self.value)


every_kind = pytest.mark.parametrize("kind", [Frozen, Mutable])


def is_violated(node, invariant, *updates):
    network = Network({"n": node}, moves=[Inject("n", u) for u in updates], always=[invariant])
    result = check(network)
    assert not result.warnings
    return any(type(result[name].verdict).__name__ == "Violated" for name in result)


@every_kind
@pytest.mark.parametrize("order", [("a", "b"), ("b", "a")])
def test_each_order_of_equal_frozendicts_is_reached(kind, order, engine):
    updates = (lambda table: table | {"a": 1}), (lambda table: table | {"b": 1})
    assert is_violated(kind(frozendict()), lambda n: (*n.value,) != order, *updates)


@every_kind
@pytest.mark.parametrize("table", [frozendict, Table])
@pytest.mark.parametrize("first", "xy")
def test_a_property_sees_each_order_of_a_set_in_a_frozendict(kind, table, first):
    assert is_violated(kind(table(k=frozenset("xy"))), lambda n: next(iter(n.value["k"])) != first)


@every_kind
def test_sentinels_of_one_name_are_different_states(kind, engine):
    assert is_violated(kind(UNSET), lambda n: n.value is UNSET, lambda _: NAMESAKE)


def test_the_values_of_a_template_are_part_of_the_state():
    updates = (lambda _: t"got {1}"), (lambda _: t"got {2}")
    assert is_violated(Mutable(None), lambda n: not n.value or n.value.values != (2,), *updates)


def test_the_mutable_value_in_a_frozen_nodes_table_is_named():
    with pytest.raises(ModelError, match=r"field value: \[\] is a list"):
        check(Network({"n": Frozen(frozendict(k=[]))}))


def test_only_a_mutable_value_makes_a_frozendict_mutable():
    assert MUTABLE not in identity(frozendict(k=(1,)))
    assert MUTABLE in identity(frozendict(k=[1]))


def test_a_subclass_cannot_hide_its_items():
    assert not is_same(Unpickled(a=1), Unpickled(a=2))


def test_the_texts_behind_stored_digests_are_fixed():
    assert canonical(UNSET) == b"<sentinel'UNSET'"
    expected = b"<frozendict((<frozendict,\x02<dict[('a')(0x1);]),None,(),())"
    assert canonical(frozendict(a=1)) == expected


@pytest.mark.parametrize("text", [stable_repr, readable_repr])
def test_the_sets_in_a_frozendict_are_shown_sorted(text):
    assert text(frozendict(k=frozenset({8, 1}))) == "frozendict({'k': frozenset({1, 8})})"


@pytest.mark.parametrize("message", [frozendict(b=1, a=(2,)), Table(a=1), frozendict(k=NAMESAKE)])
def test_a_live_node_can_send_it(message):
    codec = MessageCodec(definitions([Frozen(UNSET), Frozen(message)]))
    assert is_same(codec.decode(codec.encode(message)), message)


def test_a_list_in_a_frozendict_is_rolled_back():
    table = frozendict(k=[])
    savepoint = Savepoint(table)
    table["k"].append(1)
    savepoint.roll_back()
    assert table["k"] == []


@pytest.mark.parametrize("table", [frozendict, Table])
def test_counters_are_rewritten_in_keys_and_values(table):
    assert is_same(Rewriter(str, leaf=int).rewrite(table({1: 2})), table({"1": "2"}))


def test_a_trace_shows_a_frozendict_and_replays(tmp_path):
    (tmp_path / "tally.py").write_text("""
from roamcheck import Inject, Network, Node
class Tally(Node):
    def __init__(self): self.votes = frozendict()
    def receive(self, sender, message): self.votes |= message
def empty(t): return not t.votes
def network(): return Network({"t": Tally()}, moves=[Inject("t", frozendict(a=1))], always=[empty])
""")
    output = roamcheck("check", "tally.py", cwd=tmp_path).stdout
    assert "frozendict() → frozendict({'a': 1})" in output
    assert "t.votes['a'] is set to 1" in output
    (trace,) = tmp_path.glob("roamcheck-traces/*.jsonl")
    page = roamcheck("replay", trace, "--model", "tally.py", "--to", "html", cwd=tmp_path)
    assert page.returncode == 0
