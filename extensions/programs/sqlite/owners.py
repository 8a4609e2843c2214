"""Simulate SQLite's `check_same_thread`: only the thread that opened a connection may use it.

A checked program's event loop and executor jobs all run in one real thread, so `sqlite3` itself
would never object. Instead, each connection gets an `Owner`, which remembers its simulated thread.

Two jobs of a pool may or may not share a thread, so the search normally tries both cases. The
exception is code that opens a connection per thread, as with a `threading.local`. There,
`thread_locals.py` has already chosen the job's thread.

`RUNNING.job` is the running job, or None in the event loop.
"""

from __future__ import annotations

import sqlite3
import sys
import threading
from types import FrameType

from roamcheck.nodes.support.inspection import own_dict
from roamcheck.programs.disk.callers import Role, role_of
from roamcheck.programs.disk.tree import own_disk, running_disk
from roamcheck.programs.runtime.fidelity import is_faithful
from roamcheck.programs.runtime.refusals import RUNNING
from roamcheck.programs.runtime.sockets.endpoint import may_happen
from roamcheck.programs.runtime.thread_locals import running_worker

THREAD_IDENTITIES = {"get_ident", "get_native_id", "current_thread"}
WRONG_THREAD = "SQLite objects created in a thread can only be used in that same thread."


class Owner:
    """The thread that has made a connection."""

    def __init__(self) -> None:
        self.life = own_disk().life  # a token for this copy of the program, until it crashes
        self.pool = running_pool()
        self.is_per_thread = is_opened_per_thread(sys._getframe())
        self.worker = running_worker() if self.is_per_thread else None
        if RUNNING.job is not None:  # a job stays in one thread, so it may use what it has opened
            RUNNING.job.is_in_thread_of[self] = True

    def require_current(self) -> None:
        """Raise ProgrammingError if the caller's simulated thread did not open the connection.

        Nothing is raised outside a step, so properties and finalizers may use any connection.
        """
        disk = running_disk()
        if disk is None or disk.life is not self.life:
            return
        run = RUNNING.job
        is_same_pool = running_pool() is self.pool
        # The loop has one thread, and so has a pool with one worker.
        if is_same_pool and (run is None or run.job.executor._max_workers == 1):
            return
        if run is not None and run.is_in_thread_of.get(self):
            return
        if self.is_per_thread:
            if not is_faithful() or (is_same_pool and running_worker() is self.worker):
                return
            raise sqlite3.ProgrammingError(WRONG_THREAD)
        # Another job of the pool may or may not get the owner's thread. The search tries both, and
        # the job keeps the answer.
        if is_same_pool and run is not None and self not in run.is_in_thread_of:
            run.is_in_thread_of[self] = not may_happen("another thread", "same thread")
            if run.is_in_thread_of[self]:
                return
        raise sqlite3.ProgrammingError(WRONG_THREAD)


def running_pool() -> object:
    """Identify the running job's pool: its executor, or the class of a default executor.

    Return None if no job is running.
    """
    return None if RUNNING.job is None else RUNNING.job.job.pool


def is_opened_per_thread(frame: FrameType | None) -> bool:
    """Return whether a caller in the program uses a thread's identity or a `threading.local`."""
    while frame is not None and (role := role_of(frame)) is not Role.STEP:
        is_ours = str(frame.f_globals.get("__name__")).startswith("roamcheck.")
        if role is Role.PROGRAM and not is_ours and tells_threads_apart(frame):
            return True
        frame = frame.f_back
    return False


def tells_threads_apart(frame: FrameType) -> bool:
    """Return whether a frame's code uses a thread's identity, or a `threading.local`."""
    names = frame.f_code.co_names
    values = [*frame.f_locals.values(), *(frame.f_globals.get(name) for name in names)]
    # Also look at the attributes that the code names, such as `self.local`, on each value and on
    # its classes.
    for value in [*values]:
        for holder in (value, *type(value).__mro__[:-1]):
            attributes = own_dict(holder)
            values += [attributes[name] for name in names if name in attributes]
    has_storage = any(issubclass(type(value), threading.local) for value in values)
    return has_storage or not THREAD_IDENTITIES.isdisjoint(names)
