"""Make sure that a failure is still reported if Ctrl-C, SIGTERM or `--seconds` stops the search.

A failing run goes through two phases before it is reported. Each has a context manager:

* `shrinking` shortens the run, which is optional. A stop ends the block quietly, and the caller
  keeps its best run so far.
* `confirming` replays the run to make the trace. Only a second signal interrupts it.

Long loops notice a stop by polling `check_interrupt`. The innermost block decides whether that
raises. The stop stays pending, and the first poll outside the blocks raises it.
"""

from __future__ import annotations

import mmap
import os
import signal
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from time import monotonic

from .interrupts import STOP_SIGNALS, THREAD, PolledLimit, is_stop_requested, never
from .time_limit import never_forced

# Shrink at least this long, even after a stop. The first deletions are the largest, and save more
# time in the replay than they cost.
MIN_SHRINKING_SECONDS = 1.0


@contextmanager
def hurry_when(condition: Callable[[], bool]) -> Iterator[None]:
    """Add a reason to end any shrinking in the block, such as the deadline of another process."""
    outer = THREAD.is_hurried
    THREAD.is_hurried = lambda: condition() or outer()
    try:
        yield
    finally:
        THREAD.is_hurried = outer


def must_hurry() -> bool:
    return is_stop_requested() or THREAD.is_hurried()


@contextmanager
def shrinking(is_too_large: Callable[[], bool] = never) -> Iterator[None]:
    """Return a context for shortening a failing run. Ctrl-C or a time limit ends it quietly.

    But shrinking goes on while `is_too_large()` is true, since that run is too large to replay.
    """
    must_hurry()  # this call tells a `StopRelay` that a failure has been found
    earliest = monotonic() + MIN_SHRINKING_SECONDS
    try:
        with _polling(lambda: must_hurry() and monotonic() >= earliest and not is_too_large()):
            yield
    except KeyboardInterrupt:
        # Swallow the interrupt only if the run is small enough to replay and a stop is pending. A
        # later `check_interrupt` raises that stop again.
        if is_too_large() or not must_hurry():
            raise
        note_unfinished()


def note_unfinished() -> None:
    THREAD.unfinished_shrinkings += 1


def unfinished_shrinkings() -> int:
    """Return how many `shrinking` blocks a stop has cut short in this thread.

    The results of those blocks depend on timing.
    """
    return THREAD.unfinished_shrinkings


@contextmanager
def confirming() -> Iterator[None]:
    with never_forced(), _polling(never):
        yield


class StopRelay(PolledLimit):
    """Passes a stop on to forked processes, so that they return their best runs instead of dying.

    Create it before the forks, which share its flags.
    """

    HURRY = 0  # the parent has been stopped
    HAS_FAILURE = 1  # a child has begun to shrink

    def __init__(self) -> None:
        self.flags = mmap.mmap(-1, 2)
        self.parent = os.getpid()

    def poll(self) -> bool:
        return bool(self.flags[self.HURRY])

    def in_child(self, ends_search: bool = False) -> AbstractContextManager[None]:
        """Return a context in which a child process stops shrinking once its parent is stopped.

        The child ignores signals, since a terminal sends them to the whole process group. With
        `ends_search`, the child also stops searching for further failures.
        """

        def is_hurried() -> bool:  # only a shrinker asks
            self.flags[self.HAS_FAILURE] = True
            return self.poll()

        if os.getpid() != self.parent:  # Windows cannot fork
            for number in STOP_SIGNALS:
                signal.signal(number, signal.SIG_IGN)
            THREAD.time_limit = self if ends_search else None
        if ends_search:
            # Drop the parent's `must_stop` from `awaiting`. In a child, it would falsely flag a
            # failure.
            THREAD.must_stop = None
        return hurry_when(is_hurried)

    def awaiting(self, has_failure: bool = False) -> AbstractContextManager[None]:
        """Return a context in which the parent waits for its child processes.

        Inside it, `check_interrupt` passes a stop on to the children. If a failure has been found,
        the parent keeps waiting. Otherwise the call raises.
        """

        def must_stop() -> bool:
            self.flags[self.HURRY] = must_hurry()
            return is_stop_requested() and not self.flags[self.HAS_FAILURE]

        self.flags[self.HAS_FAILURE] = has_failure
        return _polling(must_stop)


@contextmanager
def _polling(must_stop: Callable[[], bool]) -> Iterator[None]:
    outer = THREAD.must_stop
    THREAD.must_stop = must_stop
    try:
        yield
    finally:
        THREAD.must_stop = outer
