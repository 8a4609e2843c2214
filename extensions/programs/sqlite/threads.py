"""Let checked programs use aiosqlite, by replacing its threads with simulated jobs.

aiosqlite gives each connection a thread that serves a queue of calls, but a checked program cannot
have threads. So each call becomes a job in a simulated pool with one worker. The search chooses
when to run each job, as a step.

A real statement waits if it meets another connection's lock. Failing at once would be a false alarm
in every service that opens a connection per request. So the job stays in the queue, and is tried
again after each call of another connection.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextvars import Context
from typing import Any, override

from roamcheck.programs.runtime.jobs import Job, Workers
from roamcheck.programs.runtime.refusals import RUNNING

BATCHES = ("executemany", "executescript")  # cannot be retried, as some rows may be done
LOCK_WAITS = "aiosqlite in {} gives up waiting for a lock only if no other job can run"


class Statement(Job):
    """A call in the queue of a connection."""

    timer: asyncio.TimerHandle | None = None  # runs from its first wait for a lock
    is_blocked = False  # it has met a lock, and no call has ended since
    is_overdue = False  # its timer has fired

    def __init__(self, worker: Worker, reply: asyncio.Future[Any] | None, call: Any) -> None:
        super().__init__(worker.loop, worker, call)
        self.reply = reply

    @override
    def is_ready(self) -> bool:
        """Return whether the search may run this job now.

        A job that waits for a lock is ready only once its timeout has passed and nothing else can
        run. That run is its last try.
        """
        if not self.is_blocked:
            return super().is_ready()
        others = (job for job in self.loop.jobs if not getattr(job, "is_blocked", False))
        return self.is_overdue and not self.loop.is_busy() and not any(map(Job.is_ready, others))

    @override
    def run(self, may_sleep: bool = True) -> None:
        """Try the call. On its last try, it may not wait for a lock."""
        database = self.executor.database
        # Only a connection to a file has `_may_wait`. A job that is still blocked has timed out.
        can_wait = hasattr(database, "_may_wait") and not self.is_blocked
        self.may_wait = can_wait and database._may_wait()
        # `executemany` and `executescript` cannot be retried, so they wait for locks beforehand.
        if self.may_wait and self.is_batch() and self.may_meet_lock(database) and self.patience():
            self.wait()
        else:
            super().run(may_sleep)

    def patience(self) -> float:
        return float(self.executor.database._busy_timeout())

    def is_batch(self) -> bool:
        return getattr(getattr(self.call, "func", None), "__name__", "") in BATCHES

    def may_meet_lock(self, database: Any) -> bool:
        """Return whether this `executemany` or `executescript` may meet another connection's lock.

        A write lock always blocks it. A read lock blocks it only if it commits.
        """
        call: Any = self.call
        is_autocommit = database.isolation_level is None and not database.in_transaction
        commits = is_autocommit or call.func.__name__ == "executescript"
        session = database._session  # knows the locks that other connections have on its file
        return bool(session.has_other_writer() or (commits and session.is_commit_blocked()))

    def wait(self) -> None:
        """Stay in the queue until another call ends, or SQLite's busy timeout expires."""
        self.assume(LOCK_WAITS)  # for the verdict to list
        self.is_blocked = True
        vars(self).pop("is_held", None)  # the mark of a running job, which would prevent a retry
        # The timeout counts from the first wait. The empty `Context` keeps the caller's context
        # variables out of the state.
        if self.timer is None:
            self.timer = self.loop.call_later(self.patience(), self.expire, context=Context())

    def expire(self) -> None:
        self.is_overdue = True

    @override
    def finish(self, settle: Any) -> None:
        """Handle a call's outcome: wait if it met a lock, or else reply and wake the blocked calls.

        `settle` is `partial(set_result, value)` or `partial(set_exception, error)`.
        """
        outcome = getattr(settle, "args", [None])[0]
        is_locked = getattr(outcome, "sqlite_errorname", None) == "SQLITE_BUSY"
        if is_locked and self.may_wait and not self.is_batch() and self.patience():
            self.wait()
            return
        super().finish(settle)
        if self.executor.database is None and self.done() and self.exception() is None:
            self.executor.database = outcome  # the first call connects
        if self.timer is not None:
            self.timer.cancel()
        for job in self.loop.jobs:
            vars(job).pop("is_blocked", None)
        if self.reply is not None and self.done():
            # Reply through the loop, as the real thread would.
            self.loop.call_soon(self.answer, self.reply)

    def answer(self, reply: asyncio.Future[Any]) -> None:
        """Pass the outcome to the future that the program awaits, unless that was cancelled."""
        if reply.done():
            return
        if (error := self.exception()) is None:
            reply.set_result(self.result())
        else:
            reply.set_exception(error)


class Worker(Workers):
    """Stands for both the thread and the queue of a connection."""

    _max_workers = 1
    database: Any = None

    def __init__(self, loop: Any) -> None:
        self.loop = loop

    def start(self) -> None:
        pass

    def is_running(self) -> bool:
        """Return whether this worker's program is taking a step. A finalizer may call at any
        time.
        """
        return RUNNING.effects is not None and asyncio._get_running_loop() is self.loop

    def put_nowait(self, item: Any) -> None:
        if type(item) is tuple and self.is_running():  # any other item asks the thread to end
            self.loop.jobs += (Statement(self, *item),)


def init_connection(
    node: Any, connection: Any, connector: object, iter_chunk_size: int, loop: object = None
) -> None:
    """Set the fields that aiosqlite's constructor sets, with a `Worker` in place of its thread."""
    worker = Worker(node._loop)
    vars(connection).update(
        _running=True,
        _connection=None,
        _connector=connector,
        _iter_chunk_size=iter_chunk_size,
        _tx=worker,
        _thread=worker,
        # Only aiosqlite before 0.22 calls it, but it enters the digests in stored traces.
        start=worker.start,
    )


AIOSQLITE_STUBS: dict[str, Callable[..., Any]] = {
    "aiosqlite.core.Connection.__init__": init_connection,
    # Disable the finalizer, since its timing differs between copies of a program. This entry comes
    # last, since older releases of aiosqlite lack the method.
    "aiosqlite.core.Connection.__del__": lambda node, connection: None,
}
