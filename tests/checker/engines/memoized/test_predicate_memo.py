"""Memoizing properties by the fields that they read changes no result."""

from dataclasses import dataclass, replace
from functools import cache

import numpy as np
import pytest

from roamcheck import Crash, LinkDown, Network, Node, check
from roamcheck.checker.engines.compiled import memory
from roamcheck.checker.engines.compiled.tables import predicates
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.model.interface import Predicate
from roamcheck.nodes.violation import Violation
from support.class_nodes import Program
from support.local_cluster import comparable_result
from support.tables import sample

ENGINES = [
    pytest.param({}, id="memoized"),
    pytest.param({"max_memory": 1 << 40}, id="compiled"),
]
MARKS = (1, 1, 1.0, True, True)


@dataclass(frozen=True)
class Counter:
    ticks: int = 0
    mark: object = 1

    def timers(self):
        return {"tick": 1} if self.ticks < 4 else {}

    def timeout(self, name):
        return replace(self, ticks=self.ticks + 1, mark=MARKS[self.ticks + 1])


@dataclass(frozen=True)
class Sender(Counter):
    def timeout(self, name):
        return super().timeout(name), [("b", "hello")] * (self.ticks == 3)


@dataclass(frozen=True)
class Receiver(Counter):
    def receive(self, sender, message):
        return self


class MutableCounter(Node):
    def __init__(self):
        self.ticks, self.mark = 0, 1

    timers = Counter.timers

    def timeout(self, name):
        self.ticks += 1
        self.mark = MARKS[self.ticks]


def is_marked(node):
    return node.mark is True


def one_marked(a, b):
    return not (is_marked(a) and is_marked(b))


def one_marked_in_net(net):
    nodes = net.nodes.values()
    return all(one_marked(a, b) for a in nodes for b in nodes if a is not b)


def sender_unmarked(node: Sender):
    return not is_marked(node)


def passed_twice(a, node: Counter):
    return not (a.ticks == 4 and is_marked(node))


PROPERTIES = {
    "always": [
        one_marked,
        one_marked_in_net,
        lambda a: a.ticks != 4,
        lambda a, b, c: one_marked(a, b) or one_marked(b, c),
        lambda net: not (net.in_flight or net.down),
        lambda net: ("a", "c") in net.links,
        lambda net: "True" not in str(vars(net.nodes["c"])),
    ],
    "when_quiescent": [one_marked],
    "sometimes": [lambda a, net: is_marked(a) and is_marked(net.nodes["c"])],
}
COUNTERS = dict.fromkeys("abc", Counter())
MIXED = COUNTERS | {"a": Sender(), "b": Receiver()}
NETWORKS = {
    "messages": Network(MIXED, **PROPERTIES),
    "faults": Network(COUNTERS, moves=[Crash("b"), LinkDown("a", "c")], **PROPERTIES),
    "class nodes": Network({name: MutableCounter() for name in "abc"}, **PROPERTIES),
    "classes vary": Network([COUNTERS, MIXED], always=[sender_unmarked, passed_twice]),
    "bound on a node": Network(MIXED, constraint=lambda c: not is_marked(c), **PROPERTIES),
    "bound on a pair": Network(MIXED, constraint=one_marked, **PROPERTIES),
    "bound on net": Network(MIXED, constraint=one_marked_in_net, **PROPERTIES),
    "liveness": Network(
        MIXED,
        eventually_always=[one_marked_in_net],
        leads_to=[(lambda a: is_marked(a), one_marked)],
    ),
}


@cache
def reference_result(name):
    return check(NETWORKS[name], engine="reference")


@pytest.mark.parametrize("options", ENGINES)
@pytest.mark.parametrize("name", sample(NETWORKS, rows=1))
def test_engine_matches_reference_explorer(name, options, monkeypatch):
    monkeypatch.setattr(memory, "BATCH_ROWS", 8)
    expected = reference_result(name)
    assert expected.traces
    result = check(NETWORKS[name], reduce=False, **options)
    assert comparable_result(result) == comparable_result(expected)


@pytest.mark.parametrize("options", ENGINES)
def test_property_is_called_once_per_combination_of_fields(options):
    calls = []

    def record(net):
        calls.append(repr([node.mark for node in net.nodes.values()]))
        return True

    result = check(Network(COUNTERS, always=[record]), reduce=False, audit=0, **options)
    assert result.stats.states == 125
    assert len(set(calls)) == 27
    assert len(calls) <= 30


@pytest.mark.parametrize("options", ENGINES)
def test_nodes_that_start_as_one_object_are_distinct(options):
    nodes = dict.fromkeys("ab", Counter(mark=True))
    result = check(Network(nodes, always=[one_marked_in_net]), **options)
    assert result["one_marked_in_net"].trace.length == 0


@pytest.mark.parametrize("options", ENGINES)
def test_late_variant_is_checked_although_its_fields_match_another_snapshot(options, tmp_path):
    program = Program(
        "self.d = dict(p=1, q=1); self.k = 0",
        members="def actions(self): return ['step']\n"
        "def act(self, action):\n"
        "    self.k = self.k % 3 + 1\n"
        "    self.d = dict(p=1, q=1)\n"
        "    if self.k == 3: self.k, self.d = 1, dict(q=1, p=1)",
        invariant="[*node.d] == ['p', 'q']",
    )
    assert program.check(tmp_path, **options)["invariant"].trace.length == 3


def test_violation_text_comes_from_the_state_itself():
    odd = Predicate((0,), lambda v: Violation(str(v[0])), projections={0: lambda n: n % 2})
    memo = PredicateMemos([1, 3])[odd]
    assert [str(memo.violation(row)) for row in ([0], [1])] == ["1", "3"]


@pytest.mark.parametrize("table_bits", [2, 22])
def test_batches_match_direct_evaluation_as_values_and_reads_grow(table_bits, monkeypatch):
    monkeypatch.setattr(predicates, "MAX_TABLE_BITS", table_bits)
    monkeypatch.setattr(predicates, "BLOCK_ROWS", 32)
    predicate = Predicate(
        (0, 1, 2),
        lambda v: Violation("odd") if v[0] > 4 and v[2] % 2 else None,
        reads_lazily=True,
        projections={0: None, 2: lambda n: n % 2},
    )
    values, random = [], np.random.default_rng(0)
    batch = predicates.BatchPredicates(predicates.PredicateMemos(values))
    for count in (0, 50, 50, 100):
        values += range(len(values), 2 * len(values) + 1)
        rows = random.integers(len(values), size=(count, 3), dtype=np.uint16)
        expected = [predicate.fails(row) for row in rows.tolist()]
        first = expected.index(True) if any(expected) else None
        assert batch.first_failing(predicate, rows) == first
        assert batch.failing(predicate, rows).tolist() == expected
