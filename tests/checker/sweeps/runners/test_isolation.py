"""Jobs that kill their process, and the spreading of slow jobs over tasks, without Spark."""

import os
import signal
import subprocess
import sys
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from roamcheck.checker.cluster.bundle import Bundle
from roamcheck.checker.cluster.workspace import open_workspace
from roamcheck.checker.sweeps.jobs import Job, run_job
from roamcheck.checker.sweeps.plans.scenarios.worker import ScenarioChecker
from roamcheck.checker.sweeps.runners import isolation
from roamcheck.checker.sweeps.runners.isolation import JobProcess
from support.commands import roamcheck
from support.spark_cluster import processes
from support.sweeps import (
    DEADLY,
    DEADLY_OUTCOMES,
    LIMITS,
    make_chunks,
    outcomes,
    small_plan,
    stable_rows,
)

JOB = Job("a", 0, None)
WAITING = """
import os, time
from roamcheck.checker.support.interrupts import install_signal_handlers
from roamcheck.checker.sweeps.jobs import Job
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.sweeps.runners.pipeline import run_jobs
from pathlib import Path

def execute(job):
    print(os.getpid(), flush=True)
    time.sleep(600)

install_signal_handlers()
run_jobs(LocalStore(Path("out")), [Job("a", 0, None)], execute)
"""


def run_alone(execute, job=JOB):
    with closing(JobProcess(execute)) as process:
        return process.run(job)


def exhaust_memory(_):
    raise MemoryError


@pytest.mark.parametrize(
    ("execute", "how"),
    [
        (lambda _: os._exit(0), "exited with code 0"),
        (lambda _: sys.exit(5), "exited with code 5"),
        (lambda _: signal.raise_signal(signal.SIGTERM), "was killed by SIGTERM"),
        (exhaust_memory, "ran out of memory"),
    ],
)
def test_row_says_how_the_process_died(execute, how):
    row = run_alone(execute)
    assert (row["job"], row["error"]) == ("a", f"the job's process {how}")


def test_job_that_dies_once_gets_a_second_chance(tmp_path):
    def execute(_):
        if not (tmp_path / "died").exists():
            (tmp_path / "died").touch()
            os._exit(1)
        return {"text": "done"}

    assert run_alone(execute)["text"] == "done"


@pytest.mark.parametrize("seconds", [0, 60])
def test_deadly_job_in_a_shared_call_costs_only_its_own_row(monkeypatch, seconds):
    monkeypatch.setattr(isolation, "SECONDS_PER_CALL", seconds)
    jobs = (Job("a", 0, None, seed) for seed in range(20))
    with closing(JobProcess(lambda job: os._exit(1) if job.seed == 9 else {})) as process:
        rows = [*process.run_all(jobs)]
    assert [(row["seed"], "error" in row) for row in rows] == [(n, n == 9) for n in range(20)]


def test_jobs_share_a_process_which_is_replaced_after_it_has_idled(monkeypatch):
    with closing(JobProcess(lambda _: {"pid": os.getpid()})) as process:
        assert process.run(JOB)["pid"] == process.run(JOB)["pid"] != os.getpid()
        process.close()
        with monkeypatch.context() as patch:
            patch.setattr(process.child, "idle_seconds", 0)
            process.child.start()
        idle = process.child.pid
        assert process.child.connection.poll(60)
        assert process.child([JOB])[0]["pid"] != idle
    assert not [pid for pid, parent, _ in processes() if pid == idle and parent == os.getpid()]


def test_dead_scenario_job_is_named():
    @dataclass(frozen=True)
    class Deadly(ScenarioChecker):
        def run(self, job):
            os._exit(9)

    row = run_alone(Deadly(LIMITS), next(iter(small_plan(("figure-1b",)).jobs)))
    assert (row["scenario"], row["outcome"], row["exit_code"]) == ("figure-1b", "error", 3)
    assert "checked figure-1b protocol=mft-pubsub readings=printed" in row["error"]


def test_each_deadly_job_becomes_one_row_also_after_resuming(tmp_path):
    (tmp_path / "deadly.py").write_text(DEADLY)
    args = ("sweep", "deadly.py", "--set=size=0..6", "--out=out", "--master=none")
    for attempt, extra in enumerate([(), ("--resume",)], 1):
        assert roamcheck(*args, *extra, cwd=tmp_path).returncode == 3
        rows = stable_rows(tmp_path / "out")["jobs"]
        assert outcomes(rows) == DEADLY_OUTCOMES, attempt


def test_model_that_always_kills_its_process_is_refused(tmp_path):
    (tmp_path / "deadly.py").write_text(DEADLY)
    result = roamcheck("sweep", "deadly.py", "--out=out", "--master=none", cwd=tmp_path)
    assert result.returncode == 2
    assert "the process that built the model exited with code 137" in result.stderr


@pytest.mark.skipif(sys.platform != "linux", reason="processes are found in /proc")
@pytest.mark.parametrize(
    ("send", "number"),
    [(os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM), (os.kill, signal.SIGKILL)],
)
def test_stopped_sweep_leaves_no_process_and_no_row(send, number, tmp_path):
    command = [sys.executable, "-c", WAITING]
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "start_new_session": True}
    with subprocess.Popen(command, cwd=tmp_path, **options) as driver:
        child = int(driver.stdout.readline())
        send(driver.pid, number)
        _, errors = driver.communicate(timeout=60)  # the child holds these pipes while it lives
    assert (b"KeyboardInterrupt" in errors) == (number != signal.SIGKILL)
    assert not [pid for pid, _, arguments in processes() if pid == child and arguments]
    assert not [*Path(tmp_path).rglob("*.parquet")]


@pytest.mark.parametrize(("tags", "slots"), [(10, 2), (20, 4), (40, 8)])
@pytest.mark.parametrize("order", ["ascending", "descending", "alternating"])
def test_slow_jobs_are_spread_whichever_parameter_varies_fastest(order, tags, slots):
    sizes = [12, 56, 288, 1_568, 8_832, 50_816] * tags  # the states of two-phase commit
    if order != "alternating":
        sizes.sort(reverse=order == "descending")
    loads = [0] * slots
    for chunk in make_chunks([Job(str(n), n, size) for n, size in enumerate(sizes)], slots):
        loads[loads.index(min(loads))] += sum(job.payload for job in chunk)
    assert sum(loads) / max(loads) > 0.75 * slots


def test_estimated_jobs_keep_their_neighbours():
    jobs = [Job(str(n), n, None, cost=0.02) for n in range(100)]
    assert [job for chunk in make_chunks(jobs, 2) for job in chunk] == jobs


def test_a_row_names_the_drivers_files_and_not_an_executors_copies():
    files = {"/project/mine.py": b""}
    bundle = Bundle(files, frozenset(), {}, frozenset(), "/project", "digest", "another driver")
    copy = open_workspace(bundle).path("/project/mine.py")
    assert copy != "/project/mine.py"
    row = run_job(lambda _: {"result": f'{{"file": "{copy}"}}'}, Job("key", 0, None))
    assert row["result"] == '{"file": "/project/mine.py"}'
    row = run_job(lambda _: {"warnings": [copy], "traces": [{"message": copy, "length": 1}]}, JOB)
    assert row["warnings"] == ["/project/mine.py"]
    assert row["traces"] == [{"message": "/project/mine.py", "length": 1}]
