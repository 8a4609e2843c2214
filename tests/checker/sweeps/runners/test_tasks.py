"""How jobs are cut into tasks, and how a task keeps its rows."""

from math import inf
from types import SimpleNamespace

import pytest

from roamcheck.checker.sweeps.jobs import Batch, Job, JobList
from roamcheck.checker.sweeps.runners import tasks
from roamcheck.checker.sweeps.runners.tasks import (
    ROWS_PER_TABLE,
    RowBuffer,
    Task,
    TaskQueue,
    longest_first,
    run_task,
)
from roamcheck.checker.sweeps.schema import BOOKKEEPING


def row_of(seed):
    return {"job": str(seed), "number": 0, "seed": seed, "attempt": 1, "seconds": 0.0}


def test_a_buffer_keeps_every_row_of_a_long_task():
    buffer = RowBuffer(BOOKKEEPING, seconds=1, max_bytes=1)
    seeds = [*range(3 * ROWS_PER_TABLE + 1)]
    for seed in seeds:
        buffer.add(row_of(seed))
    assert buffer.table()["seed"].to_pylist() == seeds


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=100.0)
    monkeypatch.setattr(tasks, "monotonic", lambda: clock.now)
    return clock


def searches(count, number=0, cost=0.5):
    return Batch(Job(f"job {number}", number, None, cost=cost), range(count))


def queue_of(*batches, **options):
    return TaskQueue(JobList(batches), **options)


@pytest.mark.parametrize(
    ("seconds", "rows", "is_due"), [(1, 4, False), (0.5, 0, True), (1, 6, True), (inf, 6, False)]
)
def test_a_buffer_is_due_beyond_its_time_or_size(monkeypatch, clock, seconds, rows, is_due):
    monkeypatch.setattr(tasks, "ROWS_PER_TABLE", 2)
    two_rows = tasks.to_table([row_of(0), row_of(1)], BOOKKEEPING).nbytes
    buffer = RowBuffer(BOOKKEEPING, seconds, max_bytes=2 * two_rows)
    for seed in range(rows):
        buffer.add(row_of(seed))
    clock.now += 1
    assert (buffer.is_due(), buffer.bytes) == (is_due, rows // 2 * two_rows)


@pytest.mark.parametrize(
    ("seconds", "holds_rows", "timings"),
    [(inf, False, [(3, 3), (2, 2)]), (1.5, False, [(2, 2)]), (1.5, True, [(3, 3)])],
)
def test_a_task_that_overruns_stops_after_its_current_job(clock, seconds, holds_rows, timings):
    def run_all(batch):
        for seed in batch.seeds:
            clock.now += 1
            yield row_of(seed)

    process = SimpleNamespace(run_all=run_all, holds_rows=holds_rows)
    table, measured = run_task(Task([searches(3), searches(2, 1)], seconds), process, BOOKKEEPING)
    assert (measured, len(table)) == (timings, sum(count for count, _ in timings))


@pytest.mark.parametrize(
    ("count", "slots", "seconds_left", "jobs", "limit"),
    [
        (1000, 1, inf, 20, 15),  # the longest usual task
        (48, 2, inf, 8, 6),  # a third of a slot's work
        (3, 2, inf, 2, 1.5),  # the shortest task
        (1000, 2, 6, 4, 3),  # a third of the time that is left
        (400_000, 200, inf, 40, 30),  # ten files a second
        (120_000, 200, inf, 30, 22.5),  # a twentieth of the sweep
    ],
)
def test_the_size_of_a_first_task(count, slots, seconds_left, jobs, limit):
    queue = queue_of(searches(count))
    queue.seconds_left = seconds_left
    task = queue.take(slots)
    assert ([batch.seeds for batch in task.batches], task.seconds) == ([range(jobs)], limit)
    assert (queue.peek().seeds, queue.remaining_cost) == (range(jobs, count), (count - jobs) / 2)


def test_a_task_that_cannot_stop_has_one_job_until_one_was_timed():
    queue = queue_of(searches(1000), may_stop_early=False)
    queue.seconds_left = 60
    task = queue.take(1)
    assert (task.batches, task.seconds) == ([searches(1)], inf)
    queue.finish(task, [(1, 2.0)])
    assert queue.take(1).batches[0].seeds == range(1, 6)
    queue.seconds_left = 0
    assert queue.take(1) is None


def test_unfinished_jobs_return_and_times_correct_the_estimates():
    queue = queue_of(searches(4), searches(6, 1), searches(1000, 2))
    task = queue.take(1)
    assert [*map(len, task.batches)] == [4, 6, 10]
    queue.finish(task, [(4, 2.0), (2, 10.0)])
    assert [batch.seeds for batch in queue.front] == [range(2, 6), range(10), range(10, 1000)]
    assert (queue.remaining_cost, queue.slowdown()) == (502, 12 / 3)
    assert [queue.seconds_per_job(searches(1, number)) for number in range(3)] == [0.5, 5, 2]
    queue.finish(Task([searches(2, 1)], inf), [(2, 4.0)])
    assert queue.slowdown() == pytest.approx((0.8 * 12 + 4) / (0.8 * 3 + 1))
    assert queue.seconds_per_job(searches(1, 1)) == 14 / 4


@pytest.mark.parametrize(
    ("options", "seeds", "order"),
    [
        ({}, None, [0, 2, 4, 1, 3]),
        ({}, range(1), [0, 1, 2, 3, 4]),
        ({"cost": 2}, None, [0, 1, 2, 3, 4]),
        ({"cost": 2, "seed": 0}, None, [0, 2, 4, 1, 3]),
    ],
)
def test_jobs_without_an_estimate_are_scattered_after_the_longest(options, seeds, order):
    batches = [Batch(Job("a", number, None, **options), seeds) for number in range(5)]
    batches.append(Batch(Job("long", 5, None, cost=9)))
    assert [batch.job.number for batch in longest_first(batches)] == [5, *order]


def test_short_explorations_are_spread_over_all_slots():
    explorations = [Batch(Job(str(n), n, None, cost=0.125)) for n in range(12)]
    assert len(queue_of(*explorations).take(2).batches) == 2
    assert len(queue_of(searches(12, cost=0.125)).take(2).batches[0]) == 8
