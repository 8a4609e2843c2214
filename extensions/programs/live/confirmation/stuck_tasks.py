"""Decide where to end the trace of a run that seems to hang.

If a heartbeat keeps running, a hung run has no last step. But at some point it is stuck: some
asyncio tasks never wake again, and the others only return to lines at which they have waited
before. This module finds that point in the run's final, fault-free phase.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple
from weakref import ref

from roamcheck.programs.live.ending import SETTLING
from roamcheck.programs.live.fault_free import FaultFreePhase
from roamcheck.programs.live.network import is_program
from roamcheck.programs.live.replays import LiveRun
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.frames import is_users, suspended_frames


class Wait(NamedTuple):
    future: ref[Any]  # a strong reference would put off finalizers
    since: int  # the length of the run when the wait began


class StuckTasks:
    """Tracks where each task of a run waits, and since when. Call `look` after each step."""

    def __init__(self, run: LiveRun) -> None:
        self.run = run
        self.waits: dict[int, Wait] = {}  # by the address of a task
        self.places: set[object] = set()  # the stacks of lines at which tasks have waited
        self.start = len(run.taken)
        self.last_news = self.start  # the length of the run at the latest new place

    def tasks(self) -> Iterator[tuple[str, Any]]:
        for name in self.run.observer.executor.names:
            state = self.run.node(name)
            if state.up and is_program(state.node):
                yield from ((name, task) for task in COPIES.tasks_of(state.node.restore()).values())

    def look(self) -> None:
        length = len(self.run.taken)
        earlier = self.waits
        self.waits = {}
        for name, task in self.tasks():
            if (future := task._fut_waiter) is None:
                continue
            wait = earlier.get(id(task))
            if wait is None or wait.future() is not future:
                wait = Wait(ref(future), length)
                frames = filter(is_users, suspended_frames(task.get_coro()))
                place = name, *((frame.f_code, frame.f_lineno) for frame in frames)
                if place not in self.places:
                    self.places.add(place)
                    self.last_news = length
            self.waits[id(task)] = wait

    def point(self) -> int:
        """Return the length of the run when it got stuck.

        That is when a task last waited in a new place, or began a wait that never ends, whichever
        is later. A task that woke in the latter half of the phase is assumed to keep waking.
        """
        middle = (self.start + len(self.run.taken)) // 2
        stuck = (wait.since for wait in self.waits.values() if wait.since <= middle)
        return max([self.last_news, *stuck])


def stuck_point(phase: FaultFreePhase, most_steps: int) -> int:
    """Extend a new phase to up to `most_steps`, and return the run's length when it got stuck.

    The phase ends early once nothing new has happened for `SETTLING.least_steps` steps.
    """
    run = phase.run
    tasks = StuckTasks(run)
    tasks.look()
    while not phase.is_over and phase.length < most_steps:
        if len(run.taken) - tasks.point() >= SETTLING.least_steps:
            break
        phase.extend(phase.length + 1)
        tasks.look()
    return tasks.point()
