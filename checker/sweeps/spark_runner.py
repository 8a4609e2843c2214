"""Runs jobs on Spark: a DataFrame of jobs, `mapInArrow`, and one Parquet file for each task."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from functools import partial
from typing import TYPE_CHECKING
from uuid import uuid4

import pyarrow as pa

from roamcheck.checker.cluster.actions import run_with_progress
from roamcheck.checker.cluster.daemon import warm_up_worker
from roamcheck.checker.cluster.failures import (
    SparkJobError,
    package_versions,
    require_same_versions,
)
from roamcheck.checker.core.support.interrupts import check_interrupt, defer_interrupts

from .frames import spark_schema
from .isolation import kept_process
from .jobs import Job, JobFunction, JobList, batched, make_chunks
from .local_store import LocalStore
from .parquet import to_table
from .sharing import FolderMark
from .store import Store

if TYPE_CHECKING:
    from pyspark.sql import DataFrame, SparkSession

Chunks = Sequence[Sequence[Job]]
# Jobs are submitted in waves, so the driver's memory depends on the cluster and not on the sweep.
MIN_WAVE_JOBS = 4096
WAVE_JOBS_PER_SLOT = 256
MIN_FETCH_THREADS, MAX_FETCH_THREADS = 16, 256
POLL_SECONDS = 0.2
NOT_SHARED = "an executor cannot see the output folder"


def require_picklable(execute: JobFunction) -> None:
    """Raise the ShippingError of a model that cannot travel, which PySpark would garble."""
    from pyspark import cloudpickle

    cloudpickle.dumps(execute)  # type: ignore[no-untyped-call]


def run_on_spark(
    session: SparkSession,
    store: Store,
    jobs: JobList,
    execute: JobFunction,
    on_progress: Callable[[str], None],
) -> None:
    """Add the rows of `jobs` to the store, each task's rows as soon as the task ends.

    `execute` computes a job's row. The jobs are submitted in batches, called waves, to limit the
    driver's memory.
    """
    done = 0

    def show(tasks: object) -> None:
        on_progress(f"jobs {done + 1:,} to {done + len(wave):,} of {len(jobs):,}: {tasks}")

    slots = store.slots
    for wave in batched(jobs, max(MIN_WAVE_JOBS, WAVE_JOBS_PER_SLOT * slots)):
        run_wave(session, store, wave, execute, show)
        done += len(wave)


def run_wave(
    session: SparkSession,
    store: Store,
    jobs: Sequence[Job],
    execute: JobFunction,
    on_progress: Callable[[object], None],
) -> None:
    """Let the executors write the rows, or fetch them if only this machine has the folder.

    A wave is one batch of `jobs`, and `execute` computes the row of each. `store.slots` tasks can
    run at once. A `FolderMark` makes a task fail if its executor does not see the driver's folder.
    """
    slots = store.slots
    compute = partial(result_frame, session, execute, uuid4().hex, store.schema)

    def write(mark: FolderMark | None) -> None:
        chunks = make_chunks(jobs, slots)
        run_with_progress(session, lambda: store.write(compute(chunks, mark)), on_progress)

    # A URI or Spark's cache is within reach of every executor.
    if not isinstance(store, LocalStore):
        return write(mark=None)
    if store.is_shared:
        try:
            return write(store.mark())
        except SparkJobError as error:
            if NOT_SHARED not in str(error):
                raise
        # An executor that the probe missed lacks the folder. Fetch the remaining rows instead.
        store.is_shared = False
        finished = {(row["job"], row["attempt"]) for row in store.rows(["job", "attempt"])}
        jobs = [job for job in jobs if (job.key, job.attempt) not in finished]

    def fetch(chunk: Sequence[Job]) -> None:
        store.append(run_with_progress(session, lambda: compute([chunk]).toArrow()))

    return run_concurrently(fetch, make_chunks(jobs, slots), slots, on_progress)


def run_concurrently(
    action: Callable[[Sequence[Job]], None],
    chunks: Chunks,
    slots: int,
    on_progress: Callable[[object], None],
) -> None:
    """Run a Spark action for each chunk, enough of them at a time to keep every slot busy.

    A single action would not do: `collect` delivers nothing before the last task has ended, and
    `toLocalIterator` runs only two tasks at a time.
    """
    # More threads than slots, so that a task is already waiting when a slot becomes free.
    pool = ThreadPoolExecutor(min(MAX_FETCH_THREADS, max(MIN_FETCH_THREADS, 2 * slots)))
    with defer_interrupts():  # each thread sees the interrupt, and cancels its own action
        try:
            running = {pool.submit(action, chunk) for chunk in chunks}
            while running:
                on_progress(f"{len(chunks) - len(running):,} of {len(chunks):,} tasks")
                finished, running = wait(running, POLL_SECONDS, FIRST_EXCEPTION)
                check_interrupt()
                for future in finished:
                    # Raises the action's exception, if any.
                    future.result()
        finally:
            pool.shutdown(cancel_futures=True)


def job_frame(session: SparkSession, chunks: Chunks) -> DataFrame:
    """Return a DataFrame with one row for each job and one partition for each chunk, in order."""
    rows = [
        {"id": index, "job": pickle.dumps(job)}
        for index, chunk in enumerate(chunks)
        for job in chunk
    ]
    jobs = session.createDataFrame(pa.Table.from_pylist(rows))
    # One partition needs no join.
    if len(chunks) == 1:
        return jobs.coalesce(1)
    # Unlike `repartition`, a broadcast join needs no shuffle and never merges two chunks.
    return session.range(0, len(chunks), 1, len(chunks)).join(jobs.hint("broadcast"), "id")


def result_frame(
    session: SparkSession,
    execute: JobFunction,
    run_id: str,
    schema: pa.Schema,
    chunks: Chunks,
    mark: FolderMark | None = None,
) -> DataFrame:
    """Return the lazy DataFrame of the jobs' rows. A task fails unless it can see `mark`.

    Each of `chunks` is the jobs of one task, and `execute` computes a job's row. `mark` identifies
    a file in the driver's output folder; None skips that test. Tasks with the same `run_id` may
    share the process that runs their jobs.
    """
    versions = dict(package_versions())

    def run_chunk(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        require_same_versions(versions)
        if mark is not None and not mark.is_visible():
            raise OSError(NOT_SHARED)
        warm_up_worker()
        process = kept_process(run_id, execute)
        for batch in batches:
            jobs = map(pickle.loads, batch.column("job").to_pylist())
            yield from to_table([process.run(job) for job in jobs], schema).to_batches()

    return job_frame(session, chunks).mapInArrow(run_chunk, spark_schema(schema))
