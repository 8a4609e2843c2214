"""When a sweep gives up on a cluster without executors. Here each poll takes one second."""

from itertools import count
from unittest.mock import MagicMock

import pytest

from roamcheck import EngineSetupError
from roamcheck.checker.cluster import actions
from roamcheck.checker.cluster.actions import ExecutorWatch, TaskProgress
from roamcheck.checker.cluster.failures import SparkJobError

WAITING = TaskProgress(total=4)
RUNNING = TaskProgress(total=4, running=1)


@pytest.fixture(autouse=True)
def notes(monkeypatch):
    lines = []
    monkeypatch.setattr(actions, "monotonic", count().__next__)
    monkeypatch.setattr(actions.LOG, "warning", lambda text, *args: lines.append(text % args))
    return lines


def classic(master="yarn"):
    """Return a watch, and the list of executors that its session reports."""
    session, executors = MagicMock(), ["driver"]
    session.sparkContext.master = master
    session.sparkContext._jsc.sc().statusTracker().getExecutorInfos = lambda: executors
    return ExecutorWatch(session, advice=", then resume"), executors


def wait(watch, seconds, tasks=WAITING):
    for _ in range(seconds):
        watch.poll(tasks)


def lose_an_executor(watch, executors):
    executors.append("1")
    wait(watch, 1)
    executors.pop()


def test_loss_gives_one_note_and_then_fails_every_action(notes):
    watch, executors = classic()
    lose_an_executor(watch, executors)
    wait(watch, 300)
    assert notes == ["note: no Spark executor is left to run tasks; waiting up to 300 s"]
    for _ in range(2):
        with pytest.raises(SparkJobError, match=r"within 300 seconds$"):
            wait(watch, 1)


def test_cluster_that_never_had_an_executor_is_a_setup_error(notes):
    watch, _ = classic()
    with pytest.raises(EngineSetupError, match=r"spark\.executor\.cores free, then resume$"):
        wait(watch, 301)
    assert notes == ["note: no Spark executor has arrived; waiting up to 300 s"]


def test_new_executor_restarts_the_wait(notes):
    watch, executors = classic()
    for _ in range(2):
        lose_an_executor(watch, executors)
        wait(watch, 299)
    assert len(notes) == 2


def test_time_without_waiting_tasks_does_not_count(notes, monkeypatch):
    watch, _ = classic()
    wait(watch, 400, TaskProgress())
    monkeypatch.setattr(actions, "monotonic", count(10_000).__next__)
    wait(watch, 10)
    assert not notes


def test_local_mode_needs_no_executor(notes):
    watch, _ = classic("local[2,4]")
    wait(watch, 400)
    assert not notes


def test_connect_is_judged_by_running_and_finished_tasks(notes, monkeypatch):
    monkeypatch.setattr(actions, "is_connect", lambda _: True)
    watch = ExecutorWatch(object())
    wait(watch, 400, RUNNING)
    for done in range(400):
        watch.poll(TaskProgress(done=done, total=400))
    assert not notes
    with pytest.raises(SparkJobError):
        wait(watch, 301)


def test_an_action_is_cancelled_again_until_it_ends():
    """The first request may come before its Spark job has started."""
    action = MagicMock(has_ended=False)

    def cancel():
        action.has_ended = action.jobs.cancel.call_count == 2

    action.jobs.cancel.side_effect = cancel
    actions.cancel_all([action])
    assert action.jobs.cancel.call_count == 2
