"""Runs the jobs that a store has no result for, on the store's Spark session or without Spark."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import replace
from time import monotonic
from typing import TYPE_CHECKING

from roamcheck.checker.cluster import session as sessions
from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.core.support.interrupts import check_interrupt, defer_interrupts

from .isolation import JobProcess
from .jobs import MAX_CHUNK_JOBS, Job, JobFunction, JobList
from .local_store import LocalStore
from .parquet import to_table
from .schema import Row
from .spark_runner import require_picklable, run_on_spark
from .store import Store

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

ProgressCallback = Callable[[str], None]
NO_SPARK = "none"
FLUSH_SECONDS = 0.5
# Python does the work, so compiling the queries would cost more than running them.
SESSION_DEFAULTS = {
    "spark.sql.codegen.wholeStage": "false",
    "spark.sql.codegen.factoryMode": "NO_CODEGEN",
}


def sweep_session(
    master: str | None, conf: Mapping[str, str] | None = None
) -> AbstractContextManager[SparkSession | None]:
    """Return a context with a session on `master`, or with None for "none"."""
    if master == NO_SPARK:
        return nullcontext()
    return sessions.spark_session(
        master, conf, "roamcheck sweep", fast_start=True, defaults=SESSION_DEFAULTS
    )


def run_jobs(
    store: Store,
    jobs: Iterable[Job],
    execute: JobFunction,
    on_progress: ProgressCallback = lambda _: None,
) -> None:
    """Add a row to the prepared `store` for each job that has none, or only an error.

    Raises FileError, OSError, MemoryError, EngineSetupError, SparkJobError and KeyboardInterrupt;
    the finished rows are kept.
    """
    pending = pending_jobs(store, jobs)
    try:
        if store.session is None:
            assert isinstance(store, LocalStore)
            run_in_process(store, pending, execute, on_progress)
        elif pending:
            # Fail here with a clear message, which PySpark's own pickling would garble.
            require_picklable(execute)
            run_on_spark(store.session, store, pending, execute, on_progress)
            require_rows(store, pending)
    finally:
        # Remove temporary files and the rows that a retry has superseded.
        store.tidy()


def pending_jobs(store: Store, jobs: Iterable[Job]) -> JobList:
    """Return the jobs that have no row or only an error, each with its next attempt number."""
    next_attempts = {  # None for a finished job
        row["job"]: None if row["error"] is None else row["attempt"] + 1
        for row in store.rows(["job", "attempt", "error"])
    }
    # A job without a row is on its first attempt.
    return JobList(
        replace(job, attempt=attempt) for job in jobs if (attempt := next_attempts.get(job.key, 1))
    )


def require_rows(store: Store, jobs: JobList) -> None:
    """Raise SparkJobError if a job has no row, so that a lost violation cannot pass for `holds`."""
    stored = {row["job"] for row in store.rows(["job"])}
    if missing := sum(job.key not in stored for job in jobs):
        raise SparkJobError(
            f"{store.location}: the results of {missing:,} jobs did not arrive; check that no other"
            " sweep writes to this folder"
        )


def run_in_process(
    store: LocalStore, jobs: JobList, execute: JobFunction, on_progress: ProgressCallback
) -> None:
    """Run the jobs in order. A kill loses the running job and less than FLUSH_SECONDS of others."""
    rows: list[Row] = []
    flush_time = monotonic()
    with defer_interrupts(), closing(JobProcess(execute)) as process:
        try:
            for done, job in enumerate(jobs):
                on_progress(f"{done:,} of {len(jobs):,} jobs")
                rows.append(process.run(job))
                if monotonic() - flush_time > FLUSH_SECONDS or len(rows) == MAX_CHUNK_JOBS:
                    store.append(to_table(rows, store.schema))
                    rows = []
                    flush_time = monotonic()
                check_interrupt()
        finally:
            if rows:
                store.append(to_table(rows, store.schema))
