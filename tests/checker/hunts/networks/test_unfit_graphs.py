"""Graphs that a model refuses, and maps on which nothing would be tested."""

import json

import networkx as nx
import pytest

import roamcheck
from roamcheck import IN_RANGE, Network, Node
from roamcheck.checker.graphs.readers.reading import read_topology
from roamcheck.checker.hunts.networks.runs import Shortfall
from roamcheck.nodes.errors import ModelError, UsageError
from support.commands import roamcheck as command
from support.endings import closing

TOWN = {"x": ["y"], "y": ["x", "z"], "z": ["y"]}
FITS = {
    "any": lambda graph: True,
    "trees": lambda graph: sum(map(len, graph.values())) == 2 * len(graph) - 2,
    "seven": lambda graph: len(graph) == 7,
    "none": lambda graph: False,
    "typo": lambda graph: len(graph) < 3 or graph["gateway"],
}


class Relay(Node):
    def __init__(self, root):
        self.knows = self.name == root

    def start(self):
        if self.knows:
            self.send(IN_RANGE, "news")

    def receive(self, sender, message):
        if not self.knows:
            self.knows = True
            self.start()


def five_know(net):
    return sum(relay.knows for relay in net.nodes.values()) >= 5


def is_ignorant(relay: Relay):
    return not relay.knows


def flood(graph, fits="any", root=None, latency=0.1, goal=False, fails=False, harmless=()):
    if not FITS[fits](graph):
        raise ValueError("it does not fit")
    nodes = {name: Relay(root or min(graph)) for name in graph}
    properties = {"sometimes": [five_know] * goal, "always": [is_ignorant] * fails}
    return Network(nodes, graph, latency=latency, harmless=harmless, **properties)


def hunt(params, examples=12, **options):
    return roamcheck.hunt(flood, params=params, examples=examples, strategy="swarm", **options)


@pytest.mark.parametrize("fits", ["trees", "seven"])
def test_refused_graphs_are_skipped_and_counted(fits):
    result = hunt({"fits": fits}, nodes="2-9")
    assert (result.stats.examples, result.warnings) == (12, ())
    assert result.outcome_json()["refused_graphs"] > 0
    assert "that the function refuses (it does not fit)" in " ".join(result.footer())


@pytest.mark.parametrize(("fits", "error"), [("none", "refuses every"), ("typo", "KeyError")])
def test_a_function_that_accepts_no_graph_or_has_a_bug_is_an_error(fits, error):
    with pytest.raises(ModelError, match=error):
        hunt({"fits": fits}, nodes="2-4")


def test_the_seed_of_a_goal_reaches_it_again():
    result = hunt({"goal": True}, nodes="2-5", seed=1, examples=30)
    seed = result.goal_seeds["five_know"]
    assert f"seed {seed}" in result[five_know].reason
    assert hunt({"goal": True}, nodes="2-5", seed=seed, examples=1).reached_goals


@pytest.mark.parametrize(
    ("offline", "expected"),
    [
        ({"a": ["b"], "b": ["a"]}, {Shortfall.SILENT_GROUP}),
        ({"a": []}, {Shortfall.SILENT_GROUP, Shortfall.NO_STEP}),
    ],
)
def test_an_offline_root_fails_a_hunt(offline, expected):
    result = hunt({}, graph=offline | TOWN, examples=2)
    assert {*result.warnings} == expected
    assert not result.passes_strict
    assert "the largest has 3 nodes, and min(graph), a, lies outside" in result.system.bounds()
    assert hunt({"root": "x"}, graph=offline | TOWN, examples=2).passes_strict


def test_only_islands_may_be_left_out_without_a_warning():
    def part(graph, root):
        group = nx.node_connected_component(nx.Graph(graph), root)
        return flood({name: graph[name] for name in graph if name in group})

    options = {"graph": {"a": ["b"], "b": ["a"]} | TOWN, "examples": 2}
    town = roamcheck.hunt(part, params={"root": "x"}, **options)
    assert town.passes_strict
    assert town.system.bounds().endswith("the model uses only 3 nodes")
    island = roamcheck.hunt(part, params={"root": "a"}, **options)
    assert "the network for a graph of 5 nodes has only 2 nodes" in island.warnings


def test_a_netjson_collection_may_have_one_graph(tmp_path):
    graph = {"type": "NetworkGraph", "links": [{"source": "a", "target": "b"}]}
    file = tmp_path / "olsr.json"
    file.write_text(json.dumps({"collection": [{"type": "NetworkRoutes", "routes": []}, graph]}))
    assert read_topology(file).graph == {"a": ["b"], "b": ["a"]}
    file.write_text(json.dumps({"collection": [graph, graph]}))
    with pytest.raises(UsageError, match="keep only one"):
        read_topology(file)


def test_a_fallback_to_the_guards_is_announced_before_the_first_run():
    reports = []
    hunt({"harmless": ("os.getpid",)}, nodes=2, examples=1, progress=reports.append)
    assert reports[0].examples == 0
    assert "os.getpid harmless" in reports[0].notice


@pytest.mark.parametrize("latency", [None, 0.1])
def test_a_check_is_suggested_only_without_a_clock(latency, tmp_path):
    settings = "--set", "fails=true", "--set", f"latency={latency}"
    done = command("hunt", f"{__file__}:flood", *settings, "--first", "-v", "--traces", tmp_path)
    assert closing(done.stdout).command[1] == "replay"
    assert ("to check its graph" in done.stdout) == (latency is None)
