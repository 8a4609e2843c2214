"""`check MODEL --nodes --moves`, and the rounds in which separate graphs take turns."""

import json
from pathlib import Path
from random import Random

import pytest

from roamcheck import IN_RANGE, Inject, LinkDown, LinkUp, Network, Node, check, replay
from roamcheck.checker.scopes.networks import rounds
from roamcheck.checker.scopes.networks.groups import every_graph
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck as command
from support.tables import sample

pytestmark = pytest.mark.quick

MODELS = Path(__file__).with_name("graph_models.py")


class Automaton(Node):
    def __init__(self, table):
        self.table = table
        self.level = 0

    def react(self, event):
        rise, sends = self.table[self.level][event]
        if rise and self.level < 3:
            self.level += 1
            if sends:
                self.send(IN_RANGE, "news")

    def receive(self, sender, message):
        self.react(0 if sender else 1)

    def link_down(self, other):
        self.react(2)


def low(node: Automaton):
    return node.level < 2


def near(n00, n01):
    return abs(n00.level - n01.level) < 2


def behind(n00, n01):
    return n01.level <= n00.level


def automata(graph, seed, at_most=1):
    rng = Random(seed)
    table = tuple(
        tuple((rng.random() < 0.7, rng.random() < 0.5) for _ in range(3)) for _ in range(4)
    )
    return Network(
        {name: Automaton(table) for name in graph},
        graph,
        transport="link",
        may=[Inject("n00", "go"), *rng.choice([[], [LinkUp, LinkDown]])],
        at_most=at_most,
        always=[low],
        when_quiescent=[near],
        **rng.choice([{}, {"eventually_always": [behind]}]),
        **rng.choice([{}, {"losses": 1}, {"concurrent_moves": 1}]),
    )


@pytest.fixture
def short_rounds(monkeypatch):
    monkeypatch.setattr(rounds, "FIRST_LIMIT", 3)


@pytest.mark.usefixtures("short_rounds")
@pytest.mark.parametrize("seed", sample(range(18), rows=1, seed=3))
def test_the_verdicts_are_those_of_separate_checks(seed):
    nodes, moves = 2 + seed % 2, seed % 3
    separate = [check(automata(graph, seed, moves)) for graph in every_graph(nodes)]
    together = check(automata, nodes=nodes, moves=moves, params={"seed": seed})
    assert not together.disagreements
    for name in separate[0].properties:
        assert together[name].failed == any(each[name].failed for each in separate)
        assert together[name].ok == all(each[name].ok for each in separate)


def test_the_total_replaces_at_most_and_the_trace_replays(tmp_path):
    assert check(f"{MODELS}:pokes", nodes=2, moves=2).passes_strict
    result = check(f"{MODELS}:pokes", nodes=2, moves=3)
    assert any("at most 3 moves in all" in fact for fact in result.ending().facts)
    assert "--moves 3" in " ".join(result.findings[0].check_command())
    result["low"].trace.save(tmp_path / "low.jsonl")
    assert replay(tmp_path / "low.jsonl", str(MODELS)).length == 3


def test_the_fixture_is_exhaustive(roamcheck):
    roamcheck("graph_models.py:pokes", nodes=2, moves=2).holds()
    roamcheck("graph_models.py:pokes", nodes=2, moves=3).violated("low", within=3)


def test_a_sweep_is_exhaustive(tmp_path):
    line = "sweep", f"{MODELS}:pokes", "--nodes=2", "--master=none", "--out", tmp_path / "out"
    (row,) = json.loads(command(*line, "--moves=2", "--json=-").stdout)["scopes"]
    assert row["status"] == "closed"
    assert command(*line, "--moves=3", "--resume").returncode == 2


def test_the_advice_on_periodic_timers_works():
    asked = {"nodes": 2, "moves": 0, "properties": "never_ahead", "max_states": 50}
    assert "add --concurrent-moves 1" in check(f"{MODELS}:dumps", **asked).scopes[0].advice
    assert check(f"{MODELS}:dumps", concurrent_moves=1, **asked).ok


@pytest.mark.parametrize("moves", [-1, "1-2", True, 1.5])
def test_a_total_is_one_natural_number(moves):
    with pytest.raises(UsageError, match="moves"):
        check(f"{MODELS}:pokes", nodes=2, moves=moves)


class Tally(Node):
    def __init__(self, degree):
        self.degree = degree
        self.count = 0

    def receive(self, sender, message):
        if self.degree:
            self.count += 1


def calm_on_triangle(n00, n01):
    return n00.degree + n01.degree < 4 or n00.count < 5


def tallies(graph):
    nodes = {name: Tally(len(others)) for name, others in graph.items()}
    return Network(nodes, graph, may=[Inject("n00", "go")], always=[calm_on_triangle])


@pytest.mark.usefixtures("short_rounds")
@pytest.mark.parametrize("nodes", [3, "2-3"])
def test_an_endless_graph_starves_no_other(nodes):
    result = check(tallies, nodes=nodes, max_states=10_000)
    assert result.findings[0].scope.nodes == 3
    assert result.stats.states < 10_000


@pytest.mark.usefixtures("short_rounds")
def test_an_open_scope_counts_its_graphs_and_suggests_a_total():
    result = check(tallies, nodes=2, max_states=20)
    (scope,) = result.scopes
    assert result.exit_code == 3
    assert (scope.closed_graphs, scope.open_graphs, scope.graphs_not_begun) == (1, 1, 0)
    assert "--moves 2" in scope.advice
    assert check(tallies, nodes=2, moves=2).ok
