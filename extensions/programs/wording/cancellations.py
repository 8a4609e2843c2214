"""Find out what has cancelled an asyncio task, so that a trace can say so.

asyncio does not record that, and `sys.settrace` cannot see `Task.cancel`, which is written in C. So
this module tracks what would be the canceller now: the timer that has fired, or the user's line
that is running. When that changes, any newly cancelled tasks are blamed on the previous canceller.

Blame is passed on through callbacks and cancelled tasks. For example, a timeout cancels a
`TaskGroup`, which cancels its children. The trace then says that the timeout cancelled the
children.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from types import FrameType
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.wording.line_watch import address
from roamcheck.nodes.support.inspection import is_a
from roamcheck.programs.runtime.describe import Witness, timer_name
from roamcheck.programs.runtime.frames import line_of, place_in, running_frames


class Canceller(NamedTuple):
    text: str
    task: asyncio.Task[Any] | None = None  # that runs the line


class Cancellations:
    """Finds the cause of each cancellation during one step of a program.

    Its dicts are keyed by the address of a task or of a callback's handle.
    """

    def __init__(self, witness: Witness) -> None:
        self.names = {address(task): witness.names[id(task)] for task in witness.tasks}
        self.tasks = [task for task in witness.tasks if not task.done()]
        self.requests = {address(task): task.cancelling() for task in self.tasks}
        self.canceller: Canceller | None = None
        self.inherited: dict[int, Canceller | None] = {
            address(timer.handle): Canceller(f"the {timer_name(text)}")
            for timer, text in witness.timers
        }
        self.found: dict[int, Canceller | None] = {}
        self.interrupted: asyncio.Task[Any] | None = None  # the running task, if it is cancelled

    def look(self, frame: FrameType | None = None) -> None:
        for task in self.tasks:
            if task.cancelling() > self.requests[address(task)]:
                self.found[address(task)] = self.culprit(frame)
            self.requests[address(task)] = task.cancelling()

    def culprit(self, frame: FrameType | None) -> Canceller | None:
        if self.canceller is None:  # a library reacts to an input
            place = place_in(running_frames(frame))
            return Canceller(f"{place.line.function} at {place.line}") if place else None
        task = self.canceller.task
        if task is not None and task._exception is not None:
            return Canceller(f"the failure of {self.names.get(address(task), self.canceller.text)}")
        return self.canceller

    def switch(self, canceller: Canceller | None) -> None:
        self.look()
        self.canceller = canceller
        self.interrupted = None

    def note_schedule(self, handle: object, frame: FrameType) -> None:
        self.look(frame)
        self.inherited[address(handle)] = self.canceller

    def note_run(self, handle: object) -> None:
        self.switch(self.inherited.get(address(handle)))

    def follow(self, frame: FrameType, event: str, argument: Any) -> None:
        """Update the current canceller from a `sys.settrace` event in the user's code."""
        if not self.tasks:
            return
        task = asyncio.current_task(self.tasks[0].get_loop())
        line = line_of(frame)
        if event == "line" and self.interrupted is None:
            self.switch(Canceller(f"{line.function} at {line}", task))
        elif event == "exception" and not is_a(argument[1], asyncio.CancelledError):
            self.interrupted = None  # as when a timeout turns into a `TimeoutError`
            if is_a(argument[1], BaseExceptionGroup):  # a `TaskGroup` may fail to `uncancel`
                self.found.pop(address(task), None)
        elif event == "exception" and task is not None:
            if not task.cancelling() and self.interrupted is None:  # not cancelled itself
                if self.canceller is None or self.canceller.task is task:
                    self.canceller = Canceller(f"awaiting a cancelled task or future at {line}")
                self.found[address(task)] = self.canceller
            self.interrupted = task

    def texts(self) -> Iterator[tuple[str, str]]:
        """Yield the name of each task that the step has cancelled, with "is cancelled by ...".

        A task whose cancellation was withdrawn, as by a finished `timeout` block, is left out.
        """
        self.look()
        for task in self.tasks:
            if address(task) in self.found and (task.cancelled() or task.cancelling()):
                canceller = self.found[address(task)]
                cause = f" by {canceller.text}" if canceller else ""
                yield self.names[address(task)], f"is cancelled{cause}"
