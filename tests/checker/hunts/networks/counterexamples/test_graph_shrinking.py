"""Shrinking keeps the failure, and tries only graphs that a hunt could have drawn."""

from random import Random
from types import SimpleNamespace

import networkx as nx
import pytest

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.graphs.adjacency import dead_ends, literal, node_names
from roamcheck.checker.graphs.drawing import draw_graph
from roamcheck.checker.graphs.edits import graph_size
from roamcheck.checker.hunts.networks.counterexamples import shrinking
from roamcheck.checker.hunts.networks.counterexamples.shrinking import Shrinker
from roamcheck.checker.hunts.networks.runs import FastRun, GraphStep
from roamcheck.checker.hunts.networks.slow_path import shrink_searched
from roamcheck.nodes.violation import Violation

FAILURE = Failure("safe", Violation("broken"))
SIZES = range(2, 33)
GRID = literal(
    nx.relabel_nodes(
        nx.convert_node_labels_to_integers(nx.grid_2d_graph(4, 8)), dict(enumerate(node_names(32)))
    )
)


class Rule:
    """A runner whose runs take every step, and fail by a rule. Its random runs all pass."""

    max_steps = 1000
    hunt = SimpleNamespace(topology=None)

    def __init__(self, failures):
        self.failures = failures
        self.graphs = []

    def run(self, seed, sizes):
        return FastRun({"n00": []}, [GraphStep("deliver")] * 1000)

    def follow(self, graph, steps, max_steps):
        self.graphs.append(graph)
        return FastRun(graph, steps, failures=tuple(self.failures(nx.Graph(graph), steps)))

    def improvise(self, graph, steps, seed, max_steps):
        return self.follow(graph, steps, max_steps)


def shrunk(runner, steps=(), sizes=SIZES):
    return Shrinker(runner, runner.follow(GRID, steps, 0), sizes[0]).result()


def failing_if(condition):
    return Rule(lambda graph, steps: [FAILURE] if condition(graph, steps) else [])


def is_far(graph, steps=()):
    return nx.eccentricity(graph, "n00") >= 5


def assert_drawable(graphs, fewest):
    assert graphs
    for graph in graphs:
        assert len(graph) >= fewest
        assert [*graph] == node_names(len(graph))
        assert nx.is_connected(nx.Graph(graph))


@pytest.mark.parametrize(
    ("condition", "size"),
    [
        (is_far, (6, 5)),
        (lambda graph, _: not nx.is_tree(graph), (3, 3)),
        (lambda graph, _: max(degree for _, degree in graph.degree) >= 4, (5, 4)),
    ],
)
def test_graph_shrinks_to_the_smallest_that_fails(condition, size):
    runner = failing_if(condition)
    assert graph_size(shrunk(runner).graph) == size
    assert_drawable(runner.graphs, 2)


def test_graph_keeps_the_lowest_size_of_the_hunt():
    runner = failing_if(lambda graph, steps: True)
    assert graph_size(shrunk(runner, sizes=range(5, 33)).graph) == (5, 4)
    assert_drawable(runner.graphs, 5)


def test_needed_move_follows_its_nodes_and_the_other_steps_go():
    def cuts_a_link(graph, steps):
        return any(step.action == "down" and graph.has_edge(*step.nodes) for step in steps)

    steps = [GraphStep("crash", (name,)) for name in GRID]
    steps += [GraphStep("down", ("n20", "n21")), GraphStep("deliver", ("n21", "n20"))]
    run = shrunk(failing_if(cuts_a_link), steps)
    assert (len(run.graph), run.steps) == (2, [GraphStep("down", ("n00", "n01"))])


@pytest.mark.parametrize(
    "other", [Failure("live", Violation("broken")), Failure("safe", Violation("broken"), True)]
)
def test_another_failure_or_a_suspicion_does_not_replace_the_violation(other):
    run = shrunk(Rule(lambda graph, steps: [FAILURE if is_far(graph) else other]))
    assert (len(run.graph), run.failure) == (6, FAILURE)


def test_new_hunt_leaves_a_local_minimum():
    runner = failing_if(lambda graph, steps: len(graph) in (32, 3))

    def run(seed, sizes):
        return runner.follow(draw_graph(sizes, Random(seed)), (), 0)

    runner.run = run
    assert graph_size(shrunk(runner).graph) == (3, 2)


def test_budget_counts_steps(monkeypatch):
    monkeypatch.setattr(shrinking, "EDIT_BUDGET", 1000)
    runner = failing_if(lambda graph, steps: len(graph) == 32)
    assert len(shrunk(runner, [GraphStep("call")] * 500).graph) == 32
    assert len(runner.graphs) < 30


def test_searched_graph_shrinks_although_small_graphs_pass():
    tried = []

    def search(graph):
        tried.append(graph)
        return (f"on {len(graph)}" if nx.diameter(nx.Graph(graph)) >= 9 else None), 10

    hunt = NetworkHunt(factory=None, nodes=range(3, 33))
    graph, found = shrink_searched(search, GRID, "on 32", hunt)
    assert (graph_size(graph), found) == ((10, 9), "on 10")
    assert_drawable(tried, 3)
    assert len({*map(repr, tried)}) == len(tried)


def test_a_node_between_two_kept_ones_is_no_dead_end():
    line = {"a": ["b"], "b": ["a", "c"], "c": ["b", "d"], "d": ["c"]}
    assert dead_ends(line, ["b", "d"]) == ["d"]
