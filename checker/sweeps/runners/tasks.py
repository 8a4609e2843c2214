"""Groups a sweep's jobs (checks or random runs) into Spark tasks of a few seconds, and runs a task.

A long task wastes little on Spark's overhead, and writes a file of many rows. But a kill loses its
work, and at the end the other slots wait for it. A job's duration is not known in advance, so there
are two corrections:

* The times of finished tasks determine the size of the next tasks.
* A task that overruns keeps the rows that it has finished. Its other jobs return to the queue.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from math import inf
from time import monotonic

import pyarrow as pa

from roamcheck.checker.sweeps.jobs import DEFAULT_COST, Batch, JobList, batched
from roamcheck.checker.sweeps.schema import Row
from roamcheck.checker.sweeps.stores.parquet import to_table

from .isolation import JobProcess

MIN_TASK_SECONDS, MAX_TASK_SECONDS = 1.0, 10.0  # but see `longest_seconds`
FILES_PER_SECOND = 10  # the target for a whole cluster; a file costs the driver milliseconds
MAX_LOST_SHARE = 0.05  # the fraction of all work that a kill may lose in running tasks
OVERRUN = 1.5  # a task stops after this multiple of its planned time
MAX_TASK_BATCHES = 1024
MAX_TASK_BYTES = 32 << 20  # of rows, which stay in memory until their file is written
TASKS_PER_SLOT = 3  # the remaining work is divided into this many tasks per slot
DECAY = 0.8  # each finished task multiplies the weight of earlier timings by this
SORTED_BATCHES = 4096  # batches sorted at a time, to bound the driver's memory
ROWS_PER_TABLE = 256
GOLDEN_RATIO = (1 + 5**0.5) / 2
Timings = Sequence[tuple[int, float]]  # for each batch that a task began: jobs done, and seconds


@dataclass(frozen=True, slots=True)
class Task:
    batches: Sequence[Batch]
    seconds: float  # the task ends soon after this time; infinite if all jobs must run


class TaskQueue:
    """The jobs that no task has taken yet."""

    def __init__(self, batches: JobList[Batch], may_stop_early: bool = True) -> None:
        self.may_stop_early = may_stop_early
        # The time until the deadline. Only the runner updates it, so that it cannot run out between
        # `peek` and `take`.
        self.seconds_left = inf
        self.upcoming = (
            batch for part in batched(batches, SORTED_BATCHES) for batch in longest_first(part)
        )
        self.front: deque[Batch] = deque()  # these go before `upcoming`
        self.total_cost = self.remaining_cost = sum(batch.cost for batch in batches)
        self.finished_cost = self.finished_seconds = 0.0
        # By configuration: how many of its random searches have finished, in how many seconds.
        self.searched: dict[int, tuple[int, float]] = {}

    def peek(self) -> Batch | None:
        """Return the next batch, if there is one and time is left."""
        if self.seconds_left <= 0:
            return None
        if not self.front and (batch := next(self.upcoming, None)):
            self.front.append(batch)
        return self.front[0] if self.front else None

    def take(self, slots: int) -> Task | None:
        """Return the next task for a cluster that runs `slots` at once, unless no job is left."""
        if (first := self.peek()) is None:
            return None
        planned = self.task_seconds(first, slots)
        batches: list[Batch] = []
        free = planned
        while (batch := self.peek()) and len(batches) < MAX_TASK_BATCHES:
            seconds = self.seconds_per_job(batch)
            count = min(len(batch), max(int(free / seconds), 0 if batches else 1))
            if not count:
                break
            self.front.popleft()
            if count < len(batch):
                self.front.appendleft(batch.part(count, None))
            batches.append(batch.part(0, count))
            self.remaining_cost -= batches[-1].cost
            free -= count * seconds
        limit = OVERRUN * max(planned, MIN_TASK_SECONDS)
        return Task(batches, limit if self.may_stop_early else inf)

    def task_seconds(self, first: Batch, slots: int) -> float:
        """Return how long the task that begins with the batch `first` should take."""
        if self.seconds_left < inf and not self.may_stop_early and not self.finished_seconds:
            return 0  # run just one job: the estimate is untested, and the task cannot stop early
        shares = slots * TASKS_PER_SLOT
        others = (self.remaining_cost - first.cost) * self.slowdown()
        remaining = len(first) * self.seconds_per_job(first) + others
        remaining = min(remaining, self.seconds_left * slots)
        # Spread exhaustive checks over all slots even if they look short, as their times vary
        # widely.
        even_share = inf if first.seeds else self.total_cost * self.slowdown() / shares
        # Tasks shrink with the remaining work (guided self-scheduling), so the slots end together.
        seconds = max(remaining / shares, min(MIN_TASK_SECONDS, even_share))
        return min(seconds, self.longest_seconds(slots))

    def longest_seconds(self, slots: int) -> float:
        """Return the upper limit on a task's planned duration.

        It exceeds MAX_TASK_SECONDS only in a long sweep on many slots, since short tasks would then
        write too many files. MIN_TASK_SECONDS is never raised, or a short sweep would leave slots
        idle.
        """
        duration = self.total_cost * self.slowdown() / slots
        return max(MAX_TASK_SECONDS, min(slots / FILES_PER_SECOND, MAX_LOST_SHARE * duration))

    def finish(self, task: Task, timings: Timings) -> None:
        """Learn from the times of a task, and take back the jobs that it has not run."""
        unfinished = [*task.batches[len(timings) :]]
        self.finished_cost *= DECAY
        self.finished_seconds *= DECAY
        for batch, (count, seconds) in zip(task.batches, timings, strict=False):
            self.finished_cost += count * batch.job.cost
            self.finished_seconds += seconds
            if batch.seeds:
                earlier_count, earlier_seconds = self.searched.get(batch.job.number, (0, 0.0))
                self.searched[batch.job.number] = earlier_count + count, earlier_seconds + seconds
            if count < len(batch):
                unfinished.insert(0, batch.part(count, None))
        self.remaining_cost += sum(batch.cost for batch in unfinished)
        self.front.extendleft(reversed(unfinished))

    def slowdown(self) -> float:
        """Return how many times longer than estimated the latest jobs took."""
        return self.finished_seconds / self.finished_cost if self.finished_seconds else 1.0

    def seconds_per_job(self, batch: Batch) -> float:
        count, seconds = self.searched.get(batch.job.number, (0, 0.0))
        if seconds and batch.seeds:  # not for shrinking jobs, which take far longer
            return seconds / count
        return batch.job.cost * self.slowdown()


def longest_first(batches: Iterable[Batch]) -> list[Batch]:
    """Return the batches, the costliest first. Jobs with only the default cost are shuffled.

    Neighbours in a parameter grid take similar times, so without a shuffle one task would get all
    the slow jobs. The shuffle sorts by the fractional part of index * GOLDEN_RATIO. Unlike taking
    every n-th job, that also works if a parameter has n values.
    """

    def rank(entry: tuple[int, Batch]) -> tuple[float, float]:
        index, batch = entry
        job = batch.job
        # Keep related jobs together, to share caches: a configuration's random searches, and a
        # scenario's exhaustive checks (which have estimates).
        keeps_place = batch.seeds or (job.cost != DEFAULT_COST and job.seed is None)
        return -job.cost, index if keeps_place else index * GOLDEN_RATIO % 1

    return [batch for _, batch in sorted(enumerate(batches), key=rank)]


class RowBuffer:
    """The rows of one file, mostly as Arrow data, which takes less memory than Python objects."""

    def __init__(self, schema: pa.Schema, seconds: float, max_bytes: int) -> None:
        self.schema = schema
        self.max_bytes = max_bytes
        self.deadline = monotonic() + seconds
        self.tables: list[pa.Table] = []
        self.bytes = 0
        self.rows: list[Row] = []

    def add(self, row: Row) -> None:
        self.rows.append(row)
        if len(self.rows) == ROWS_PER_TABLE:
            self.tables.append(to_table(self.rows, self.schema))
            self.bytes += self.tables[-1].nbytes
            self.rows = []

    def is_due(self) -> bool:
        """Return whether the rows should be written now. Without a deadline they never are."""
        return self.deadline < inf and (monotonic() > self.deadline or self.bytes > self.max_bytes)

    def table(self) -> pa.Table:
        return pa.concat_tables([*self.tables, to_table(self.rows, self.schema)])


def run_task(task: Task, process: JobProcess, schema: pa.Schema) -> tuple[pa.Table, Timings]:
    """Run the task's jobs in order until its time is up, and at least one. Return their rows."""
    rows = RowBuffer(schema, task.seconds, MAX_TASK_BYTES)
    timings = []
    for batch in task.batches:
        start_time = monotonic()
        count = 0
        try:
            for row in process.run_all(batch):
                rows.add(row)
                count += 1
                if rows.is_due() and not process.holds_rows:
                    break
        except KeyboardInterrupt:
            if process.stop_files and process.stop_files.poll():
                break  # after Ctrl-C, the driver needs the rows so far, but no timings
            raise
        timings.append((count, monotonic() - start_time))
        if rows.is_due():
            break
    return rows.table(), timings
