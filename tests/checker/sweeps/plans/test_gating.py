"""A sweep's rows, its report and a resumed run all follow the gate."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import sweep
from roamcheck.app.api import ask
from roamcheck.app.sweeping import plan_of
from roamcheck.checker.sweeps.plans.configurations import judge_rows
from roamcheck.checker.sweeps.plans.sweep import run_sweep
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.storage import RemoteStore
from roamcheck.checker.sweeps.stores.store import stored_gate
from roamcheck.checker.verdicts.gate import Gate
from support.commands import roamcheck
from support.stored import copy_sample, snapshot
from support.sweeps import stable_rows

MODEL = """
from roamcheck import Inject, Network, Node

class Client(Node):
    def start(self):
        self.send("bank", "pay")
        self.set_timer("bank")

    def timeout(self, name):
        self.send("bank", "pay")

    def receive(self, sender, message):
        self.cancel_timer("bank")

class Bank(Node):
    def __init__(self, fixed):
        self.fixed, self.charges = fixed, 0

    def receive(self, sender, message):
        if not (self.fixed and self.charges):
            self.charges += 1
        self.send(sender, "done")

def once(bank):
    return bank.charges <= 1

def positive(bank):
    return bank.charges >= 0

def overcharged(bank):
    return bank.charges > 5

def retry(fixed=False):
    return Network({"client": Client(), "bank": Bank(fixed)}, always=[once])

def vacuous():
    nodes = {"client": Client(), "bank": Bank(True)}
    return Network(nodes, always=[positive], leads_to=[(overcharged, once)])

def blind(net):
    return len(net.nodes) == 2

def blinded():
    return Network({"client": Client(), "bank": Bank(True)}, always=[blind], early_timeouts=0)

class Idle(Node):
    def __init__(self):
        self.total = 0

    def receive(self, sender, message):
        pass

def third(net):
    return sum(node.total == 0 for node in net.nodes.values()) > 2

def scoped(graph):
    nodes = {name: Idle() for name in graph}
    return Network(nodes, graph, [Inject(min(graph), 0)], leads_to=[(third, third)])
"""
HERE = ("--master=none", "--out=out")


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("model.py").write_text(MODEL)


def jobs(folder="out"):
    return stable_rows(Path(folder))["jobs"]


def reported(*options):
    done = roamcheck("report", "out", *options, "--json=-")
    record = json.loads(done.stdout)
    assert record["exit_code"] == done.returncode
    return record


@pytest.mark.parametrize(
    ("options", "outcome", "code", "verdict", "passes_strict"),
    [
        ((), "undecided", 3, "unknown", False),
        (("--accept=vacuous",), "holds", 0, "holds", True),
        (("--no-strict",), "holds", 0, "holds", False),
    ],
)
def test_rows_and_report_follow_the_gate_of_the_sweep(
    options, outcome, code, verdict, passes_strict
):
    assert roamcheck("sweep", "model.py:vacuous", *HERE, *options).returncode == code
    (row,) = jobs()
    assert (row["outcome"], row["exit_code"]) == (outcome, code)
    assert row["passes_strict"] is passes_strict
    verdicts = {each["property"]: each["verdict"] for each in row["verdicts"]}
    assert verdicts == {"positive": "holds", "overcharged leads to once": verdict}
    line = json.loads(Path("out/grid.jsonl").read_text())
    assert {name: each["verdict"] for name, each in line["properties"].items()} == verdicts
    record = reported()
    assert (record["exit_code"], record["combinations"][0]["outcome"]) == (code, outcome)


@pytest.mark.parametrize("kind", [(), ("--loss=0.1",)])
@pytest.mark.parametrize(
    ("first", "second", "outcome", "code"),
    [
        ("--strict", "--no-strict", "holds", 0),
        ("--accept=blind-property", "--strict", "undecided", 3),
    ],
)
def test_another_gate_judges_the_rows_as_a_new_sweep_would(kind, first, second, outcome, code):
    swept = "sweep", "model.py:blinded", *kind, "--master=none"
    assert roamcheck(*swept, "--out=out", first).returncode == 3 - code
    before = snapshot(Path("out/jobs"))
    record = reported(second)
    assert (record["exit_code"], record["totals"][0]["outcome"]) == (code, outcome)
    assert snapshot(Path("out/jobs")) == before
    assert roamcheck(*swept, "--out=out", second, "--resume").returncode == code
    assert reported()["exit_code"] == code
    assert roamcheck(*swept, "--out=new", second).returncode == code
    assert jobs() == jobs("new")


def test_a_doubt_that_a_larger_scope_refutes_leaves_the_row():
    swept = "sweep", "model.py:scoped", "--nodes=2-3", "--concurrent-moves=1"
    assert roamcheck(*swept, *HERE).returncode == 0
    assert [row["outcome"] for row in jobs()] == ["holds", "holds"]


def test_the_report_saves_the_counterexample_of_a_doubt():
    assert roamcheck("sweep", "model.py:retry", "--set=fixed=true,false", *HERE).returncode == 3
    assert [row["outcome"] for row in jobs()] == ["holds", "undecided"]
    roamcheck("report", "out", "--json=report.json")
    (example,) = json.loads(Path("report.json").read_text())["warning_traces"]
    replayed = roamcheck("replay", example["trace"], "--model=model.py:retry")
    assert "once is violated" in replayed.stdout


@pytest.mark.parametrize(("fixed", "code"), [("true", 0), ("false", 3)])
def test_a_sweep_of_seeds_tries_the_unstated_assumptions(fixed, code):
    swept = "sweep", "model.py:retry", f"--set=fixed={fixed}", "--max-states=0", "--seeds=20"
    assert roamcheck(*swept, *HERE).returncode == code
    assert reported()["exit_code"] == code


def test_an_old_row_keeps_its_outcome_but_does_not_pass(tmp_path):
    copy_sample("0400f56d", "warned", tmp_path).rename("out")
    record = reported()
    (counts,) = record["outcomes"]
    assert (record["exit_code"], counts["undecided"], counts["holds_not_strict"]) == (3, 0, 1)
    assert reported("--no-strict")["exit_code"] == 0


@pytest.mark.slow
def test_python_returns_the_judged_rows(tmp_path):
    def outcomes(frame):
        return [row.outcome for row in frame.orderBy("number").collect()]

    with sweep_session("local[1]") as spark:
        assert outcomes(sweep("model.py:vacuous", spark=spark)) == ["undecided"]
        assert outcomes(sweep("model.py:vacuous", spark=spark, strict=False)) == ["holds"]
        scopes = sweep("model.py:scoped", spark=spark, nodes="2-3", concurrent_moves=1, strict=True)
        assert outcomes(scopes) == ["holds", "holds"]

        store = RemoteStore((tmp_path / "remote").as_uri(), spark)
        question = ask("sweep", ["model.py:vacuous"], {"accept": "vacuous"})
        plan = plan_of(question)
        run_sweep(plan, store)
        judge_rows(store, Gate(), scratch=tmp_path)
        assert outcomes(store.frame()) == ["undecided"]
        store = RemoteStore(store.location, spark)
        assert outcomes(store.frame()) == ["holds"]
        run_sweep(replace(plan, gate=Gate()), store, resume=True)
        assert outcomes(RemoteStore(store.location, spark).frame()) == ["undecided"]
        assert stored_gate(store.manifest()) == Gate()
