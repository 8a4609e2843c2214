"""`Network(symmetric=...)`: counts, refusals, and the cases in which it is not applied."""

from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path

import pytest

from roamcheck import Inject, ModelError, Network, Node, check, load, replay
from support.sampling import search

ROOT = Path(__file__).parents[4]
NAMES = ("a", "b", "c")
Name = StrEnum("Name", NAMES)


@dataclass(frozen=True)
class Counter:
    count: int = 0
    is_odd: bool = False

    def receive(self, sender, message):
        assert message != "fail"
        return Counter(self.count + 1, not self.is_odd)


@dataclass(frozen=True)
class Relay:
    def receive(self, sender, choose):
        return self, [(choose(), "go")]


def small(node: Counter):
    return node.count < 2


def counters(**options):
    defaults = {
        "nodes": dict.fromkeys(NAMES, Counter()),
        "moves": [Inject(name, "go") for name in NAMES],
        "always": [small],
        "symmetric": [NAMES],
    }
    return Network(**defaults | options)


def relayed(choose):
    return {"nodes": {**counters().nodes, "relay": Relay()}, "moves": [Inject("relay", choose)]}


def assert_not_applied(result, reason):
    assert "symmetry" not in result.stats.reductions
    assert any("was not applied" in text and reason in text for text in result.warnings)


def test_one_state_per_orbit_is_explored():
    result = check(counters())
    assert (result.stats.states, result.warnings) == (4, ())
    assert result.to_json()["reductions"] == ["symmetry"]


@pytest.mark.parametrize(
    ("path", "params", "states"),
    [
        ("examples/two_phase_commit.py", {"workers": 8}, 1_461),
        pytest.param(
            "examples/classes/two_phase_commit.py", {"workers": 8}, 1_461, marks=pytest.mark.slow
        ),
        pytest.param("benchmarks/models/raft.py", {"terms": 3}, 104_963, marks=pytest.mark.slow),
    ],
)
def test_counts_match_other_checkers(path, params, states):
    result = check(load(ROOT / path, params={**params, "symmetric": 1}), workers=2)
    assert (result.ok, result.stats.states) == (True, states)


def test_lamport_mutex_is_refused_with_the_frozenset_hint():
    network = load(ROOT / "examples/lamport_mutex.py").network
    with pytest.raises(ModelError, match=r"p0 starts as Process.*frozenset"):
        check(replace(network, symmetric=[network.nodes]))


def test_lamport_mutex_with_frozensets_is_refused_for_its_tie_break(tmp_path):
    source = (ROOT / "examples/lamport_mutex.py").read_text().replace("tuple(", "frozenset(")
    (path := tmp_path / "mutex.py").write_text(
        source.replace("constraint=", "symmetric=[names], constraint=")
    )
    with pytest.raises(ModelError, match=r"not interchangeable: timers\(\) of .*enter"):
        check(path)


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"symmetric": NAMES}, "list of groups"),
        ({"symmetric": True}, "list of groups"),
        ({"symmetric": [("a", "z")]}, "no node 'z'"),
        ({"symmetric": [("a", "b"), ("b", "c")]}, "lists b twice"),
        ({"links": [("a", "b")]}, "links has"),
        ({"synchronous": [("a", "b")]}, "synchronous has"),
        ({"moves": [[Inject(name, "go") for name in NAMES]]}, "no counterpart"),
        ({"may": [Inject("c", "go")]}, "no counterpart"),
        ({"always": [lambda c: c.count < 1]}, "applies to c, not to b"),
        # Two swaps separate the violation from the explored state (1, 0, 0).
        ({"always": [lambda a, b, c: c.count <= a.count + b.count]}, "another for"),
        ({"always": [lambda a, b, c: a.is_odd or not c.count]}, "another for"),
        ({"constraint": lambda net: not net.nodes["c"].count}, "constraint has one result"),
        (relayed(lambda: "c"), r"relay\.receive.* sends \('c', 'go'\)"),
    ],
)
def test_false_declaration_is_refused(options, text):
    with pytest.raises(ModelError, match=text):
        check(counters(**options))


def test_symmetric_property_may_read_different_fields_of_named_nodes():
    result = check(counters(always=[lambda a, b, c: a.is_odd + b.count + c.count < 3]))
    assert (result.stats.states, result["<lambda>"].trace.length) == (4, 3)


@pytest.mark.parametrize("max_memory", [None, 1 << 40])
def test_step_within_an_orbit_is_not_quiescence(max_memory):
    @dataclass(frozen=True)
    class Alternator:
        pair: tuple

        def timers(self):
            return {"turn": 1}

        def timeout(self, name):
            return Alternator(self.pair[::-1])

    nodes = [{"a": Counter(), "b": Counter(), "x": Alternator((*p,))} for p in ("ab", "ba")]
    stats = check(Network(nodes, symmetric=[("a", "b")]), max_memory=max_memory).stats
    assert (stats.states, stats.quiescent) == (1, 0)


class Fragile(Node):
    def receive(self, sender, message):
        assert message != "fail"


@pytest.mark.parametrize("kind", [Counter, Fragile])
def test_exception_has_a_shortest_trace(kind):
    moves = [[Inject(name, "go"), Inject(name, "fail")] for name in NAMES]
    result = check(counters(nodes={name: kind() for name in NAMES}, moves=moves, always=[]))
    assert result["no_exception"].caption() == "a shortest counterexample, 2 steps"
    assert result.stats.reductions == ("symmetry",)


class Ignoring(Fragile):
    ignore = ("cache",)


class Returning(Fragile):
    def returned(self, to, message):
        pass


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"eventually_always": [small]}, "liveness"),
        ({"terminates": True}, "liveness"),
        ({"symmetric": [("a",)]}, "two nodes"),
        ({"nodes": dict.fromkeys(NAMES, Ignoring())}, "ignore"),
        ({"nodes": dict.fromkeys(NAMES, Returning()), "order": "any", "disconnects": 1}, "sorted"),
        (relayed(lambda: Name.c), "plain str"),
    ],
)
def test_unsupported_network_is_searched_in_full(options, reason):
    assert_not_applied(check(counters(always=[], **options)), reason)


def test_other_searches_say_that_they_do_not_use_it():
    assert_not_applied(check(counters(), reduce=False), "turned off")
    assert_not_applied(check(counters(), engine="reference"), "reference")
    assert_not_applied(search(counters(), strategy="random", examples=1), "exhaustive")


def test_safety_property_is_reduced_when_selected_alone():
    assert check(counters(terminates=True), properties=["small"]).stats.states == 4


@pytest.mark.parametrize("folder", ["examples", "examples/classes"])
def test_stored_trace_replays_without_the_reduction(folder, tmp_path):
    source = (ROOT / folder / "two_phase_commit.py").read_text()
    (path := tmp_path / "hasty.py").write_text(source.replace("== len(self.workers)", ">= 2"))
    check(load(path, params={"symmetric": True}))["agree"].trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", path).length == 7
