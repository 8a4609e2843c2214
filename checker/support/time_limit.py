"""`--seconds`: end a check or search as Ctrl-C would, whatever it is doing.

Every search already knows how to stop at a KeyboardInterrupt and keep what it has found, so the
limit raises one. An exception at an arbitrary instruction may skip a clean-up, though, and a test
session outlives the check. So the limit has two stages:

1. From the deadline on, `check_interrupt` raises. Searches call it where their state is consistent.
2. If nobody calls it, as in an import or a slow step, a thread *forces* the exception. It repeats
   that for as long as the work neither ends nor polls, since the model may swallow one.

Neither needs the main thread. Only there, however, does a signal also end a blocking call.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from time import monotonic
from typing import TypeVar

from roamcheck.nodes.errors import RoamcheckError

from .interrupts import GRACE_SECONDS, THREAD, PolledLimit, exception_setter, raise_in, wake_handler
from .options import require_seconds

T = TypeVar("T")
SECONDS_TO_POLL = 2.0  # from the deadline until the first forced stop
OVERTIME_TO_POLL = 0.5  # the same for `run_in_overtime`, which has no result to lose
WATCH_INTERVAL = 0.1  # seconds
MIN_SECONDS_LEFT = 1e-9  # a sampling search takes no limit of 0
OWN_CATCHERS = ("roamcheck", "contextlib")  # the latter for a `suppress` of ours

if hasattr(os, "register_at_fork"):  # a worker process is stopped by its parent
    os.register_at_fork(after_in_child=lambda: setattr(THREAD, "time_limit", None))


class TimeLimitReached(RoamcheckError, TimeoutError):
    """The time was up before there was a model to give a verdict on."""

    seconds: float | None = None


class TimeLimit(PolledLimit):
    """The wall time of one check or search, counted from now. None is no limit.

    A sampling search watches the clock itself, and then confirms its failures. With
    `only_if_stalled`, the limit leaves it alone for as long as it polls.
    """

    def __init__(self, seconds: float | None, *, only_if_stalled: bool = False) -> None:
        require_seconds(seconds)
        self.seconds = seconds
        self.only_if_stalled = only_if_stalled
        self.deadline = monotonic() + (seconds or 0)
        self.force_at = self.deadline + SECONDS_TO_POLL
        self.shields = 0  # the active `never_forced` blocks
        self.has_raised = False
        self.was_swallowed = False  # by the model's code, whose results are then not its own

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
        self.force_at = now + GRACE_SECONDS  # the time to wind up
        if self.only_if_stalled and not self.has_raised:
            return False
        self.has_raised = True
        return True

    def run(self, work: Callable[[], T]) -> T:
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
                enforcer.dismiss()  # the exception may have hit the call above
                if not self.has_stopped:
                    raise
            except Exception:
                if not self.was_swallowed:  # otherwise the error may be of the limit's making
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
        exception_setter()  # later, the model may be in the middle of an import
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
    """Let a block finish that is certain to end, and whose loss would cost more than the wait."""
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


def run_in_overtime(work: Callable[[], object], seconds: float) -> bool:
    """Give optional work `seconds` after an interrupt. Ctrl-C ends it, and is not raised again.

    Return False if the model has caught the forced stop, so that the work cannot be trusted.
    """
    limit = TimeLimit(seconds)
    limit.force_at = limit.deadline + OVERTIME_TO_POLL
    try:
        with never_forced(), suppress(TimeLimitReached):
            limit.run(work)
    except KeyboardInterrupt:
        if THREAD.time_limit is not None:  # or the command would go on to its next model
            THREAD.time_limit.has_seen_signal = True
    return not limit.was_swallowed
