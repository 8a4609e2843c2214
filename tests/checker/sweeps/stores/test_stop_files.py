"""A stopped driver gets the violations of its running tasks. The tasks run without Spark here."""

from contextlib import closing
from math import inf

import pytest

from roamcheck.checker.support import forks, winding_up
from roamcheck.checker.support.interrupts import THREAD, check_interrupt
from roamcheck.checker.sweeps.jobs import PROVISIONAL, Batch, Job
from roamcheck.checker.sweeps.runners import isolation
from roamcheck.checker.sweeps.runners.tasks import Task, run_task
from roamcheck.checker.sweeps.schema import BOOKKEEPING
from roamcheck.checker.sweeps.stores import stop_files
from roamcheck.checker.sweeps.stores.stop_files import StopFiles


def passes(driver):
    assert THREAD.time_limit is None  # so its polls cost what they always did
    assert not driver.folder.exists()


def shrinks(_):
    with winding_up.shrinking():
        check_interrupt()


def is_stopped(driver):
    driver.stop_tasks(stop_files.monotonic())
    check_interrupt()


def is_stopped_while_shrinking(driver):
    with winding_up.shrinking():
        is_stopped(driver)


@pytest.mark.parametrize("may_fork", [True, False])
@pytest.mark.parametrize(
    ("steps", "attempts"),
    [
        ([passes, shrinks, shrinks], [1, 1, 1]),
        ([passes, is_stopped_while_shrinking, shrinks], [1, PROVISIONAL]),
        ([shrinks, is_stopped, shrinks], [1]),
    ],
)
def test_a_task_returns_its_rows_up_to_the_stop(steps, attempts, may_fork, tmp_path, monkeypatch):
    monkeypatch.setattr(forks, "IS_FORK_SAFE", forks.IS_FORK_SAFE and may_fork)
    monkeypatch.setattr(winding_up, "MIN_SHRINKING_SECONDS", 0)
    monkeypatch.setattr(stop_files, "POLL_SECONDS", 0)
    monkeypatch.setattr(stop_files, "MAX_WAIT_SECONDS", 0)
    monkeypatch.setattr(isolation, "_kept", {})

    def execute(job):
        steps[job.number](StopFiles(tmp_path, "run"))
        return {}

    task = Task([Batch(Job(str(n), n, None, is_large=True)) for n in range(len(steps))], inf)
    with closing(isolation.kept_process("run", execute, tmp_path)) as process:
        rows, _ = run_task(task, process, BOOKKEEPING)
    assert rows["attempt"].to_pylist() == attempts
    assert not any(rows["error"].to_pylist())


def test_the_driver_waits_until_every_marker_is_gone(tmp_path, monkeypatch):
    driver, *tasks = (StopFiles(tmp_path, "run") for _ in range(3))
    monkeypatch.setattr(stop_files, "sleep", lambda _: tasks.pop().remove_marker())
    driver.stop_tasks(stop_files.monotonic())
    assert not [*tmp_path.iterdir()]
    for task in tasks:
        with task.in_child():
            shrinks(driver)
    driver.stop_tasks(stop_files.monotonic())
    assert not tasks
