"""Collect what a trace shows about an asyncio program: its tasks, timers and sent bytes.

A state holds neither the line that set a timer nor the order in which tasks began, since that would
tell equal states apart. So the program runs again on the inputs of the trace, while a `Witness`
records these details.

A `Pending` is the virtual clock's own record of a timer, in nanoseconds. A `Timer` is what a trace
says about that timer. `place_in` finds the user's or a library's line in a stack.
"""

from __future__ import annotations

import asyncio
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from math import inf
from typing import Any, NamedTuple

from roamcheck.model.classes.calls import place_of
from roamcheck.programs.segments import GroupDatagram, Segment

from .discarded import COPIES
from .ending import ENDED
from .frames import Place, place_in, running_frames, suspended_frames
from .jobs import job_name
from .time.timeline import SECOND
from .time.timers import Timer as Pending
from .waits import Wait, Waits

SLEEP = asyncio.sleep.__code__
NEW_TASK = "a new task"  # the label of a task that ends in its first step, and so has no name
MAX_BYTES = 48  # the most characters shown of one payload
TAIL = 12  # how many of these characters come from the payload's end
SEGMENT_TEXTS = {
    "close notify": "the close of TLS",
    "notify unread": "no answer to its close of TLS",
    "unwanted": "a reset for its write",
    "window full": "a closed window",
    "window open": "an open window",
    "probe": "retransmission",
    "probe lost": "a timeout for its write",
    "probe refused": "a reset for its write",
    "undeliverable": "port unreachable",
}


class Timer(NamedTuple):
    seconds: float
    place: Place | None  # where the timer was set; None if only asyncio's code was running
    wakes: str | None = None  # the task that was waiting for it when it fired
    is_sleep: bool = False  # unlike a timeout, it is meant to fire


def timer_name(timer: Timer) -> str:
    place = f" from {timer.place.line}" if timer.place else ""
    return f"{timer.seconds:g} s timer{place}"


class ProgramStatus(NamedTuple):
    """What a trace can show about a program after one step."""

    waits: tuple[Wait, ...] = ()  # where each task waits, in the order of creation
    is_paused: bool = False  # whether the loop has more to do
    fired: tuple[Timer, ...] = ()  # the timers that became due in the step
    seconds: float = 0  # by which the step advanced the clock
    # Each setting that keeps timers from firing, with the first timer that it holds back.
    silenced: tuple[tuple[str, Pending | None], ...] = ()
    # A timer that would have fired by now, but for `dormant_timers`.
    overtaken: Pending | None = None
    clock_limit: float = inf
    has_exited: bool = False
    jobs: tuple[str, ...] = ()  # the functions of its executors' jobs, in order of submission
    files: tuple[tuple[str, bytes | None], ...] = ()  # changed files; None means deleted
    next_timer: Timer | None = None  # the one that is due first
    ports: frozenset[int] = frozenset()  # on which it listens
    started: tuple[Timer, ...] = ()  # the timers that were set in the step
    fates: tuple[tuple[str, str], ...] = ()  # each task that was cancelled or raised in the step


class Current(threading.local):
    witness: Witness | None = None


CURRENT = Current()


def note_timer(handle: asyncio.TimerHandle) -> None:
    """Tell the witness, if there is one, that the running code has set a timer."""
    if (witness := CURRENT.witness) is not None:
        clock = witness.program._loop.clock
        # Record the timer only if it is pending. One that is due at once fires in no later step.
        if clock.timers.pending and (timer := clock.timers.pending[-1]).handle is handle:
            frames = running_frames(sys._getframe())
            place = place_in(frames)
            is_sleep = any(frame.f_code is SLEEP for frame in frames)
            text = Timer(timer.duration / SECOND, place, is_sleep=is_sleep)
            witness.started.append(text)
            witness.timers.append((timer, text))


class Witness:
    """Records the timers and tasks of a running program, call by call, for its `ProgramStatus`."""

    def __init__(self, program: Any) -> None:
        self.program = program
        self.timers: list[tuple[Pending, Timer]] = []  # the timers that are not due yet
        self.tasks: list[asyncio.Task[Any]] = []  # all tasks, kept so that no `id` is reused
        self.names: dict[int, str] = {}  # by address
        self.namesakes: Counter[str] = Counter()  # how many tasks have run each function
        self.fired: tuple[Timer, ...] = ()  # in the last call
        self.seconds = 0.0  # how far the last call advanced the clock
        self.started: list[Timer] = []  # the timers set in the last call
        self.raised: dict[str, str] = {}  # by task, its error in the last call
        # The `id` of each error in `raised`. References would delay finalizers.
        self.fatal: set[int] = set()

    def now(self) -> int:
        return int(self.program._loop.clock.time.now)

    @contextmanager
    def watching(self, is_new: bool) -> Iterator[None]:
        """Watch one call. `is_new` says that it builds the program, at first or after a crash.

        Afterwards, `fired` and `seconds` say what the clock did in it, and new tasks have names.
        """
        if is_new:
            self.timers.clear()
            self.namesakes.clear()
        began = None if is_new else self.now()
        self.started = []
        running = [task for task in self.tasks if not task.done()]
        failed = [] if is_new else [*self.program._loop.failed]
        # Find each timer's task now: once it has fired, that task no longer waits for it.
        pending = [
            (timer, text._replace(wakes=self.task_woken_by(timer.handle)))
            for timer, text in self.timers
            if not timer.handle.cancelled()
        ]
        outer, CURRENT.witness = CURRENT.witness, self
        try:
            yield
        finally:
            CURRENT.witness = outer
            if began is not None:
                now = self.now()
                self.seconds = (now - began) / SECOND
                # A timer that has left the clock's list before its deadline has not fired.
                waiting = {*map(id, self.program._loop.clock.timers.pending)}
                ended = (pair for pair in pending if id(pair[0]) not in waiting)
                self.fired = tuple(text for timer, text in ended if timer.deadline <= now)
                self.timers = [pair for pair in self.timers if id(pair[0]) in waiting]
                running += (task for task in self.program._loop.failed if task not in failed)
            self.raised = {
                self.names.get(id(task), NEW_TASK): f"raises {place_of(task._exception)}"
                for task in running
                if task._exception is not None
            }
            self.fatal = {object.__hash__(task._exception) for task in running if task.done()}
            self.name_tasks()

    def unfinished_tasks(self) -> list[asyncio.Task[Any]]:
        return [task for task in COPIES.hold(self.program).tasks.values() if not task.done()]

    def task_woken_by(self, handle: Any) -> str | None:
        """Return the name of the task that the timer `handle` will wake or cancel, if any.

        The timer of `sleep` has the awaited future as an argument. The timer of `asyncio.timeout`
        knows the task that it cancels. A task that runs only asyncio's code is not named.
        """
        owner = getattr(handle._callback, "__self__", None)
        subjects = [vars(owner)["_task"] if isinstance(owner, asyncio.Timeout) else owner]
        # Look for a future only in the arguments of asyncio's callbacks, whose effect is known.
        if getattr(handle._callback, "__module__", None) in ("asyncio.futures", "asyncio.tasks"):
            subjects += handle._args
        tasks: list[Any] = self.unfinished_tasks()
        for task in tasks:
            future = task._fut_waiter  # the future on which it is suspended
            if future is None or future.done():
                continue
            is_subject = any(each is task or each is future for each in subjects)
            if is_subject and place_in(suspended_frames(task.get_coro())):
                return self.names[id(task)]
        return None

    def name_tasks(self) -> None:
        """Name each new task after its function. Further tasks of a function get "#2", "#3" etc."""
        for task in self.unfinished_tasks():
            if id(task) not in self.names:
                frame = next(suspended_frames(task.get_coro()), None)
                name = "task" if frame is None else frame.f_code.co_name
                self.namesakes[name] += 1
                count = self.namesakes[name]
                self.names[id(task)] = name if count == 1 else f"{name}#{count}"
                self.tasks.append(task)

    def status(self, cancelled: Iterable[tuple[str, str]] = ()) -> ProgramStatus:
        """Return what a trace shows of the program after the call that was last watched."""
        waits = map(Waits(self.program, self.names).of, self.unfinished_tasks())
        timers = (pair for pair in self.timers if not pair[0].handle.cancelled())
        first = min(timers, key=lambda pair: pair[0].deadline, default=None)
        sockets = self.program._loop.kernel.sockets.values()
        return ProgramStatus(
            waits=tuple(filter(None, waits)),
            is_paused=self.program._loop.is_busy(),
            fired=self.fired,
            seconds=self.seconds,
            silenced=tuple(self.program._loop.clock.silenced()),
            overtaken=self.program._loop.clock.bounds.overtaken,
            clock_limit=self.program._loop.clock.bounds.settings.clock_limit or inf,
            has_exited=self.program._loop.stage == ENDED,
            jobs=tuple(job_name(job.call) for job in self.program._loop.jobs),
            files=tuple(disk.written()) if (disk := self.program._loop.disk) else (),
            next_timer=None if first is None else first[1],
            ports=frozenset(sock.port for sock in sockets if sock.state == "listening"),
            started=tuple(self.started),
            fates=tuple((dict(cancelled) | self.raised).items()),
        )


def segment_text(message: object, show: Callable[[bytes], str]) -> str | None:
    """Describe a message of the virtual kernel, with `show` for its data; None for any other."""
    if not isinstance(message, Segment):
        return None
    if message.kind == "data":
        return show(message.data)
    if message.kind == "last data":  # its sender must now wait until the peer has read
        return f"{show(message.data)} (a full window)"
    port = f"IPv6 port {message.target}" if message.ip_version == 6 else f"port {message.target}"
    if isinstance(message, GroupDatagram):
        port = f"{message.group} port {message.target}"
    if message.kind.endswith("datagram"):
        return f"datagram {show(message.data)} for {port}"
    if message.kind == "connect":
        return f"connect to {port}"
    return SEGMENT_TEXTS.get(message.kind, message.kind)


def bytes_text(data: bytes) -> str:
    """Return `data` as a bytes literal. Long data loses its middle, since either end may matter."""
    text = repr(data[: MAX_BYTES + 1])
    if len(text) <= MAX_BYTES:
        return text
    # An escaped byte takes up to four characters, so shorten each end until its text fits.
    head = data[:MAX_BYTES]
    while len(repr(head)) > MAX_BYTES - TAIL - 4:
        head = head[:-1]
    tail = data[-TAIL:]
    while len(repr(tail)) > TAIL + 3:
        tail = tail[1:]
    return f"{head!r}…{repr(tail)[1:]} ({len(data):,} bytes)"
