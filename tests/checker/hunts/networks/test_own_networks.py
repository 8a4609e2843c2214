"""A model without a `graph` parameter is hunted on its own network."""

import json
from pathlib import Path

import pytest

from roamcheck import UsageError, hunt
from support.commands import roamcheck as command

SOURCE = """
from roamcheck import Inject, Network, Node

class Relay(Node):
    def __init__(self):
        self.got = 0

    def receive(self, sender, message):
        if sender is None:
            self.send("b", message)
        else:
            self.got += 1

def few(relay: Relay):
    return relay.got < 3

def relays(at_most=5, latency=None):
    # A graph hunt would drop c and d, and warn of nodes that are cut off.
    nodes = {name: Relay() for name in "abcd"}
    links = [("a", "b")]
    may = [Inject("a", "x")]
    return Network(nodes, links, may=may, at_most=at_most, latency=latency, always=[few])

def wrapper(**keywords):
    return relays(**keywords)

def timed():
    return relays(latency=1)

built = relays()
"""


@pytest.fixture(autouse=True)
def _model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("relays.py").write_text(SOURCE)


@pytest.mark.parametrize("name", ["relays", "wrapper", "timed", "built"])
def test_failure_keeps_all_nodes_and_names_no_graph(name):
    result = hunt(f"relays.py:{name}", examples=20, first=True)
    [finding] = result.findings
    assert finding.graph == {"a": ["b"], "b": ["a"], "c": [], "d": []}
    assert not result.warnings
    assert "graph" not in " ".join([*finding.facts(), *finding.check_options, finding.origin()])
    assert "node" not in finding.origin()


def test_trace_replays_and_suggested_check_fails():
    done = command("hunt", "relays.py", "--first", "--workers=1", "--traces=traces", "--json=-")
    [finding] = json.loads(done.stdout)["findings"]
    assert command("replay", finding["trace"], "--model=relays.py").returncode == 0
    assert command(*finding["check"][1:]).returncode == 1


def test_pass_has_no_doubt_and_suggests_no_graphs():
    done = command("hunt", "relays.py", "--set=at_most=2", "--seeds=3", "--strict")
    assert (done.returncode, done.stderr) == (0, "")
    assert "the model's own network of 4 nodes" in done.stdout
    assert "--nodes" not in done.stdout


def test_bursts_are_not_said_to_use_a_smaller_network():
    done = command("hunt", "relays.py", "--set=at_most=1000", "--seeds=1", "-v")
    [row] = [line for line in done.stdout.splitlines() if line.startswith("  bursts")]
    assert "has up to" in row


@pytest.mark.parametrize("option", [{"nodes": 4}, {"nodes": "2-32"}, {"graph": {"a": ["b"]}}])
def test_sizes_and_topologies_are_refused(option):
    with pytest.raises(UsageError, match=f"leave --{next(iter(option))} out"):
        hunt("relays.py:built", **option)


def test_the_fixture_hunts_with_its_engine(roamcheck):
    assertions = roamcheck("relays.py", engine="hunt", examples=20, first=True)
    assertions.violated("few")
    assert assertions.result.findings


@pytest.mark.parametrize(("options", "kind"), [((), "network"), (("--max-states=0",), "hunt")])
def test_sweep_hunts_only_without_a_search_of_states(options, kind):
    done = command("sweep", "relays.py", *options, "--seeds=3", "--master=none", "--out=out")
    assert done.returncode == 1
    assert "warning" not in done.stderr
    assert json.loads(Path("out/sweep.json").read_text())["kind"] == kind
    assert "graph" not in command("report", "out").stdout
