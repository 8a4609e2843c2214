"""Run Spark actions with progress and cancellation, on classic and Spark Connect sessions.

An action blocks its thread until the job ends. So it runs in a thread of its own, while the caller
polls for progress and Ctrl-C. Its jobs carry a unique tag, so cancelling them spares any other work
on the same session. They also inherit the caller's job group, description and tags, so the caller
can cancel them like any others.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from time import monotonic, sleep
from typing import Any
from uuid import uuid4

lazy from pyspark import InheritableThread

from roamcheck.checker.support.interrupts import check_interrupt, defer_interrupts
from roamcheck.nodes.errors import EngineSetupError

from .failures import ShippingError, SparkJobError, translate_spark_error
from .session import is_connect, substituted_property

LOG = logging.getLogger("roamcheck")

POLL_SECONDS = 0.2
CANCEL_TIMEOUT = 15  # seconds
EXECUTOR_TIMEOUT = 300  # seconds that tasks may wait without any executor
# The seconds without an executor after which a note is logged. Starting one usually takes less.
NOTE_SECONDS = 30
# The most seconds that one poll counts as waiting, so that idle time between two actions does not
# add up.
MAX_POLL_GAP = 5
SETTLE_SECONDS = 1.5  # the cluster counts as complete if no executor joins for this long
PROBE_ROWS = 100_000  # more than any cluster has cores
# The local properties of an action's thread, unless the caller has set them.
DEFAULT_PROPERTIES = {"spark.job.description": "roamcheck", "spark.job.interruptOnCancel": "true"}

# The first refusal of each host that has been named in a note, by Spark application and host.
_refusals: dict[tuple[str, str], Exception] = {}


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
        self.tag = f"roamcheck-{uuid4().hex}"

    def new_thread(self, target: Callable[[], None]) -> threading.Thread:
        """Return an unstarted thread that inherits the caller's Spark local properties."""
        return InheritableThread(target=target, session=self.session, daemon=True)

    @contextmanager
    def track(self) -> Iterator[None]:
        """Tag the current thread's jobs. If they succeed, name the hosts that refused tasks."""
        context = self.session.sparkContext
        context.addJobTag(self.tag)
        for name, value in DEFAULT_PROPERTIES.items():
            if context.getLocalProperty(name) is None:
                context.setLocalProperty(name, value)
        yield
        with suppress(Exception):  # a note must not fail the action, and Spark's store is private
            self.note_refusals()

    def note_refusals(self) -> None:
        """Log one note for each host whose installation has failed a task of the tagged jobs.

        Spark retries such a task. If another host then runs it, no error reaches the driver.
        """
        for host, text in self.failed_tasks():
            error = translate_spark_error(Exception(text))
            if isinstance(error, EngineSetupError) and not isinstance(error, ShippingError):
                key = (self.session.sparkContext.applicationId, host)
                # `setdefault` is atomic, and several actions may end at once.
                if _refusals.setdefault(key, error) is error:
                    LOG.warning("note: the host %s refuses its tasks: %s", host, error)

    def failed_tasks(self) -> Iterator[tuple[str, str]]:
        """Yield the host and the error text of each failed task of the tagged jobs."""
        for stage in (stage for stage in self.stages() if stage.numFailedTasks):
            store = self.session.sparkContext._jsc.sc().statusStore()
            attempts = stage.numTasks + stage.numFailedTasks
            tasks = store.taskList(stage.stageId, stage.currentAttemptId, attempts)
            for task in map(tasks.apply, range(tasks.size())):
                if task.errorMessage().isDefined():
                    yield task.host(), task.errorMessage().get()

    def stages(self) -> list[Any]:
        """Return PySpark's `SparkStageInfo` for each stage of the tagged jobs."""
        context = self.session.sparkContext
        tracker = context.statusTracker()
        job_ids = context._jsc.sc().statusTracker().getJobIdsForTag(self.tag)  # not in PySpark
        # The tracker returns None for a job or stage that it has no record of.
        jobs = filter(None, map(tracker.getJobInfo, job_ids))
        stage_ids = {stage_id for job in jobs for stage_id in job.stageIds}
        return list(filter(None, map(tracker.getStageInfo, stage_ids)))

    def progress(self) -> TaskProgress:
        """Return the task counts, summed over the stages of the tagged jobs."""
        stages = self.stages()
        return TaskProgress(
            done=sum(stage.numCompletedTasks for stage in stages),
            total=sum(stage.numTasks for stage in stages),
            running=sum(stage.numActiveTasks for stage in stages),
            failed=sum(stage.numFailedTasks for stage in stages),
        )

    def cancel(self) -> None:
        self.session.sparkContext.cancelJobsWithTag(self.tag)


class ConnectJobs:
    """The operations that one thread starts on a Spark Connect session."""

    def __init__(self, session: Any) -> None:
        self.session = session
        self.tag = f"roamcheck-{uuid4().hex}"
        self.latest = TaskProgress()

    def new_thread(self, target: Callable[[], None]) -> threading.Thread:
        """Return an unstarted thread, and note the caller's tags for it."""
        self.inherited_tags = {*self.session.getTags()}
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

        for tag in {self.tag, *self.inherited_tags}:
            self.session.addTag(tag)  # tags are thread-local
        self.session.registerProgressHandler(record)
        try:
            yield
        finally:
            self.session.removeProgressHandler(record)

    def progress(self) -> TaskProgress:
        return self.latest

    def cancel(self) -> None:
        self.session.interruptTag(self.tag)


class Action[T]:
    """A Spark action that runs in a thread of its own. Start it while interrupts are deferred."""

    def __init__(
        self, session: Any, action: Callable[[], T], on_end: Callable[[], None] = lambda: None
    ) -> None:
        self.jobs = ConnectJobs(session) if is_connect(session) else ClassicJobs(session)
        self.future: Future[T] = Future()
        self.future.add_done_callback(lambda _: on_end())
        self.latest = TaskProgress()
        with spark_errors():
            self.thread = self.jobs.new_thread(partial(self.run, action))
            # PySpark's thread calls the JVM before its target, and that can fail too.
            vars(self.thread)["run"] = partial(self.keeping_errors, self.thread.run)
            self.thread.start()

    def run(self, action: Callable[[], T]) -> None:
        with self.jobs.track():
            result = action()
        self.future.set_result(result)

    def keeping_errors(self, run: Callable[[], None]) -> None:
        try:
            run()
        except BaseException as error:  # raised by `result`, in the calling thread
            self.future.set_exception(error)

    @property
    def has_ended(self) -> bool:
        return self.future.done()

    def progress(self) -> TaskProgress:
        with suppress(Exception):  # if the JVM has exited, the thread reports it
            self.latest = self.jobs.progress()
        return self.latest

    def result(self) -> T:
        """Wait for the action's result. Raises EngineSetupError, SparkJobError."""
        with spark_errors():
            return self.future.result()


def cancel_all(actions: Collection[Action[Any]]) -> None:
    """Cancel the actions that have not ended, and wait a while until they have."""
    deadline = monotonic() + CANCEL_TIMEOUT
    # Cancel again and again, since an action's Spark job may not have started yet.
    while (running := [a for a in actions if not a.has_ended]) and monotonic() < deadline:
        for action in running:
            with suppress(Exception):
                action.jobs.cancel()
        running[0].thread.join(POLL_SECONDS)


def run_with_progress[T](
    session: Any,
    action: Callable[[], T],
    on_progress: Callable[[TaskProgress], object] | None = None,
) -> T:
    """Return the result of a Spark action. Ctrl-C cancels its jobs, and no others.

    Raises EngineSetupError, SparkJobError, KeyboardInterrupt.
    """
    with defer_interrupts():  # Py4J prints a long traceback if interrupted
        running = Action(session, action)
        try:
            while running.thread.is_alive():
                running.thread.join(POLL_SECONDS)
                if on_progress is not None:
                    on_progress(running.progress())
                check_interrupt()
        finally:
            cancel_all([running])
    return running.result()


@contextmanager
def spark_errors() -> Iterator[None]:
    """Reduce an exception from Spark to one line."""
    try:
        yield
    except Exception as error:
        raise translate_spark_error(error) from None


class ExecutorWatch:
    """Raises an error if tasks wait too long for an executor. Spark itself would wait forever.

    Time counts only while tasks wait, since dynamic allocation releases idle executors. The time
    adds up over all actions, so that after one has timed out, the next does not wait again.
    """

    def __init__(self, session: Any, advice: str = "") -> None:
        self.session = session
        self.advice = advice  # ends the message if no executor ever arrives
        self.has_seen_one = False
        self.waited = 0.0  # seconds
        self.polled = monotonic()
        self.done = 0

    def has_executor(self, tasks: TaskProgress) -> bool:
        if is_connect(self.session):  # Connect hides its executors, so infer them from progress
            return tasks.running > 0 or tasks.done > self.done
        with suppress(Exception):  # if the JVM has exited, the action reports it
            tracker = self.session.sparkContext._jsc.sc().statusTracker()
            # The list includes the driver.
            return runs_in_driver(self.session) or len(tracker.getExecutorInfos()) > 1
        return True

    def poll(self, tasks: TaskProgress) -> None:
        """Add up the time that tasks have waited for an executor. Call this often.

        Raises EngineSetupError or SparkJobError after EXECUTOR_TIMEOUT.
        """
        before = self.waited
        now = monotonic()
        if self.has_executor(tasks):
            self.has_seen_one = True
            self.waited = 0
        elif tasks.total:
            self.waited += min(now - self.polled, MAX_POLL_GAP)
        self.polled = now
        self.done = tasks.done
        state = "is left to run tasks" if self.has_seen_one else "has arrived"
        if before < NOTE_SECONDS <= self.waited:
            LOG.warning("note: no Spark executor %s; waiting up to %d s", state, EXECUTOR_TIMEOUT)
        if self.waited > max(before, EXECUTOR_TIMEOUT):
            reason = f"no Spark executor ran a task within {EXECUTOR_TIMEOUT} seconds"
            if self.has_seen_one:
                raise SparkJobError(reason)
            raise EngineSetupError(
                f"{reason}; check that a worker has spark.executor.memory and"
                f" spark.executor.cores free{self.advice}"
            )


def runs_in_driver(session: Any) -> bool:
    """Return whether the driver runs the tasks itself, as with "local[4]"."""
    return not is_connect(session) and session.sparkContext.master.partition("[")[0] == "local"


def task_slots(session: Any, watch: ExecutorWatch | None = None) -> int:
    """Return how many tasks can run at once, after waiting for executors to register."""
    if runs_in_driver(session):
        return parallelism(session)
    poll = (watch or ExecutorWatch(session)).poll
    # Under dynamic allocation, only a pending task makes Spark request an executor.
    run_with_progress(session, lambda: session.range(0, 1, 1, 1).collect(), poll)
    # Executors register one by one, so poll until the number stops growing.
    previous = 0
    slots = run_with_progress(session, lambda: parallelism(session), poll)
    while slots > previous and not is_connect(session):
        sleep(SETTLE_SECONDS)
        previous = slots
        slots = parallelism(session)
    return slots


def parallelism(session: Any) -> int:
    """Return Spark's default parallelism, divided by the cores that a task needs."""
    if not is_connect(session):
        context = session.sparkContext
        cpus = float(substituted_property(context.getConf(), "spark.task.cpus") or 1)
        return max(1, int(context.defaultParallelism / cpus))
    # Connect does not expose the number, but a range has that many partitions.
    # The last row lies in the last partition, and partitions are numbered from 0.
    last_row = session.range(PROBE_ROWS).selectExpr("spark_partition_id()").tail(1)[0]
    return int(last_row[0]) + 1
