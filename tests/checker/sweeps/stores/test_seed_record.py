"""A sweep records the number of its seeds, and the version of Hypothesis."""

import json

import networkx as nx
import pytest

import roamcheck as api
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores import seed_record
from support.commands import roamcheck
from support.contract import FOLDER

MODEL = str(FOLDER / "graphs.py")


@pytest.mark.parametrize(
    "kind",
    [
        (MODEL, "--nodes=2"),
        ("--brokers=2",),
        pytest.param((MODEL, "--max-states=1", "--examples=1"), marks=pytest.mark.slow),
    ],
)
def test_missing_seeds_and_another_hypothesis_are_reported(kind, tmp_path):
    def sweep():
        words = "--strategy=hypothesis --seeds=2 --master=none --resume --out"
        return roamcheck("sweep", *kind, *words.split(), tmp_path).stderr

    def report():
        return json.loads(roamcheck("report", tmp_path, "--json=-").stdout)

    assert "Hypothesis" not in sweep() + sweep()
    assert report()["missing_seeds"] == 0
    path = tmp_path / "sweep.json"
    manifest = json.loads(path.read_text())
    path.write_text(json.dumps(manifest | {"seeds": 5, "hypothesis": "6.0.0"}))
    assert "3 seeds missing" in report()["result"][0]
    assert "hypothesis==6.0.0" in sweep()
    assert json.loads(path.read_text())["hypothesis"] == "6.0.0"
    del manifest["seeds"], manifest["hypothesis"]
    path.write_text(json.dumps(manifest))
    assert report()["missing_seeds"] is None
    assert "Hypothesis" not in sweep()


@pytest.mark.slow
def test_an_executor_with_another_hypothesis_is_named_once(
    connect_url, tmp_path, monkeypatch, caplog
):
    monkeypatch.setattr(
        "roamcheck.checker.sweeps.plans.sweep.seed_record", lambda *_: {"hypothesis": "6.0.0"}
    )
    with sweep_session(connect_url) as spark:
        api.sweep(MODEL, graph=nx.path_graph(2), seeds=4, out=tmp_path, spark=spark)
    assert caplog.text.count(f"an executor has Hypothesis {seed_record.hypothesis_version()}") == 1
    assert "no violation in 4 seeds" in roamcheck("report", tmp_path, "-v").stdout
