"""Every command applies fault budgets by link and by group."""

import json
from contextlib import nullcontext

import pytest

from roamcheck import ALL, Timing, check, load, replay, simulate
from roamcheck.checker.distributed_search import engine
from support.commands import roamcheck
from support.local_cluster import PicklingCluster, comparable_result
from support.sampling import search

MODEL = """
from roamcheck import Network, Node

class Source(Node):
    def start(self):
        self.broadcast(["wired", "radio"], "x")

class Sink(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1

def by_wire(wired):
    return wired.count == 1

def by_radio(radio):
    return radio.count == 1

def model(drops=1, others=0):
    return Network(
        {"source": Source(), "wired": Sink(), "radio": Sink()},
        losses={("source", "radio"): drops},
        duplicates={"radio": others},
        disconnects={("radio", "source"): others},
        crashes={frozenset(["radio"]): others},
        when_quiescent=[by_wire, by_radio],
    )
"""


@pytest.fixture
def model(tmp_path):
    (path := tmp_path / "sinks.py").write_text(MODEL)
    return path


def violated(result):
    return {name for name in result if result[name].status == "violated"}


@pytest.mark.parametrize("losses", [None, {"radio": ALL, ("source", "radio"): 2}])
def test_spark_matches_the_reference_engine(model, losses, monkeypatch):
    monkeypatch.setattr(engine, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    monkeypatch.setattr(
        "roamcheck.checker.distributed_search.plugin.probe_branching", lambda *_: None
    )
    system = load(model, params={"others": 1}, losses=losses)
    result = check(system, engine="spark")
    assert violated(result) == {"by_radio"}
    assert comparable_result(result) == comparable_result(check(system, engine="reference"))


def test_search_and_simulate_spare_the_other_links(model):
    system = load(model, params={"others": 1})
    assert violated(search(system, examples=20, strategy="swarm")) == {"by_radio"}
    result = simulate(system, runs=10, timing=Timing(loss=1.0))
    assert set(result.traces) == {"by_radio"}


def test_a_trace_keeps_keyed_losses_that_override_the_models(model, tmp_path):
    result = check(load(model, losses={("source", "wired"): ALL, "wired": 1}))
    result["by_wire"].trace.save(path := tmp_path / "trace.jsonl")
    header = json.loads(path.read_text().partition("\n")[0])
    assert header["keyed_losses"] == [[["source", "wired"], "ALL"], ["wired", 1]]
    replayed = replay(path, model)
    assert (replayed.length, replayed.warnings) == (2, ())

    path.write_text(path.read_text().replace('"ALL"', "null"))
    assert "keyed_losses must be a list" in roamcheck("replay", path, "--model", model).stderr


def test_sweep_varies_a_keyed_budget(model, tmp_path):
    pytest.importorskip("pyarrow")
    local = ("--out", tmp_path / "out", "--master", "none")
    output = roamcheck("sweep", model, "--set", "drops=0..1", *local).stdout
    assert "the link source→radio loses at most 1 message" in " ".join(output.split())


def test_run_drops_messages_on_the_named_links_only(model, tmp_path):
    logs = tmp_path / "logs"
    arguments = ("--seeds", 1, "--fault", "loss=1", "--logs", logs)
    assert roamcheck("run", model, *arguments, cwd=tmp_path).returncode == 1
    folder = logs / "0000"
    assert '"take"' in (folder / "wired.ndjson").read_text()
    assert '"take"' not in (folder / "radio.ndjson").read_text()
    manifest = json.loads((folder / "network.json").read_text())
    assert manifest["keyed_losses"] == [[["source", "radio"], 1]]

    validated = roamcheck("validate", folder, "--of", model, cwd=tmp_path)
    assert validated.returncode == 1
    assert "by_radio" in validated.stdout


def test_run_plays_keyed_crashes_and_disconnects(model, tmp_path):
    logs = tmp_path / "logs"
    arguments = ("--set", "others=1", "--seeds", 5, "--logs", logs)
    assert roamcheck("run", model, *arguments, cwd=tmp_path).returncode in (0, 1)

    def events(node):
        lines = (
            line for log in logs.glob(f"*/{node}.ndjson") for line in log.read_text().splitlines()
        )
        return {json.loads(line).get("do") for line in lines} - {None, "start", "end"}

    assert events("wired") == {"take"}
    assert events("radio") - {"take"}
