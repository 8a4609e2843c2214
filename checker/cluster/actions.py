"""Run Spark actions with progress and cancellation, on classic and Spark Connect sessions.

An action blocks its thread until the job ends. So it runs in a thread of its own, while the caller
polls for progress and Ctrl-C. Its jobs carry a unique group or tag, so cancelling them spares any
other work on the same session.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from time import monotonic, sleep
from typing import Any, TypeVar
from uuid import uuid4

from roamcheck.checker.core.support.interrupts import check_interrupt, defer_interrupts
from roamcheck.nodes.errors import EngineSetupError

from .failures import translate_spark_error
from .session import is_connect

T = TypeVar("T")

POLL_SECONDS = 0.2
CANCEL_TIMEOUT = 15  # seconds
EXECUTOR_TIMEOUT = 300  # seconds until the first executor must have registered
SETTLE_SECONDS = 1.5  # without a new executor, after which the cluster counts as complete
PROBE_ROWS = 100_000  # more than any cluster has cores


@dataclass(frozen=True)
class TaskProgress:
    done: int = 0
    total: int = 0
    running: int = 0
    failed: int = 0

    def __str__(self) -> str:
        retried = f", {self.failed:,} failed and retried" if self.failed else ""
        return f"{self.done:,} of {self.total:,} tasks, {self.running:,} running{retried}"


class ClassicJobs:
    """The jobs that one thread starts on a classic session."""

    def __init__(self, session: Any) -> None:
        self.session = session
        self.group = f"roamcheck-{uuid4().hex}"

    def new_thread(self, target: Callable[[], None]) -> threading.Thread:
        """Return an unstarted thread that inherits the caller's Spark local properties."""
        from pyspark import InheritableThread

        return InheritableThread(target=target, session=self.session, daemon=True)

    @contextmanager
    def track(self) -> Iterator[None]:
        """Put the current thread's jobs into this group."""
        self.session.sparkContext.setJobGroup(self.group, "roamcheck", interruptOnCancel=True)
        yield

    def progress(self) -> TaskProgress:
        """Return the task counts, summed over the stages of this group's jobs."""
        tracker = self.session.sparkContext.statusTracker()
        # The tracker returns None for a job or stage that it has no record of.
        jobs = filter(None, map(tracker.getJobInfo, tracker.getJobIdsForGroup(self.group)))
        stage_ids = {stage_id for job in jobs for stage_id in job.stageIds}
        stages = list(filter(None, map(tracker.getStageInfo, stage_ids)))
        return TaskProgress(
            done=sum(stage.numCompletedTasks for stage in stages),
            total=sum(stage.numTasks for stage in stages),
            running=sum(stage.numActiveTasks for stage in stages),
            failed=sum(stage.numFailedTasks for stage in stages),
        )

    def cancel(self) -> None:
        self.session.sparkContext.cancelJobGroup(self.group)


class ConnectJobs:
    """The operations that one thread starts on a Spark Connect session."""

    def __init__(self, session: Any) -> None:
        self.session = session
        self.tag = f"roamcheck-{uuid4().hex}"
        self.latest = TaskProgress()

    def new_thread(self, target: Callable[[], None]) -> threading.Thread:
        return threading.Thread(target=target, daemon=True)

    @contextmanager
    def track(self) -> Iterator[None]:
        """Tag the current thread's operations, and record their progress in `latest`."""
        thread = threading.current_thread()

        def record(stages: Any, inflight_tasks: int, **_: object) -> None:
            # The session calls its handlers for the operations of every thread.
            if stages and threading.current_thread() is thread:
                done = sum(stage.num_completed_tasks for stage in stages)
                total = sum(stage.num_tasks for stage in stages)
                self.latest = TaskProgress(done=done, total=total, running=inflight_tasks)

        self.session.addTag(self.tag)  # tags are thread-local
        self.session.registerProgressHandler(record)
        try:
            yield
        finally:
            self.session.removeProgressHandler(record)

    def progress(self) -> TaskProgress:
        return self.latest

    def cancel(self) -> None:
        self.session.interruptTag(self.tag)


def run_with_progress(
    session: Any,
    action: Callable[[], T],
    on_progress: Callable[[TaskProgress], object] | None = None,
) -> T:
    """Return the result of a Spark action. Ctrl-C cancels its jobs, and no others.

    Raises EngineSetupError, SparkJobError, KeyboardInterrupt.
    """
    jobs = ConnectJobs(session) if is_connect(session) else ClassicJobs(session)
    results: list[T] = []
    errors: list[BaseException] = []

    def run_action() -> None:
        try:
            with jobs.track():
                results.append(action())
        except BaseException as error:  # re-raised in the calling thread
            errors.append(error)

    with defer_interrupts():  # Py4J prints a long traceback if interrupted
        with spark_errors():
            thread = jobs.new_thread(run_action)
            thread.start()
        try:
            wait_for(thread, jobs, on_progress)
        finally:
            # The thread is still alive only if the wait was cut short, as by Ctrl-C.
            deadline = monotonic() + CANCEL_TIMEOUT
            while thread.is_alive() and monotonic() < deadline:  # its job may not have started yet
                with suppress(Exception):
                    jobs.cancel()
                thread.join(POLL_SECONDS)
    if errors:
        # Raise it inside this context, which reduces Spark's stack trace to one line.
        with spark_errors():
            raise errors[0]
    return results[0]


def wait_for(
    thread: threading.Thread,
    jobs: ClassicJobs | ConnectJobs,
    on_progress: Callable[[TaskProgress], object] | None,
) -> None:
    """Report progress until the thread ends. Raises KeyboardInterrupt on Ctrl-C."""
    progress = TaskProgress()
    while thread.is_alive():
        thread.join(POLL_SECONDS)
        if on_progress is not None:
            with suppress(Exception):  # if the JVM has exited, the thread reports it
                progress = jobs.progress()
            on_progress(progress)
        check_interrupt()


@contextmanager
def spark_errors() -> Iterator[None]:
    """Reduce an exception from Spark to one line."""
    try:
        yield
    except Exception as error:
        raise translate_spark_error(error) from None


def task_slots(session: Any) -> int:
    """Return how many tasks can run at once, after waiting for executors to register.

    Raises EngineSetupError if none does.
    """
    # In local mode, such as "local[4]", there are no executors to wait for.
    if not is_connect(session) and session.sparkContext.master.partition("[")[0] == "local":
        return parallelism(session)
    deadline = monotonic() + EXECUTOR_TIMEOUT

    def require_executor(_: TaskProgress) -> None:
        if monotonic() > deadline:
            raise EngineSetupError(
                f"no Spark executor ran a task within {EXECUTOR_TIMEOUT} seconds; check that a"
                " worker has spark.executor.memory and spark.executor.cores free"
            )

    # Under dynamic allocation, only a pending task makes Spark request an executor.
    run_with_progress(session, lambda: session.range(0, 1, 1, 1).collect(), require_executor)
    # Executors register one by one, so poll until the number stops growing.
    previous = 0
    slots = run_with_progress(session, lambda: parallelism(session))
    while slots > previous and not is_connect(session):
        sleep(SETTLE_SECONDS)
        previous = slots
        slots = parallelism(session)
    return slots


def parallelism(session: Any) -> int:
    """Return Spark's default parallelism, divided by the cores that a task needs."""
    if not is_connect(session):
        context = session.sparkContext
        cpus = float(context.getConf().get("spark.task.cpus", "1"))
        return max(1, int(context.defaultParallelism / cpus))
    # Connect does not expose the number, but a range has that many partitions.
    # The last row lies in the last partition, and partitions are numbered from 0.
    last_row = session.range(PROBE_ROWS).selectExpr("spark_partition_id()").tail(1)[0]
    return int(last_row[0]) + 1
