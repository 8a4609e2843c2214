"""Enforce `--seconds`, by interrupting a check or search as Ctrl-C would.

Every search already stops at a KeyboardInterrupt and keeps what it has found, so the limit raises
one. But an exception at an arbitrary instruction may skip a clean-up, which matters in a long test
session. So the limit has two stages:

1. From the deadline on, `check_interrupt` raises. Searches poll it where their state is consistent.
2. If nothing polls, as in an import or a slow step, another thread raises the exception
   asynchronously. It does so until the work ends or polls, since the model may swallow the
   exception.

Both stages work in any thread, but only in the main thread can they end a blocking call.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from time import monotonic

from roamcheck.nodes.errors import RoamcheckError

from .interrupts import GRACE_SECONDS, THREAD, PolledLimit, exception_setter, raise_in, wake_handler
from .options import require_seconds

SECONDS_TO_POLL = 2.0  # from the deadline until the first forced stop
# Seconds from the deadline to a forced stop in `run_in_overtime`, which has no result to lose.
OVERTIME_TO_POLL = 0.5
WATCH_INTERVAL = 0.1  # seconds
MIN_SECONDS_LEFT = 1e-9  # a sampling search rejects a time limit of 0
# These packages may catch the forced KeyboardInterrupt without spoiling the results. `contextlib`
# is listed because roamcheck uses `suppress`.
OWN_CATCHERS = ("roamcheck", "contextlib")

if hasattr(os, "register_at_fork"):  # a worker process is stopped by its parent
    os.register_at_fork(after_in_child=lambda: setattr(THREAD, "time_limit", None))


class TimeLimitReached(RoamcheckError, TimeoutError):
    """The time ran out before the search began, as while the model was loading."""

    seconds: float | None = None


class TimeLimit(PolledLimit):
    """A limit on the wall time of one check or search, counted from now. None is no limit.

    With `only_if_stalled`, work is interrupted only if it stops polling. That suits a random
    search, which watches the clock itself and then confirms its failures.
    """

    def __init__(self, seconds: float | None, *, only_if_stalled: bool = False) -> None:
        require_seconds(seconds)
        self.seconds = seconds
        self.only_if_stalled = only_if_stalled
        self.deadline = monotonic() + (seconds or 0)
        self.force_at = self.deadline + SECONDS_TO_POLL
        self.shields = 0  # the active `never_forced` blocks
        self.has_raised = False
        self.was_swallowed = False  # whether the model caught a forced stop, spoiling its results

    def __str__(self) -> str:
        return f"the time limit of {self.seconds:g} s"

    @property
    def has_stopped(self) -> bool:
        """Whether it is this limit that has interrupted the work."""
        return self.has_raised and not self.has_seen_signal

    @property
    def seconds_left(self) -> float | None:
        return self.seconds and max(self.deadline - monotonic(), MIN_SECONDS_LEFT)

    def poll(self) -> bool:
        now = monotonic()
        if now < self.deadline:
            return False
        self.force_at = now + GRACE_SECONDS  # allow time to finish before forcing a stop
        if self.only_if_stalled and not self.has_raised:
            return False
        self.has_raised = True
        return True

    def run[T](self, work: Callable[[], T]) -> T:
        """Return `work()`, which may have been interrupted. Raises TimeLimitReached."""
        if self.seconds is None:
            return work()
        outcome: list[T] = []
        enforcer = Enforcer(self)
        outer = THREAD.time_limit
        with wake_handler():
            try:
                THREAD.time_limit = self
                enforcer.start()
                try:
                    outcome.append(work())
                finally:
                    enforcer.dismiss()
            except KeyboardInterrupt:
                enforcer.dismiss()  # again, since the interrupt may have aborted the first call
                if not self.has_stopped:
                    raise
            except Exception:
                if not self.was_swallowed:  # a swallowed forced stop may have caused this error
                    raise
            finally:
                THREAD.time_limit = outer
        if not outcome:
            reached = TimeLimitReached(f"{self} was reached before the search began")
            reached.seconds = self.seconds
            raise reached
        return outcome[0]


class Enforcer(threading.Thread):
    """Forces a KeyboardInterrupt on the thread that creates it, when `limit.force_at` is due."""

    def __init__(self, limit: TimeLimit) -> None:
        super().__init__(name="roamcheck-time-limit", daemon=True)
        exception_setter()  # import ctypes now; later, the model may be in the middle of an import
        self.limit = limit
        self.target = threading.get_ident()
        self.lock = threading.Lock()
        self.dismissed = threading.Event()

    def dismiss(self) -> None:
        with self.lock:
            self.dismissed.set()

    def run(self) -> None:
        limit = self.limit
        forced_at = 0.0

        class ForcedStop(KeyboardInterrupt):
            def __del__(self) -> None:
                # A traceback begins at the frame that has caught the exception.
                if (caught := self.__traceback__) is None:
                    return
                module = str(caught.tb_frame.f_globals.get("__name__"))
                if module.partition(".")[0] not in OWN_CATCHERS:
                    limit.was_swallowed = True
                    limit.force_at = forced_at + SECONDS_TO_POLL

        while not self.dismissed.wait(WATCH_INTERVAL):
            with self.lock:
                if monotonic() < limit.force_at or limit.shields or self.dismissed.is_set():
                    continue
                limit.has_raised = True
                forced_at = monotonic()
                limit.force_at = forced_at + GRACE_SECONDS
                raise_in(self.target, ForcedStop)


@contextmanager
def never_forced() -> Iterator[None]:
    """Suspend forced stops in a block that is certain to end and too valuable to lose."""
    limit = THREAD.time_limit
    if not isinstance(limit, TimeLimit):
        yield
        return
    limit.shields += 1
    try:
        yield
    finally:
        limit.force_at = max(limit.force_at, monotonic() + SECONDS_TO_POLL)
        limit.shields -= 1


def is_out_of_time() -> bool:
    """Return whether a time limit, as opposed to a signal, has interrupted this thread's work."""
    limit = THREAD.time_limit
    return isinstance(limit, TimeLimit) and limit.has_stopped


def has_seconds_left(seconds: float) -> bool:
    """Return whether this thread's work may go on that long before a time limit ends it."""
    limit = THREAD.time_limit
    return not isinstance(limit, TimeLimit) or monotonic() + seconds < limit.deadline


def run_in_overtime(work: Callable[[], object], seconds: float) -> bool:
    """Run optional `work` for up to `seconds` after an interrupt. Ctrl-C ends it without raising.

    Return False if the model has caught the forced stop, so that the work cannot be trusted.
    """
    limit = TimeLimit(seconds)
    limit.force_at = limit.deadline + OVERTIME_TO_POLL
    try:
        with never_forced(), suppress(TimeLimitReached):
            limit.run(work)
    except KeyboardInterrupt:
        if THREAD.time_limit is not None:  # record Ctrl-C, so that no further model is checked
            THREAD.time_limit.has_seen_signal = True
    return not limit.was_swallowed
