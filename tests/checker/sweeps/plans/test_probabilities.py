"""`sweep --loss` stores, resumes and reports what `probability` computes."""

import json
import shlex

import pytest

import roamcheck as api
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.storage import LocalStore
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck
from support.reports import report_json

MODEL = """
from dataclasses import dataclass

from roamcheck import Network


@dataclass(frozen=True)
class Peer:
    copies: int = 0
    has_heard: bool = False

    def start(self):
        return self, [("b", "hello")] * self.copies

    def receive(self, sender, message):
        return Peer(has_heard=True)


def repeating(copies=1):
    def heard(b):
        return b.has_heard

    return Network({"a": Peer(int(copies)), "b": Peer()}, [("a", "b")], when_quiescent=[heard])
"""


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    (tmp_path / "repeating.py").write_text(MODEL, encoding="utf-8")
    monkeypatch.chdir(tmp_path)


def sweep(line):
    return roamcheck("sweep", *shlex.split(line), "--master=none", "--out=out")


def lines_of(result):
    return [" ".join(line.split()) for line in result.stdout.splitlines()]


def test_each_combination_and_rate_is_a_job_and_resume_adds_rates(tmp_path):
    first = sweep("repeating.py --set copies=1,2 --loss 0.1,0.10")
    assert (first.returncode, first.stderr) == (1, "")
    assert "copies=2 0.1 0.01 0.01" in lines_of(first)
    before = [*LocalStore(tmp_path / "out").rows()]
    second = sweep("repeating.py --set copies=1,2 --loss 0.1,0.5 --resume --json -")
    records = [*map(json.loads, second.stdout.splitlines())]
    assert [record["loss"] for record in records] == [0.1, 0.5, 0.1, 0.5]
    found = [record["properties"]["heard"]["max"] for record in records]
    assert found == pytest.approx([0.1, 0.5, 0.01, 0.25])
    after = [*LocalStore(tmp_path / "out").rows()]
    assert (len(before), len(after)) == (2, 4)
    assert sorted(row["loss"] for row in after) == [0.1, 0.1, 0.5, 0.5]
    assert all(row in after for row in before)
    assert sweep("repeating.py --set copies=1,2 --resume").returncode == 2


def test_report_has_the_probabilities_and_the_errors(tmp_path):
    assert sweep("repeating.py --set copies=2,x --loss 'a->b=0.5'").returncode == 2
    solved, failed = report_json(tmp_path / "out")["probabilities"]
    assert solved["probabilities"][0]["max"] == pytest.approx(0.25)
    assert (failed["outcome"], failed["loss"]) == ("error", "a→b=0.5")
    result = roamcheck("report", "out", "--master=none", "--html=page.html")
    assert "a→b=0.5 0.25 0.25" in lines_of(result)
    assert "copies=x" in result.stderr
    assert "<td>0.25</td>" in (tmp_path / "page.html").read_text(encoding="utf-8")
    for option in ("--figures", "--traces", "--model"):
        refused = roamcheck("report", "out", "--master=none", "--html=p.html", option, "repeating")
        assert refused.returncode == 2
        assert f"{option} does not apply" in refused.stderr


def test_a_state_limit_gives_bounds_and_no_random_search(tmp_path):
    result = sweep("repeating.py --set copies=3 --loss 0.5 --max-states 2")
    assert result.returncode == 3
    assert "[a, b] are bounds" in result.stdout
    (row,) = LocalStore(tmp_path / "out").rows()
    assert row["probabilities"][0]["min"] < 0.125 < row["probabilities"][0]["max"]


def test_scenarios_vary_the_protocol_and_the_radio():
    protocols = "--protocol mft-pubsub-r --protocol phoenix --radio silent --radio detected"
    options = "--client-links instant --world ideal --property delivered --loss 0.1"
    result = sweep(f"broker-migration-publish {protocols} {options} --json out.json")
    # Between two and six messages must arrive; of those, two are never returned.
    assert {"silent 0.1 0.19 0.468559", "detected 0.1 0 0.19"} <= {*lines_of(result)}
    assert "note on 2 configurations: phoenix does not support migrate" in result.stdout


@pytest.mark.parametrize("options", [{"loss": 2}, {"loss": []}, {"loss": 0.1, "seeds": 1}])
def test_the_function_refuses_bad_rates_and_sampling(options):
    pytest.importorskip("pyspark")
    with pytest.raises(UsageError, match="loss"):
        api.sweep("repeating.py", **options)


@pytest.mark.slow
class TestOnSpark:
    def test_the_function_and_the_report_agree_with_the_formula(self, connect_url, tmp_path):
        losses = [0.1, {("a", "b"): 0.5}]
        with sweep_session(connect_url) as spark:
            jobs = api.sweep(
                "repeating.py", params={"copies": [1, 2]}, loss=losses, spark=spark, out="out"
            )
            rows = jobs.orderBy("number").selectExpr("inline(probabilities)").collect()
        on_spark = report_json(tmp_path / "out", master=connect_url)
        assert [row["max"] for row in rows] == pytest.approx([0.1, 0.5, 0.01, 0.25])
        assert on_spark["probabilities"] == report_json(tmp_path / "out")["probabilities"]
