"""Find the programs that hang once the network is at rest.

At rest every task waits for ever, and most of them rightly: a server for clients, a worker for an
item. A hang is a `main` that is meant to exit, or a wait that no input could end.
"""

from __future__ import annotations

import asyncio
import gc
from inspect import iscoroutine
from itertools import pairwise
from typing import Any

from roamcheck.nodes.snapshot import Waiting

from .discarded import COPIES
from .ending import is_listening
from .frames import is_program_code, module_of, suspended_frames
from .waits import Waits

LOCKING = ("Lock.acquire", "Semaphore.acquire")
KNOWN = (*LOCKING, "Queue.join", "Queue.get", "TaskGroup.")


def waiting_of(program: Any) -> Waiting:
    """Return what a program that gets no further input waits for."""
    loop = program._loop
    clock = loop.clock
    has_timers = clock.timers.pending or any(clock.silenced())
    if has_timers or loop.jobs or loop.is_busy():
        return Waiting(has_work=True)
    tasks = [task for task in COPIES.tasks_of(program).values() if not task.done()]
    is_server = any(map(is_listening, loop.kernel.sockets.values()))
    if stuck := deadlocked(tasks, is_server, bool(loop.kernel.sockets)):
        return Waiting(deadlock=f"{clock.name} is deadlocked: {described(program, stuck, tasks)}")
    if loop.exits_with_main and loop.main and not is_server and not clock.timers.distant:
        return Waiting(hang=f"{clock.name} never exits: {described(program, tasks, tasks)}")
    return Waiting()


def described(program: Any, shown: list[Any], tasks: list[Any]) -> str:
    names = {id(task): getattr(task.get_coro(), "__name__", "task") for task in tasks}
    waits = filter(None, map(Waits(program, names).of, shown))
    return "; ".join(sorted(f"{wait.task} {wait}" for wait in waits))


def awaited(task: Any) -> tuple[str, Any]:
    """Return the known function of asyncio in which a task waits, if any, and its `self`."""
    for frame in suspended_frames(task.get_coro()):
        function = frame.f_code.co_qualname
        if function.startswith(KNOWN) and module_of(frame).startswith("asyncio."):
            return function, frame.f_locals["self"]
    return "", None


def deadlocked(tasks: list[Any], is_server: bool, has_sockets: bool) -> list[Any]:
    """Return the tasks that wait for a lock or a `join` which only stuck tasks could end."""
    waits = {task: awaited(task) for task in tasks}
    blocked = [task for task in tasks if waits[task][0] in (*LOCKING, "Queue.join")]
    if not blocked:
        return []

    def enders_of(task: Any) -> list[Any] | None:
        """Return the tasks that could end a task's wait, or None if an input could."""
        function, subject = waits[task]
        others = [other for other in tasks if other is not task]
        if function == "Queue.join":
            # A worker that waits for an item has none to finish. A new client may take the rest.
            busy = (other for other in others if waits[other] != ("Queue.get", subject))
            workers = [other for other in busy if mentions(other, "task_done")]
            return None if is_server and not subject.empty() else workers
        if function in LOCKING:
            if holders := [other for other in tasks if holds(other, subject)]:
                return holders
            # Without `async with`, any code may release it. A semaphore may be a signal.
            return None if has_sockets or function != "Lock.acquire" else others
        children = getattr(task._fut_waiter, "_children", [task._fut_waiter])  # as of `gather`
        children = subject._tasks if function.startswith("TaskGroup.") else children
        unfinished = [each for each in children if each is not None and not each.done()]
        return unfinished if unfinished and all(each in waits for each in unfinished) else None

    enders = {task: found for task in tasks if (found := enders_of(task)) is not None}
    stuck = {*enders}
    while free := {task for task in stuck if not stuck.issuperset(enders[task])}:
        stuck -= free
    return [task for task in blocked if task in stuck]


def mentions(task: Any, name: str) -> bool:
    frames = filter(is_program_code, suspended_frames(task.get_coro()))
    return any(name in frame.f_code.co_names for frame in frames)


def holds(task: Any, lock: object) -> bool:
    """Return whether a task is inside `async with lock`. A lock does not know its holder.

    From the start of that statement, a coroutine's stack has `__aexit__`, followed by the lock.
    """
    count = 0
    coroutine = task.get_coro()
    while iscoroutine(coroutine):
        stack = pairwise(gc.get_referents(coroutine))
        count += sum(method is asyncio.Lock.__aexit__ and owner is lock for method, owner in stack)
        if coroutine.cr_code is asyncio.Lock.__aenter__.__code__:
            count -= coroutine.cr_frame.f_locals["self"] is lock  # type: ignore[union-attr]
        coroutine = coroutine.cr_await
    return count > 0
