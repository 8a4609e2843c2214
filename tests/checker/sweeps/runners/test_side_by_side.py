"""A sweep without Spark runs its jobs in several processes, and stores the rows of one process."""

import os
import pickle
import signal
import sys
from math import inf
from pathlib import Path
from time import monotonic, sleep

import pytest

from roamcheck.app.sweeping import plan_of
from roamcheck.checker.engines.compiled import memory
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import COMMAND
from roamcheck.checker.support import forks
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.system_memory import OUT_OF_MEMORY
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.sweeps.jobs import PROVISIONAL, Batch, Job, run_job
from roamcheck.checker.sweeps.runners import isolation
from roamcheck.checker.sweeps.runners.isolation import run_side_by_side
from roamcheck.checker.sweeps.runners.pipeline import run_jobs
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from support.commands import roamcheck
from support.sweeps import stable_rows

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks unasked")
FLOOD = str(Path(__file__).parents[4] / "examples/classes/pubsub.py")


def jobs(count, **fields):
    return [Job(str(n), n, None, **fields) for n in range(count)]


def plan(*targets, **options):
    return plan_of(question_from(Entry("sweep", COMMAND), targets, options | {"out": "out"}))


def slow_pid(_):
    sleep(0.05)
    return {"pid": os.getpid()}


def wait_for(path):
    deadline = monotonic() + 30
    while not path.exists():
        assert monotonic() < deadline
        sleep(0.01)


@pytest.mark.parametrize(
    ("workers", "seconds_alone", "processes"), [(None, inf, 1), (None, 0.1, 3), (2, inf, 2)]
)
def test_processes_start_when_asked_for_or_needed(monkeypatch, workers, seconds_alone, processes):
    monkeypatch.setattr(forks, "unasked_workers", lambda: 3)
    monkeypatch.setattr(isolation, "SECONDS_ALONE", seconds_alone)
    rows = [*run_side_by_side(slow_pid, [Batch(*jobs(1), range(12))], workers, inf)]
    assert sorted(row["seed"] for row in rows) == [*range(12)]
    assert len({row["pid"] for row in rows}) == processes


def test_each_large_job_gets_a_new_process():
    rows = run_side_by_side(slow_pid, map(Batch, jobs(4, is_large=True)), 2, inf)
    assert len({row["pid"] for row in rows}) == 4


@pytest.mark.parametrize(("ends_late_jobs", "numbers"), [(False, [0, 1]), (True, [])])
def test_no_job_starts_after_the_deadline(ends_late_jobs, numbers):
    deadline = monotonic() + 0.5

    def execute(_):
        sleep(1)
        return {}

    cutoff = deadline if ends_late_jobs else inf
    rows = run_side_by_side(execute, map(Batch, jobs(4)), 2, deadline, cutoff)
    assert sorted(row["number"] for row in rows) == numbers


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_job_that_lacks_memory_beside_another_runs_again_alone(tmp_path, is_killed):
    def execute(job):
        if job.number == 0:
            sleep(0.3)
            (tmp_path / "freed").touch()
        elif not (tmp_path / "freed").exists():
            return os._exit(137) if is_killed else {"result": OUT_OF_MEMORY}
        return {"result": "complete"}

    rows = run_side_by_side(execute, map(Batch, jobs(2)), 2, inf)
    assert [row["result"] for row in rows] == ["complete"] * 2


def test_the_row_of_a_scope_shows_its_lack_of_memory(monkeypatch):
    scopes = plan(brokers=2, concurrent_moves=1)
    monkeypatch.setattr(memory, "available", lambda: 0)
    assert isolation.lacked_memory(run_job(scopes.execute, [*scopes.jobs][-1]))


def test_ctrl_c_keeps_finished_rows_and_violations_and_ends_other_jobs(tmp_path):
    driver = os.getpid()

    def execute(job):
        if job.number == 0:
            with shrinking():
                (tmp_path / "found").touch()
                while True:
                    check_interrupt()
                    sleep(0.01)
        elif job.number == 1:
            sleep(600)
        else:
            wait_for(tmp_path / "found")
            os.kill(driver, signal.SIGINT)
        return {}

    store = LocalStore(tmp_path / "out")
    store.workers = 3
    with pytest.raises(KeyboardInterrupt):
        run_jobs(store, jobs(5), execute)
    assert {row["number"]: row["attempt"] for row in store.rows()} == {0: PROVISIONAL, 2: 1}


@pytest.mark.parametrize(
    "words", [("--brokers=2", "--seeds=6"), (FLOOD, "--brokers=2", "--loss=0,20%", "--seeds=3")]
)
def test_the_rows_do_not_depend_on_the_workers(tmp_path, words):
    results = []
    for count in "12":
        out = tmp_path / count
        done = roamcheck("sweep", *words, "--master=none", "--workers", count, "--out", out)
        results.append((done.returncode, stable_rows(out)))
    assert results[0] == results[1]
    assert len(results[0][1]["jobs"]) >= 6


def test_forks_inherit_the_only_model_but_spark_does_not():
    (loader,) = plan(FLOOD, brokers=2, loss="0.1").execute.loaders.values()
    assert loader.load(0) is loader.load(0)
    assert pickle.loads(pickle.dumps(loader)).inherited is None
