"""Search the scenarios of a batch in worker processes, with the same output as in one process.

Workers only search ahead. The main process takes their results in order, and alone prints and saves
them. It repeats a search that raises or prints, so errors keep their order and their tracebacks.

Workers never fail a check. If one dies, cannot start or exceeds its share of the memory, all are
closed, and the main process goes on alone.
"""

from __future__ import annotations

import gc
import os
import signal
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import nullcontext, redirect_stderr, suppress
from dataclasses import replace
from io import StringIO
from math import inf
from time import process_time

from roamcheck.app.cli.reporter import Reporter
from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.questions.checks import Check, ignore
from roamcheck.checker.support.interrupts import STOP_SIGNALS, check_interrupt, defer_interrupts
from roamcheck.checker.support.system_memory import OUT_OF_MEMORY, available, resident
lazy from roamcheck.checker.core.results.pickling import pickle_results, unpickle_results
lazy from roamcheck.checker.support import forks
lazy from roamcheck.checker.support.winding_up import confirming
lazy from roamcheck.model.papers.scenario import Scenario

from .check_target import examine_target, warn_if_stopped

SECONDS_ALONE = 1.0  # of CPU time; a shorter batch would gain less than its forks cost
SCENARIOS_AHEAD = 64  # per worker; bounds the results that wait behind a slow search

type Target = str | Scenario
type Reply = tuple[bytes, bool] | None  # the results, and whether a handler has printed


class Task:
    def __init__(self, target: Target) -> None:
        self.target = target
        self.is_sent = False
        self.fork: forks.ForkedFunction[Target, Reply] | None = None  # while it is being searched
        self.reply: Reply = None


class CheckWorkers:
    """Yields the targets of a batch. `examine` returns the results of the latest one."""

    def __init__(
        self,
        reporter: Reporter,
        question: Check,
        targets: Iterable[Target],
        about: Callable[[Target], tuple[Check, str]],
    ) -> None:
        """Fork nothing yet. `about` returns a target's own question, and its name."""
        self.reporter = reporter
        self.question = question
        self.about = about
        self.targets = iter(targets)
        self.error: Exception | None = None  # from `targets`; it is due after the earlier targets
        self.tasks = deque[Task]()  # the first is the latest that was yielded
        self.is_asked = "workers" in question.asked.given
        self.start = process_time() + (0 if self.is_asked else SECONDS_ALONE)
        # `debug` shows what handlers print, `counts` needs the search's own model, and Spark has
        # its own processes.
        self.is_alone = question.debug or question.counts or question.engine == "spark"
        self.forks: list[forks.ForkedFunction[Target, Reply]] = []
        self.share = inf  # the bytes by which a worker may grow
        self.most_resident: float | None = None  # set in a worker

    def __iter__(self) -> Iterator[Target]:
        while self.tasks or self.read_target():
            yield self.tasks[0].target
            self.tasks.popleft()
        if self.error is not None:
            raise self.error

    def read_target(self) -> bool:
        """Queue the next target, and return whether there was one."""
        try:
            self.tasks.append(Task(next(self.targets)))
        except StopIteration:
            return False
        except Exception as error:
            self.error = error
            return False
        return True

    def examine(self) -> list[Result]:
        """Return `examine_target` of the latest target, from a worker if possible."""
        task = self.tasks[0]
        question, name = self.about(task.target)
        is_quiet = question.is_family
        if len(self.tasks) == 1:
            self.read_target()  # `may_fork` must know whether this is the last
        # A search that has begun here also ends here. If a worker began it again, Ctrl-C would
        # lose what it had found.
        if self.forks or (process_time() >= self.start and self.may_fork()):
            with nullcontext(ignore) if is_quiet else report.status(name) as show:
                results = self.from_worker(task, show)
            if results:
                for each in () if is_quiet else results:
                    warn_if_stopped(name, each, question.limits(), not self.reporter.lines.quiet)
                return results
        return examine_target(self.reporter, question, name, is_quiet)

    def worker_count(self) -> int:
        return self.question.workers if self.is_asked else forks.unasked_workers()

    def may_fork(self) -> bool:
        """Return whether workers would help, which takes two cores and two targets."""
        if self.is_alone or len(self.tasks) == 1:  # asked first, since `forks` is slow to import
            return False
        self.is_alone = not forks.CAN_FORK or self.worker_count() == 1
        return not self.is_alone

    def from_worker(self, task: Task, show: Callable[[str], None]) -> list[Result]:
        """Return the task's results, or [] if the main process must search its target."""
        try:
            with defer_interrupts():
                self.wait_for(task, show)
        except forks.ProcessDiedError, OSError:
            self.close()
        except KeyboardInterrupt:
            # As in one process, report what the interrupted search has found.
            with confirming(), suppress(forks.ProcessDiedError):
                if task.fork is not None and task.fork.pid is not None:
                    os.kill(task.fork.pid, signal.SIGTERM)
                    task.reply = task.fork.receive()
                    if (results := self.unpack(task)) and results[-1].stats.interrupted:
                        return results
            raise
        return self.unpack(task)

    def unpack(self, task: Task) -> list[Result]:
        if task.reply is None:
            return []
        data, has_output = task.reply
        self.reporter.output.has_output |= has_output
        with self.reporter.model_output():
            return unpickle_results(data, self.question.protocol)

    def wait_for(self, task: Task, show: Callable[[str], None]) -> None:
        """Keep the workers busy until the task has been searched."""
        if not self.forks:
            count = self.worker_count()
            self.share = min(available(), self.question.max_memory or inf) / count
            self.forks = [forks.ForkedFunction(self.answer) for _ in range(count)]
            self.idle = [*self.forks]
            self.busy = forks.PendingCalls[Task]()
        timeout = 0.0
        while not timeout or task.fork is not None:
            check_interrupt()
            show("searching")
            for done in self.busy.ended(timeout):
                assert done.fork is not None
                fork, done.fork = done.fork, None
                done.reply = fork.receive()
                if done.reply is None:  # a faulty variant may have changed its globals
                    fork.close()
                self.idle.append(fork)
            self.hand_out()
            timeout = forks.POLL_SECONDS

    def hand_out(self) -> None:
        while self.idle:
            task = next((each for each in self.tasks if not each.is_sent), None)
            if task is not None:
                task.is_sent = True
                task.fork = self.idle.pop()
                self.busy.send(task.fork, task.target, task)
            elif len(self.tasks) >= SCENARIOS_AHEAD * len(self.forks) or not self.read_target():
                return

    def answer(self, target: Target) -> Reply:
        """In a worker, search the target on one core. None leaves that to the main process."""
        if self.most_resident is None:
            self.most_resident = resident() + self.share
            gc.freeze()  # or else the first collection copies the whole heap
            # A terminal signals the whole process group, but only the main process may react.
            for number in STOP_SIGNALS:
                signal.signal(number, signal.SIG_IGN)
            signal.signal(signal.SIGTERM, signal.default_int_handler)
        if isinstance(target, str) and os.path.exists(target) and not os.path.isfile(target):
            return None  # a pipe can be read only once
        question, name = self.about(target)
        question = replace(question, workers=1)
        try:
            with redirect_stderr(StringIO()) as printed:
                results = examine_target(self.reporter, question, name, True, self.keep_to_share)
            data = pickle_results(results, self.question.protocol)
        except MemoryError:
            raise
        except Exception, KeyboardInterrupt:
            return None
        if any(OUT_OF_MEMORY in (each.stats.stopped or "") for each in results):
            raise MemoryError
        return None if printed.getvalue() else (data, self.reporter.output.has_output)

    def keep_to_share(self, _: object) -> None:
        if resident() > (self.most_resident or inf):
            raise SystemExit  # a search would catch MemoryError, and return a partial result

    def close(self) -> None:
        self.is_alone = True
        while self.forks:
            self.forks.pop().close()
