"""Runs a sweep on Spark: one task per chunk, most expensive first."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING

from roamcheck.checker.engines.compiled.warmup import load
from roamcheck.checker.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.spark.failures import (
    package_versions,
    require_same_versions,
    translate_spark_error,
)

from .driver import ChunkRunner, ChunkTask, ProgressCallback
from .worker import worker_caches

if TYPE_CHECKING:
    import pyarrow as pa
    from pyspark.sql import SparkSession

# The queries are so small that optimizing and compiling them costs more than running them.
SETTINGS = {
    "spark.sql.adaptive.enabled": "false",
    "spark.sql.codegen.wholeStage": "false",
    "spark.sql.codegen.factoryMode": "NO_CODEGEN",
}
RESULT_DDL = "chunk string, jobs long"
JOB_GROUP = "roamcheck-sweep"
POLL_SECONDS = 0.2
CANCEL_TIMEOUT = 15  # seconds


@cache
def warm_up_worker() -> None:
    """Load the caches and kernels once for this process and its forks.

    Freezes them, because Spark runs the garbage collector after every task.
    """
    worker_caches()
    load()
    gc.collect()
    gc.freeze()


def prestart_workers(session: SparkSession) -> None:
    """Start the Python workers while the JVM is still loading its query planner."""
    from pyspark import InheritableThread

    context = session.sparkContext

    def start() -> None:
        cores = context.defaultParallelism
        with suppress(Exception):  # the first chunks will report any problem
            context.parallelize(range(cores), cores).foreachPartition(lambda _: warm_up_worker())

    InheritableThread(target=start, session=session, daemon=True).start()


def spark_runner(session: SparkSession) -> ChunkRunner:
    """Return a function that runs chunks on `session`.

    That function raises EngineSetupError, SparkJobError, KeyboardInterrupt.
    """
    prestart_workers(session)

    def run(chunk_task: ChunkTask, names: Sequence[str], on_progress: ProgressCallback) -> None:
        driver_versions = dict(package_versions())

        def task(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
            import pyarrow as pa

            require_same_versions(driver_versions)
            warm_up_worker()
            for batch in batches:
                for number in batch.column(0).to_pylist():
                    name = names[number]
                    yield pa.RecordBatch.from_pydict(
                        {"chunk": [name], "jobs": [chunk_task.run(name)]}
                    )

        frame = session.range(0, len(names), 1, numPartitions=len(names)).mapInArrow(
            task, RESULT_DDL
        )
        run_with_progress(session, f"{JOB_GROUP}-{names[0]}", frame.collect, on_progress)

    return run


def run_with_progress(
    session: SparkSession, group: str, action: Callable[[], object], on_progress: ProgressCallback
) -> None:
    """Run a Spark action in a thread, report its progress, and cancel it on Ctrl-C.

    Raises EngineSetupError, SparkJobError, KeyboardInterrupt.
    """
    from pyspark import InheritableThread

    raised: list[BaseException] = []

    def run_action() -> None:
        session.sparkContext.setJobGroup(group, "the chunks of a sweep", interruptOnCancel=True)
        try:
            action()
        except BaseException as error:  # re-raised in the calling thread
            raised.append(error)

    thread = InheritableThread(target=run_action, session=session, daemon=True)
    thread.start()
    try:
        with defer_interrupts():  # Py4J prints a long traceback if interrupted
            while thread.is_alive():
                thread.join(POLL_SECONDS)
                with suppress(Exception):  # if the JVM has exited, the thread reports it
                    on_progress(format_progress(session, group))
                check_interrupt()
    except KeyboardInterrupt:
        with suppress(Exception):
            session.sparkContext.cancelAllJobs()
        thread.join(CANCEL_TIMEOUT)
        raise
    if raised:
        raise translate_spark_error(raised[0]) from None


def format_progress(session: SparkSession, group: str) -> str:
    """Return a progress line for a job group, from Spark's status tracker."""
    tracker = session.sparkContext.statusTracker()
    done = running = failed = tasks = 0
    for job in tracker.getJobIdsForGroup(group):
        info = tracker.getJobInfo(job)
        for stage in info.stageIds if info is not None else ():
            status = tracker.getStageInfo(stage)
            if status is not None:
                tasks, done = tasks + status.numTasks, done + status.numCompletedTasks
                running, failed = running + status.numActiveTasks, failed + status.numFailedTasks
    return f"{done:,} of {tasks:,} chunks, {running:,} running" + (
        f", {failed:,} failed and retried" if failed else ""
    )
