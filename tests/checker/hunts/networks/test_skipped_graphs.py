"""Only the user's own `raise` or `assert` leaves a graph out without a warning."""

from inspect import getsource
from ipaddress import ip_address

import pytest

from roamcheck import Network, Node, check, hunt
from roamcheck.checker.families.sizes import node_counts
from support import commands

RUNS = {"nodes": "2-4", "examples": 12, "strategy": "swarm"}


@pytest.fixture(autouse=True)
def _few_draws(monkeypatch):
    """Give up a size sooner. Every connected graph of three nodes is refused anyway."""
    monkeypatch.setattr("roamcheck.checker.families.networks.settings.DRAWS_OF_SIZE", 5)
    monkeypatch.setattr("roamcheck.checker.families.networks.settings.DRAWS", 30)


class Greeter(Node):
    def __init__(self, peers):
        self.peers = peers
        self.heard = 0

    def start(self):
        for peer in self.peers:
            self.send(peer, "hello")

    def receive(self, sender, message):
        self.heard += 1


def hears_each_once(node: Greeter):
    return node.heard <= len(node.peers)


def greeters(graph, how="unpack"):
    if len(graph) == 3 and sum(map(len, graph.values())) > 2:
        assert how != "assert"
        if how == "raise":
            raise ValueError("not three")
        if how == "library":
            ip_address("nowhere")
        (_,) = graph
    return Network({n: Greeter(graph[n]) for n in graph}, graph, always=[hears_each_once])


@pytest.mark.parametrize("how", ["unpack", "library", "raise", "assert"])
def test_an_accident_fails_hunts_and_scopes(how):
    codes = ["skipped-graph"] if how in ("unpack", "library") else []
    hunted = hunt(greeters, params={"how": how}, **RUNS)
    assert "each run: a connected graph of 2, 4 nodes" in hunted.heading()
    for result in hunted, check(greeters, params={"how": how}, nodes=3, moves=0):
        assert [each.code for each in result.warnings] == codes
        assert all(each.subject.startswith("test_skipped_graphs.py:") for each in result.warnings)
        assert result.ok == (not codes)


def test_pytest_is_told_the_sizes(roamcheck, request):
    roamcheck(greeters, params={"how": "raise"}, **RUNS).holds("hears_each_once")
    line = next(text for key, text in request.node.user_properties if key == "roamcheck-omitted")
    assert line.endswith("(not three); the others have 2, 4 nodes")
    request.node.user_properties.clear()  # to keep it out of this suite's own summary


def test_many_gaps_are_counted():
    assert node_counts([2, 4, 5, 6]) == "2, 4–6 nodes"
    assert node_counts(range(3, 20, 2)) == "3–19 nodes (9 of these sizes)"


@pytest.mark.parametrize("kind", ["--seeds=12", "--moves=0"])
def test_a_sweep_and_its_report_keep_the_warning(tmp_path, kind):
    parts = map(getsource, (Greeter, hears_each_once, greeters))
    (tmp_path / "greeters.py").write_text("from roamcheck import Network, Node\n" + "".join(parts))
    nodes = "3" if kind == "--moves=0" else "2-3"
    sweep = "sweep", "greeters.py", kind, "--nodes", nodes, "--master=none", "--out=swept"
    for words in sweep, ("report", "swept"):
        done = commands.roamcheck(*words, cwd=tmp_path)
        assert done.returncode == 3, done.stderr
        assert "--accept skipped-graph:greeters.py:" in done.stdout + done.stderr
    assert kind == "--moves=0" or "a connected graph of 2 nodes" in done.stdout
