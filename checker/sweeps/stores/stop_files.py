"""Passes the driver's Ctrl-C on to Spark tasks, so that they can store a violation before they end.

Spark can only kill a task, so the signal goes through files in the results folder. A task creates a
marker file when one of its jobs begins to shrink a counterexample, and removes it once its rows are
stored. On Ctrl-C, the driver creates a stop file, and waits for the markers to disappear. Only a
task with a marker polls for the stop file.

If a file cannot be written, the task is simply killed. Without Spark, `StopRelay` does this job.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from time import monotonic, sleep
from uuid import uuid4

from roamcheck.checker.support.interrupts import THREAD, PolledLimit, check_interrupt
from roamcheck.checker.support.winding_up import hurry_when
from roamcheck.nodes.guards.barrier import uncontained

POLL_SECONDS = 0.1
# SIGKILL often follows SIGTERM within 30 s. So each step after a stop must end by a fixed time,
# given here in seconds since the stop. `--resume` makes up for a step that was cut short.
MAX_WAIT_SECONDS = 15  # for the markers, since a dead executor leaves its marker
TIDY_UNTIL, CONFIRM_UNTIL, EXPORT_UNTIL, SUMMARY_UNTIL = 5, 12, 15, 19


class StopFiles(PolledLimit):
    def __init__(self, out: Path, run_id: str) -> None:
        self.folder = out / "jobs" / "_temporary" / run_id  # readers skip it, and `tidy` removes it
        self.marker = self.folder / f"{uuid4().hex}.shrinking"
        self.stop_file = self.folder / "stop"
        self.is_stopped = False
        self.next_poll = 0.0

    def stop_tasks(self, stop_time: float) -> None:
        """Create the stop file, and wait for the tasks that have a marker.

        The driver calls this for a Ctrl-C that came at `stop_time`. A second Ctrl-C ends the wait.
        """
        deadline = stop_time + MAX_WAIT_SECONDS
        with suppress(OSError):  # there is no folder unless a job has begun to shrink
            self.stop_file.touch()
            while any(self.folder.glob("*.shrinking")) and monotonic() < deadline:
                sleep(POLL_SECONDS)

    def poll(self) -> bool:
        if not self.is_stopped and monotonic() >= self.next_poll:
            self.is_stopped = os.path.exists(self.stop_file)
            self.next_poll = monotonic() + POLL_SECONDS
        return self.is_stopped

    @contextmanager
    def in_child(self) -> Iterator[None]:
        """Let the stop file interrupt the block's jobs, once their task has a marker."""

        def is_hurried() -> bool:  # called only during shrinking
            if THREAD.time_limit is None:
                THREAD.time_limit = self
                with uncontained(), suppress(OSError):
                    self.folder.mkdir(parents=True, exist_ok=True)
                    self.marker.touch()
            return self.poll()

        # An existing marker means that an earlier job's violation is not stored yet, so poll at
        # once.
        THREAD.time_limit = self if os.path.exists(self.marker) else None
        try:
            check_interrupt()
            with hurry_when(is_hurried):
                yield
        finally:
            THREAD.time_limit = None

    def remove_marker(self) -> None:
        with suppress(OSError):
            self.marker.unlink()
