"""A sweep that is stopped keeps its finished rows, and waits for no slow step."""

import signal
import subprocess
import sys
from itertools import count

import pytest

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.sweeps.jobs import Batch, Job, SharesSetup, run_job
from roamcheck.checker.sweeps.plans.hunts import plan
from roamcheck.checker.sweeps.plans.hunts.worker import HuntWorker
from roamcheck.checker.sweeps.report.engines.sql import select, temporary_database
from roamcheck.checker.sweeps.runners import isolation
from roamcheck.checker.sweeps.runners.tasks import Task, run_task
from roamcheck.checker.sweeps.schema import BOOKKEEPING
from roamcheck.checker.sweeps.stores.storage import LocalStore, Store
from support.commands import roamcheck

HUNT = "sweep --protocol=mft-pubsub-r --brokers=2 --moves=1 --seeds=5 --master=none --workers=1"


class Together(SharesSetup):
    def __call__(self, job):
        return {}

    def run_together(self, jobs):
        return [run_job(self, job) for job in jobs]


def test_a_task_that_overruns_keeps_all_rows_of_its_last_call(monkeypatch):
    monkeypatch.setattr(isolation, "begun_within", lambda _, jobs: jobs)
    calls = count(1)
    # The first call has one job. The time is up from the first row of the second call.
    monkeypatch.setattr(
        "roamcheck.checker.sweeps.runners.tasks.RowBuffer.is_due", lambda _: next(calls) > 1
    )
    process = isolation.JobProcess(Together())
    try:
        task = Task([Batch(Job("key", 0, None), range(1000))], seconds=1)
        rows, ((done, _),) = run_task(task, process, BOOKKEEPING)
    finally:
        process.close()
    assert len(rows) == done == 1 + isolation.MIN_SHARED_JOBS


def test_no_step_after_a_stop_is_awaited_for_ever(tmp_path, monkeypatch):
    def endless(name):
        def step(*_):
            begun.append(name)
            while True:
                check_interrupt()

        return step

    def interrupted(worker, number, seed):
        if seed == 1:
            raise KeyboardInterrupt
        return seed_columns(worker, number, seed)

    begun = []
    seed_columns = HuntWorker.seed_columns
    monkeypatch.setattr(HuntWorker, "seed_columns", interrupted)
    monkeypatch.setattr(Store, "stop_time", -100.0)  # each step gets only its minimum time
    monkeypatch.setattr(LocalStore, "tidy", endless("tidy"))
    monkeypatch.setattr(plan.HuntPlan, "wind_up", endless("confirm"))
    monkeypatch.setattr(plan.HuntPlan, "export", endless("export"))
    monkeypatch.setattr("roamcheck.app.cli.commands.sweeps.sweep.print_hunt", endless("summary"))
    done = roamcheck(*HUNT.split(), "--out", tmp_path)
    assert (done.returncode, begun) == (130, ["tidy", "confirm", "export", "summary"])
    assert "without a summary" in done.stdout
    assert [row["seed"] for row in LocalStore(tmp_path).rows()] == [0]


def test_ctrl_c_ends_a_query_of_the_report():
    def query():
        with temporary_database() as database:
            database.create_function("ctrl_c", 0, lambda: signal.raise_signal(signal.SIGINT))
            numbers = "SELECT ctrl_c() UNION ALL SELECT 1 FROM endless"
            select(database, f"WITH RECURSIVE endless AS ({numbers}) SELECT count(*) FROM endless")

    with pytest.raises(KeyboardInterrupt):
        query()


def test_hypothesis_is_imported_before_the_first_stage_forks(tmp_path):
    script = f"""
import sys
from roamcheck.app.cli import main
from roamcheck.checker.sweeps.plans.hunts import plan
plan.run_batches = lambda *_: sys.exit(42 if "hypothesis" in sys.modules else 43)
sys.argv[1:] = {[*HUNT.split(), "--out", "out"]}
main()
"""
    assert (
        subprocess.run([sys.executable, "-c", script], cwd=tmp_path, check=False).returncode == 42
    )
