"""A sweep of scopes: each row is what `check` says of one, and a report claims no more."""

import json
import os
import shlex
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

import roamcheck as api
from roamcheck.checker.sweeps.jobs import Batch, JobList
from roamcheck.checker.sweeps.plans.scenarios.jobs import Axes
from roamcheck.checker.sweeps.plans.scopes import plan_scopes
from roamcheck.checker.sweeps.runners.isolation import JobProcess
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.runners.tasks import longest_first
from roamcheck.checker.sweeps.stores.parquet import table_rows
from roamcheck.checker.sweeps.stores.storage import LocalStore
from roamcheck.model.support import formats
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck
from support.contract import MUTANT
from support.sweeps import stable, sweep_into

SWEEP = ("sweep", "--brokers=1-2", "--concurrent-moves=1", "--out=out", "--master=none")
REPAIR = "--protocol=mft-pubsub-r"
SCOPES = ["b1-s1-f1-e1-concurrent1", "b2-s1-f1-e1-concurrent1"]
VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

calls = []

def is_closer(broker, subscriber, hops, listed_hops, rules):
    {}
    return listed_hops <= broker.stamp(subscriber).h

protocol = variant("mft-pubsub", replace={{alg6_bmig.is_closer: is_closer}})
"""


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def make_plan(**bounds):
    axes = Axes(protocols=("mft-pubsub-r",))
    return plan_scopes(axes, (), None, {"brokers": "1-2", "concurrent_moves": 1} | bounds)


def as_json(*arguments):
    done = roamcheck(*arguments, "--json=-")
    return done.returncode, json.loads(done.stdout)


def test_each_row_is_the_check_of_its_scope():
    code, record = as_json(*SWEEP, REPAIR, "--pending=1", "--radio=reliable", "--radio=silent")
    assert (code, len(record["scopes"])) == (1, 8)  # a silent radio loses an event
    for row in record["scopes"][2:4]:
        bounds = {key: row[key] for key in ("brokers", "concurrent_moves", "pending")}
        (scope,) = api.check(protocol="mft-pubsub-r", **bounds).scopes
        assert (row["states"], row["rest_states"]) == (scope.states, scope.rest_states)
        assert (row["status"], {*row["verdicts"].values()}) == ("closed", {"holds (bounded)"})
    assert record["scopes"][-1]["label"] == "mft-pubsub-r radio=silent"
    assert as_json("report", "out")[1]["scopes"] == record["scopes"]
    manifest = LocalStore(Path("out")).manifest()
    assert (manifest["format"], manifest["asked"]["max_states"]) == (formats.SWEEP, None)


def test_each_radio_has_its_own_bound_on_losses():
    sweep = "sweep --brokers=1 --concurrent-moves=1 --kinds=subscribe --out=out --master=none"
    sweep += " --reading=custody=on"  # otherwise the queues would cover any number of losses
    radios = [f"--radio=silent{bound}" for bound in (":1", ":3", "")]
    code, record = as_json(*sweep.split(), REPAIR, "--reading=acknowledged-links=on", *radios)
    assert (code, [row["losses"] for row in record["scopes"]]) == (0, [1, 3, None])
    assert all("lose" in row["moves_fired"] for row in record["scopes"])
    assert record["scopes"][0]["states"] < record["scopes"][1]["states"]
    text = " ".join(roamcheck("report", "out").stdout.split())
    assert "at most 3 messages between two idle states" in text
    assert "loses any number of messages" in text


def test_scope_at_the_limit_of_states_has_no_verdict():
    done = roamcheck(*SWEEP, REPAIR, "--max-states=1000")
    assert done.returncode == 3
    assert "is undecided in 1 of 2 scopes and holds (bounded) in 1." in done.stdout
    assert f"{SCOPES[1]}: stopped at the limit of states" in done.stdout
    assert f"holds (bounded) in {SCOPES[0]}:" in done.stdout
    assert f"undecided in {SCOPES[1]}:" in done.stdout


def test_failure_has_a_scenario_a_trace_and_a_picture():
    code, record = as_json(*SWEEP, "--protocol=mft-pubsub")
    assert (code, [row["status"] for row in record["scopes"]]) == (1, ["closed", "violated"])
    cause = record["causes"][0]
    assert roamcheck("check", cause["scenario_file"], "--first").returncode == 1
    assert cause["property"] in roamcheck("replay", cause["trace"]).stdout
    printed = roamcheck("report", "out", "--html=page.html").stdout.splitlines()
    command = next(line for line in printed if "roamcheck replay" in line)
    assert cause["property"] in roamcheck(*shlex.split(command)[1:]).stdout
    assert 'class="trace"' in Path("page.html").read_text()
    assert roamcheck("report", "out", "--figures=figures").returncode == 2


def test_failure_of_a_mutant_has_only_a_scenario():
    sweep = [word.replace("--brokers=1-2", "--brokers=1") for word in SWEEP]
    code, record = as_json(*sweep, f"--mutant={MUTANT}", "--filters=2")
    assert code == 1
    assert {path.suffix for path in Path("out/findings").iterdir()} == {".toml"}
    assert record["causes"][0]["trace"] is None
    assert f"--mutant {MUTANT}" in roamcheck("report", "out", "--html=page.html").stdout


def test_scope_without_a_row_is_not_run_until_the_sweep_is_resumed():
    plan = make_plan()
    sweep_into(Path("out"), replace(plan, jobs=JobList([*plan.jobs][:1])))
    text = roamcheck("report", "out", "--html=page.html").stdout
    assert "has not been checked in 1 of 2 scopes" in text
    assert "--resume" in text
    code, record = as_json(*SWEEP, REPAIR, "--resume")
    assert (code, [row["status"] for row in record["scopes"]]) == (0, ["closed", "closed"])
    assert "its scopes are" in roamcheck(*SWEEP, REPAIR, "--resume", "--events=2").stderr


def test_largest_scope_starts_first():
    batches = longest_first(map(Batch, make_plan(brokers="1-3").jobs))
    assert [batch.job.payload[1].sizes.brokers for batch in batches] == [3, 2, 1]


def test_each_scope_has_a_process_that_ends_with_it():
    with closing(JobProcess(lambda job: {"pid": os.getpid()})) as process:
        for job in make_plan().jobs:
            (row,) = process.run_all([job])
            with pytest.raises(ProcessLookupError):
                os.kill(row["pid"], 0)


@pytest.mark.parametrize(
    "option", ["--radio=silent:0", "--moves=2", "--seeds=0", "--loss=0.1", "figure-1b"]
)
def test_option_without_a_meaning_is_refused_in_one_line(option):
    done = roamcheck(*SWEEP, option)
    assert (done.returncode, done.stdout, Path("out").exists()) == (2, "", False)
    assert done.stderr.count("\n") == 1


@pytest.mark.parametrize(
    "keywords",
    [
        {"pending": 1, "seeds": 3},
        {"pending": 1, "examples": 3},
        {"pending": 1, "loss": 0.1},
        {"pending": 1, "moves": 2},
        {"pending": 1, "params": {"radio": "silent:0"}},
        {"pending": 1, "target": "figure-1b"},
        {"filters": 2},
    ],
    ids=str,
)
def test_api_refuses_keywords_without_a_meaning(keywords):
    with pytest.raises(UsageError, match=r"apply|applies|moves|radio"):
        api.sweep(brokers=2, **keywords)


class TestOnSpark:
    @pytest.mark.slow
    def test_rows_are_those_without_spark_and_the_guards_work(self):
        Path("pure.py").write_text(VARIANT.format("pass"))
        Path("impure.py").write_text(VARIANT.format("calls.append(1)"))
        protocols = ["mft-pubsub-r", "pure.py", "impure.py"]
        assert roamcheck(*SWEEP, *(f"--protocol={name}" for name in protocols)).returncode == 2
        with sweep_session("local[2]") as spark:
            params = {"protocol": protocols}
            table = api.sweep(
                brokers="1-2", concurrent_moves=1, params=params, spark=spark
            ).toArrow()
        rows = stable(table_rows(table))
        assert rows == stable(LocalStore(Path("out")).rows())
        assert [row["outcome"] for row in rows[1::2]] == ["holds", "violated", "error"]
        assert "calls" in rows[-1]["error"]
