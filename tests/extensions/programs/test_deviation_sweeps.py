"""`sweep --deviations`: jobs run the executions, and the result is that of `check`."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from time import sleep

import pytest

pytest.importorskip("pyarrow")

from roamcheck import replay, sweep
from roamcheck.checker.sweeps.runners.answers import ANSWERS
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.programs.live.events import EventKey
from roamcheck.programs.live.planned.execution import End
from roamcheck.programs.live.planned.plans import Habits, Plan, Point, Take
from roamcheck.programs.searches.deviations import cluster, workers
from roamcheck.programs.searches.deviations.outcomes import PlanOutcome
from roamcheck.programs.searches.deviations.stored import Subtree
from support.commands import roamcheck
from support.endings import closing

MODEL = """
import asyncio, logging, random
from gated import *

class Tossing(Program):
    overlaps = 0

    def __init__(self, tosses):
        self.tosses = tosses

    async def main(self):
        for _ in range(self.tosses):
            random.choice("ab")
            await asyncio.sleep(1)

class Logging(Server):
    def on_reversed(self):
        try:
            raise KeyError("out of order")
        except KeyError:
            logging.exception("cannot serve")

def tossing(tosses=10):
    return Network({"a": Tossing(tosses)}, always=[lambda a: True])

def violated():
    return network(always=[in_order, at_most_two], sometimes=[is_reversed])

def raising():
    return network(Raising(), always=[at_most_two])

def logged():
    return network(Logging(), always=[at_most_two])

def crashing():
    return network(crashes={"server": 1}, eventually_always=[has_both])

def refused():
    return network(Timing(), always=[at_most_two])
"""
TOSSING = ("model.py:tossing", "--deviations=2")
HERE = ("--master=none", "--out=out")


@pytest.fixture(autouse=True)
def model_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copy(Path(__file__).parent / "models" / "gated.py", tmp_path)
    Path("model.py").write_text(MODEL)


def verdict(done):
    """The exit code and all that is printed, but for times, folders and the next step."""
    text = done.stdout.partition("  help:")[0].replace("out/traces", "roamcheck-traces")
    return done.returncode, re.sub(r"[\d.]+ s\b", "", " ".join(text.split()))


def stored_rows():
    return [*LocalStore(Path("out"), schema=ANSWERS).rows()]


def test_a_stored_subtree_is_read_back_with_its_types():
    move = Take(Point(3, 7), EventKey("deliver", (("to", "a"),)), (DeviationKind.SWAP,))
    plan = Plan((move,), 1, Habits(endless=frozenset({("a.py:1",)})))
    outcome = PlanOutcome(plan, End.CALM, 5, [plan], {"p": "why"}, [], news=frozenset({"new"}))
    subtree = Subtree(frozenset({"old"}), {plan: outcome, Plan(): None})
    assert repr(Subtree.from_text(subtree.to_text())) == repr(subtree)


@pytest.mark.parametrize("outcomes", [["eval", "1"], ["dict", ["tuple", 1, 2]], [], 3])
def test_a_stored_subtree_can_name_nothing_else(outcomes):
    data = {"format": "roamcheck-outcomes/2", "facts": ["frozenset"], "outcomes": outcomes}
    with pytest.raises(ValueError, match=r"Error|expected"):
        Subtree.from_text(json.dumps(data))


@pytest.mark.parametrize(
    "option", ["--seeds=2", "--max-states=9", "--loss=0.1", "--set=tosses=1..2", "--world=both"]
)
def test_an_option_that_does_not_apply_is_refused(option):
    done = roamcheck("sweep", *TOSSING, *HERE, option)
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert option.partition("=")[0] in done.stderr
    assert not Path("out").exists()


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("violated", marks=pytest.mark.slow),
        pytest.param("raising", marks=pytest.mark.slow),
        pytest.param("logged", marks=pytest.mark.slow),
        pytest.param("crashing", marks=pytest.mark.slow),
        "refused",
    ],
)
def test_the_verdict_is_that_of_check(name):
    target = f"model.py:{name}", "--deviations=1"
    checked = roamcheck("check", *target, "--workers=1")
    assert verdict(roamcheck("sweep", *target, *HERE)) == verdict(checked)
    if name == "violated":
        trace = "out/traces/violated.in_order.jsonl"
        assert replay(trace, "model.py:violated").property == "in_order"
        assert trace in roamcheck("report", "out").stdout


@pytest.mark.slow
def test_a_resumed_sweep_runs_only_the_missing_jobs_of_the_same_model(monkeypatch):
    monkeypatch.setattr(cluster, "JOB_SECONDS", 0)  # so that each job leaves its subtree open
    first = roamcheck("sweep", *TOSSING, *HERE, "--set=tosses=5")
    assert "all 16 executions" in first.stdout
    assert "supplied 20 executions, and left 0" in " ".join(first.stderr.split())
    rows = stored_rows()
    assert "pass --resume" in roamcheck("sweep", *TOSSING, *HERE, "--set=tosses=5").stderr
    again = roamcheck("sweep", *TOSSING, *HERE, "--set=tosses=5", "--resume")
    assert (verdict(again), stored_rows()) == (verdict(first), rows)
    summary = json.loads(roamcheck("report", "out", "--json=-").stdout)
    assert (summary["jobs"], summary["result"]["complete"]) == (20, True)
    assert roamcheck("sweep", *TOSSING, *HERE, "--set=tosses=4", "--resume").returncode == 2
    Path("model.py").write_text(MODEL.replace('"ab"', '"abc"'))
    edited = roamcheck("sweep", *TOSSING, *HERE, "--set=tosses=5", "--resume")
    assert "model has changed" in edited.stderr


def test_the_outcomes_of_an_executor_with_a_copy_of_the_files_are_used(monkeypatch):
    call = cluster.PlanJobs.__call__

    def call_elsewhere(jobs, job):
        monkeypatch.setattr("roamcheck.checker.cluster.workspace.DRIVER_ID", "another")
        return call(jobs, job)

    monkeypatch.setattr(cluster.PlanJobs, "__call__", call_elsewhere)
    done = roamcheck("sweep", *TOSSING, *HERE, "--set=tosses=3")
    assert "supplied 9 executions, and left 0" in " ".join(done.stderr.split())


def test_a_job_that_dies_is_an_error_until_it_is_resumed(monkeypatch):
    command = "sweep", *TOSSING, *HERE, "--set=tosses=2"
    with monkeypatch.context() as patch:
        patch.setattr(workers.Speculator, "outcome", lambda *_: os._exit(9))
        died = roamcheck(*command)
    assert (died.returncode, closing(died.stdout).word) == (3, "UNDECIDED")
    assert "a worker process exited" in died.stderr
    assert "no verdict yet" in roamcheck("report", "out").stdout
    assert roamcheck(*command, "--resume").returncode == 0


@pytest.mark.slow
class TestFromPython:
    def test_one_row_has_the_verdict_with_or_without_a_folder(self):
        with sweep_session("local[1]") as spark:
            for out in (None, "out"):
                frame = sweep(TOSSING[0], params={"tosses": 1}, deviations=1, spark=spark, out=out)
                [row] = frame.collect()
                assert (row.outcome, row.params) == ("holds", {"tosses": "1"})
        assert "all 2 executions" in roamcheck("report", "out", "--master=none").stdout


@pytest.mark.slow
class TestOnSpark:
    def test_level_two_has_the_verdict_of_check_after_a_kill(self):
        arguments = "sweep", *TOSSING, "--master=local[2]", "--out=out"
        with subprocess.Popen([sys.executable, "-m", "roamcheck", *arguments]) as killed:
            while killed.poll() is None and not [*Path("out/jobs").glob("part-*")]:
                sleep(0.05)
            killed.kill()
        assert killed.returncode == -signal.SIGKILL
        resumed = roamcheck(*arguments, "--resume")
        assert "all 56 executions" in resumed.stdout  # 1 + 10 + 45 ways to change two tosses
        assert "supplied 65 executions, and left 0" in " ".join(resumed.stderr.split())
        assert verdict(resumed) == verdict(roamcheck("check", *TOSSING, "--workers=1"))
