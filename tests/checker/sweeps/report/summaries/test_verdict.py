"""`sweep` and `report` exit as `check` does."""

import json
from pathlib import Path

import pytest

from roamcheck import sweep
from roamcheck.app.sweeping import require_pass
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.sweeps.plans.sweep import SweepPlan
from roamcheck.checker.sweeps.report.summaries.verdict import (
    SweepVerdict,
    judge_sweep,
)
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.storage import RemoteStore
from roamcheck.checker.verdicts.gate import Gate
from support.commands import roamcheck
from support.endings import closing
from support.stored import copy_sample
from support.sweeps import seeded_plan

MODEL = """
from roamcheck import Inject, Network, Node, Program

class Sink(Node):
    def __init__(self):
        self.total = 0

    def receive(self, sender, message):
        self.total = message
        if self.name == "a":
            self.send("b", message)

def blind(net):
    return len(net.nodes) == 2

def is_small(node: Sink):
    return node.total < 9

def grid(n=1):
    nodes = {"a": Sink(), "b": Sink()}
    return Network(nodes, [("a", "b")], [Inject("a", n)], always=[blind if n == 2 else is_small])

def is_third(net):
    return sum(node.total == 0 for node in net.nodes.values()) > 2

def scoped(graph):
    nodes = {name: Sink() for name in graph}
    return Network(nodes, graph, [Inject(min(graph), 0)], leads_to=[(is_third, is_third)])

class Idle(Program):
    total = 0

    async def main(self):
        pass

def program():
    return Network({"a": Idle()}, leads_to=[(is_third, is_third)])
"""
HERE = ("--master=none", "--out=out")


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("model.py").write_text(MODEL)


def raising(error):
    def fail(*_):
        raise error

    return fail


@pytest.mark.parametrize(
    ("words", "code", "label"),
    [
        ("model.py:grid", 0, None),
        ("model.py:grid --set n=9", 1, None),
        ("model.py:grid --max-states=1", 3, None),
        ("model.py:grid --set n=2", 3, "blind-property"),
        ("model.py:scoped --nodes=2 --concurrent-moves=1", 3, "vacuous"),
        ("model.py:scoped --nodes=2-3 --concurrent-moves=1", 0, None),
        ("model.py:program --deviations=1", 3, "vacuous"),
    ],
)
def test_sweep_and_report_agree_with_check(words, code, label):
    commands = [
        ("check", *words.split()),
        ("sweep", *words.split(), *HERE, "--resume"),
        ("report", "out", "--strict"),
    ]
    for command in commands:
        result = roamcheck(*command)
        assert result.returncode == code, result.stdout + result.stderr
        assert ("--accept" in result.stdout) == bool(label)
        if label:
            result = roamcheck(*command, "--accept", label)
            assert result.returncode == 0
            assert f"accepted {label}" in closing(result.stdout).text
    # The last run of the sweep has accepted the doubt.
    assert roamcheck("report", "out").returncode == (0 if label else code)


@pytest.mark.parametrize("options", [(), ("--loss=0.1",)])
def test_json_and_page_say_what_was_accepted(options):
    swept = roamcheck("sweep", "model.py:grid", "--set=n=1,2", *options, *HERE, "--json=-")
    assert [json.loads(line)["exit_code"] for line in swept.stdout.splitlines()] == [0, 3]
    accept = ("--accept=blind-property", "--accept=real-time")
    reported = roamcheck("report", "out", *accept, "--json=-", "--html=page.html")
    record = json.loads(reported.stdout)
    assert (record["exit_code"], record["unused_accepts"]) == (0, ["real-time"])
    assert "blind-property" in record["warning_codes"]
    assert f"Accepted warnings: {record['accepted'][0]}" in Path("page.html").read_text()


@pytest.mark.parametrize(
    ("n", "error", "swept", "reported"),
    [(1, OSError, 3, 3), (9, SparkJobError, 1, 1), (9, KeyboardInterrupt, 130, 1)],
)
def test_early_end_hides_neither_a_violation_nor_a_missing_job(
    n, error, swept, reported, monkeypatch
):
    roamcheck("sweep", "model.py:grid", f"--set=n={n}", *HERE)
    monkeypatch.setattr(SweepPlan, "run", raising(error("gone")))
    assert roamcheck("sweep", "model.py:grid", "--set=n=3", *HERE, "--resume").returncode == swept
    assert roamcheck("report", "out").returncode == reported


@pytest.mark.parametrize(
    "sample", ["b2185363/grid", "c5a61bd/sweep", "0.3.0/odds", "0.6.0/deviations", "0.7.0/scopes"]
)
def test_old_rows_keep_their_violation_and_cannot_pass(sample, tmp_path):
    result = roamcheck("report", copy_sample(*sample.split("/"), tmp_path), "--json=-")
    assert (result.returncode, json.loads(result.stdout)["warning_codes"]) == (1, ["old-result"])


def test_unknown_code_is_refused_before_any_work():
    assert roamcheck("sweep", "model.py:grid", *HERE, "--accept=vacous").returncode == 2
    assert not Path("out").exists()


def test_python_points_out_an_unused_accept():
    with pytest.warns(UserWarning, match="vacuous is accepted"):
        require_pass(SweepVerdict(Gate.of(True, "vacuous"), {}), jobs=None)


@pytest.mark.slow
def test_on_spark(tmp_path, monkeypatch):
    with sweep_session("local[1]") as spark:
        options = {"params": {"n": [2]}, "spark": spark, "strict": True}
        with pytest.raises(AssertionError, match="blind-property") as raised:
            sweep("model.py:grid", **options)
        assert (raised.value.exit_code, raised.value.jobs.count()) == (3, 1)
        assert sweep("model.py:grid", **options, accept="blind-property").count() == 1

        store = RemoteStore((tmp_path / "remote").as_uri(), spark)
        plan = seeded_plan(range(2))
        plan.prepare(store, resume=False)
        plan.run(store, lambda _: None)
        seeded_plan(range(5)).prepare(store, resume=True)
        assert judge_sweep(store, Gate()).missing == 3
    monkeypatch.setattr(store, "scan", raising(SparkJobError("gone")))
    assert store.look_for_violation()
