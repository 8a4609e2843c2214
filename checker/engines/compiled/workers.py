"""A thread pool for the search's kernels, which release the GIL.

A thread that waits for a result helps with queued work meanwhile.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from itertools import pairwise
from threading import Event
from typing import Any

MIN_PARALLEL_ROWS = 1 << 12  # fewer states are not worth a second thread
MIN_PARALLEL_CHEAP_ROWS = 1 << 13  # the threshold for kernels that do little per state
TASKS_PER_THREAD = 4  # for load balancing
GIL_SWITCH_INTERVAL = 0.0005  # seconds


class Workers:
    """A pool of `count` threads, including the caller's."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.max_tasks = count * TASKS_PER_THREAD if count > 1 else 1
        self.pool = ThreadPoolExecutor(count - 1) if count > 1 else None
        # Work that no thread has started: its future, and a generator that yields after each task.
        self.queue: deque[tuple[Future[None], Callable[[], Iterator[None]]]] = deque()
        self.wakeup = Event()  # set when work is queued or completed

    def split(self, n: int, min_rows: int | None = None) -> list[tuple[int, int]]:
        """Split [0, n) into ranges of decreasing size, so that the threads finish together.

        If `n` is below `min_rows`, there is one range. If there are only two, their sizes are
        equal.
        """
        # One range for every `min_rows` / 2 rows, up to `max_tasks`.
        pieces = min(self.max_tasks, max(1, 2 * n // (min_rows or MIN_PARALLEL_ROWS)))
        ends = [0]
        for remaining in range(pieces, 0, -1):
            rest = n - ends[-1]
            # The k remaining sizes have the ratio k : k - 1 : ... : 1, so the next size is 2 / (k +
            # 1) of the rest.
            size = rest * 2 // (remaining + 1) if pieces > 2 else rest // remaining
            ends.append(ends[-1] + size)
        return [*pairwise(ends)]

    def starmap[T](
        self,
        task: Callable[..., T],
        arguments: Sequence[tuple[object, ...]],
        on_result: Callable[[int, T], None] | None = None,
    ) -> list[T]:
        """Call `task` with each tuple of arguments in parallel; return the results in order.

        `on_result(index, result)` runs on the caller's thread, possibly while other tasks are
        running.
        """
        results: list[Any] = [None] * len(arguments)
        # Shared without a lock: `next`, `append` and `popleft` are atomic.
        todo = iter(range(len(arguments)))
        done: deque[int] = deque()

        def work() -> Iterator[None]:
            for k in todo:
                results[k] = task(*arguments[k])
                done.append(k)
                yield

        def report() -> None:
            while done and on_result is not None:
                k = done.popleft()
                on_result(k, results[k])

        # The calling thread works too, so one helper fewer is needed.
        helpers = [self._enqueue(work) for _ in range(min(self.count, len(arguments)) - 1)]
        try:
            for _ in work():
                report()
        finally:
            for helper in helpers:
                if not helper.cancel():  # a helper that never started is not awaited
                    helper.result()
        report()
        return results

    def _enqueue(self, work: Callable[[], Iterator[None]]) -> Future[None]:
        """Queue `work` for the next idle thread."""
        assert self.pool is not None, "requires at least two workers"
        future: Future[None] = Future()
        self.queue.append((future, work))
        self.pool.submit(self._run_queued)
        self.wakeup.set()
        return future

    def _run_queued(self) -> bool:
        """Run the oldest queued work, and return whether there was any."""
        while self.queue:
            try:
                future, work = self.queue.popleft()
            except IndexError:  # another thread was faster
                break
            # Skip work that was cancelled because its caller finished the tasks first.
            if future.set_running_or_notify_cancel():
                try:
                    for _ in work():
                        pass
                except BaseException as raised:
                    future.set_exception(raised)
                else:
                    future.set_result(None)
                return True
        return False

    def start_background(self, task: Callable[[], None]) -> Callable[[Callable[[], bool]], bool]:
        """Start `task` on another thread and return a function `wait(until)`.

        `wait` helps with queued work until the task ends or `until()` is true. It returns whether
        the task has ended, and re-raises the task's exception.
        """
        assert self.pool is not None, "requires at least two workers"
        running = self.pool.submit(task)
        running.add_done_callback(lambda _: self.wakeup.set())

        def wait(until: Callable[[], bool]) -> bool:
            while not running.done() and not until():
                self.wakeup.clear()
                # Test again: a wake-up just before `clear` would otherwise be lost.
                if not running.done() and not until() and not self._run_queued():
                    self.wakeup.wait()
            if running.done():
                running.result()
            return running.done()

        return wait

    @contextmanager
    def fast_switching(self) -> Iterator[None]:
        """Shorten the GIL switch interval: threads need the GIL only briefly between kernels."""
        before = sys.getswitchinterval()
        if self.pool is not None:
            sys.setswitchinterval(GIL_SWITCH_INTERVAL)
        try:
            yield
        finally:
            sys.setswitchinterval(before)
