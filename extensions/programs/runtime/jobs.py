"""Run the calls that an asyncio program submits to a thread pool, without real threads.

The search can neither copy nor schedule a real thread. So we replace `ThreadPoolExecutor`. Each
submitted call, a job, waits in a list, and runs in one piece at any later step.

A job cannot be suspended. A sleep returns at once, and delays the job's result instead. A dial (a
blocking `connect`) aborts the job. When the peer has answered, the job runs again from its start.

The work before the dial must not take effect twice. If repeating it would change anything, the
program is rolled back to a savepoint (`undoing.py`), and only the dials are kept. Savepoints are
costly, so a node starts without them. The first time that it needs one, the search restarts with
savepoints.

A job runs in an empty `Context`, as in a new thread. Meanwhile `RUNNING.job` is set.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable, Iterator
from concurrent.futures import Future, InterpreterPoolExecutor, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from contextvars import Context, copy_context
from functools import partial
from importlib import import_module
from queue import Queue
from typing import Any, NamedTuple, Protocol, override

from roamcheck.nodes.class_node import CURRENT, Effects, Node, handler_effects, reachable
from roamcheck.nodes.errors import as_assertion
from roamcheck.nodes.learned import FORMER, SettingKey
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.support.inspection import is_a
from roamcheck.programs.timing import JOB

from .addresses import Address
from .fidelity import FAITHFUL, TASK_RACES, is_faithful
from .lasting import watched_by
from .precision import precision_of
from .races import TASKS, AccessWatch, Footprint, Footprints, race_warning
from .refusals import BLOCKING, INTERPRETER, JOB_WAITS, RUNNING, Refused, refuse, stop
from .sockets.endpoint import Socket, may_happen
from .sockets.kernel import Kernel
from .sockets.options import failure
from .thread_locals import PoolThread, own_thread_locals
from .time.clock import Clock
lazy from .undoing import ProgramSavepoint

# The highest default of `ThreadPoolExecutor`. More workers allow more orders of jobs.
MAX_WORKERS = 32
MAX_WAITS = 1_000  # The most times that one job may sleep, or iterate the loop while it waits.
ATOMIC = "each executor job of {} runs in one piece, with no thread switch"
INSTANT = "executor jobs of {} take no time, except in time.sleep"
REPEATED = "a job of {} that dials runs again from its start when the answer comes"
UNDONE = "what a job of {} does before it dials takes effect only when its last answer comes"
UNREADABLE = "no job of {} changes an unreadable object before it dials"
INIT_EXECUTOR = ThreadPoolExecutor.__init__
RESULT = Future.result


class JobLoop(Protocol):
    """A program's event loop, as its jobs see it."""

    jobs: tuple[Job, ...]  # the unfinished jobs of all executors, in order of submission
    workers: tuple[PoolThread, ...]  # the simulated threads whose identity some job has used
    errors: list[BaseException]  # the exceptions that end the program
    clock: Clock
    kernel: Kernel
    call_soon: Callable[..., asyncio.Handle]
    call_later: Callable[..., asyncio.TimerHandle]

    def is_busy(self) -> bool: ...  # whether the loop can go on without an input


class JobOwner(Protocol):
    _loop: JobLoop  # the program's event loop


class ShowsContents:
    """A simulated object whose state the checker cannot copy, but can compare as bytes."""

    def _contents(self) -> bytes:
        raise NotImplementedError


class Unanswered(BaseException):
    """Unwinds a job whose dial has no answer yet."""


class Dial(NamedTuple):
    """The details of a blocking `connect`, kept after it has aborted the job's run."""

    address: Address
    begin: Callable[[], Socket]
    timeout: float | None


class Job(Future[Any]):
    """A call that has been submitted to an executor, and its future."""

    # These are defaults. An instance stores an attribute only if its value differs.
    is_lookup = False  # a name lookup changes nothing, so the verdict needs no assumption
    is_held = False  # whether the job is running or sleeping
    dial: Socket | None = None  # stands in for the job's own socket until the job runs again
    answers: tuple[Socket | int, ...] = ()  # for each earlier dial, its socket or an error code
    addresses: tuple[Address, ...] = ()  # the destinations of all the job's dials
    is_undone = False  # whether some run of the job has been undone
    may_time_out = False  # whether the job may run again, and fail, before `dial` is answered
    timer: asyncio.TimerHandle | None = None  # sets `may_time_out` when it fires
    worker: PoolThread | None = None  # chosen only once the job could tell threads apart
    # The next two fields serve to warn of races; see `races.py`.
    overlapped = Footprints()  # of the jobs that have run while this job could have been running
    own_writes = Footprints()  # set while the job sleeps

    def __init__(self, loop: JobLoop, executor: Any, call: Callable[[], object]) -> None:
        super().__init__()
        self.loop = loop
        self.executor = executor  # its `_max_workers` limits how many of its jobs may begin
        self.call = call

    @override
    def __hash__(self) -> int:
        return 0  # a set of futures must iterate alike in every copy of a node

    @property
    def pool(self) -> object:
        """The job's executor, or the class `Workers` if the job is in the default pool."""
        return Workers if type(self.executor) is Workers else self.executor

    def initializer(self) -> Callable[[], object] | None:
        """Return the call of the executor's `initializer`, if it has one."""
        if isinstance(self.executor, Workers):
            return None
        context = self.executor._create_worker_context()
        if context.initializer is None:
            return None
        return partial(context.initializer, *context.initargs)

    def has_worker(self) -> bool:
        """Return whether the job is far enough ahead in its executor's queue to have a thread."""
        queue = [job for job in self.loop.jobs if job.executor is self.executor]
        return self in queue and queue.index(self) < self.executor._max_workers

    def is_ready(self) -> bool:
        """Return whether the job may run now: it has a thread, and waits for no sleep or dial."""
        is_dialling = self.dial is not None and self.dial.state == "connecting"
        return not self.is_held and (self.may_time_out or not is_dialling) and self.has_worker()

    @override
    def cancel(self) -> bool:
        """Cancel the job, unless a thread has already begun it.

        If a thread is free for the job, the search tries both cases. In the case that it has begun,
        it is marked as running, so `Future.cancel` fails and the job stays in the queue.
        """
        may_have_begun = RUNNING.effects is not None and not self.is_lookup and self.has_worker()
        if may_have_begun and not self.running() and may_happen("job has begun", "job not begun"):
            self.set_running_or_notify_cancel()
        if not self.running():
            self.leave_queue()
        return super().cancel()

    def leave_queue(self) -> None:
        """Remove this job from `loop.jobs`.

        An empty `jobs` attribute is deleted, so that the state equals the state before any job.
        """
        if others := tuple(job for job in self.loop.jobs if job is not self):
            self.loop.jobs = others
        else:
            vars(self.loop).pop("jobs", None)

    def run(self, may_sleep: bool = True) -> None:
        """Run the job's function, and give the future its outcome unless the job stops at a dial.

        If the job has slept, a timer delays the outcome. Pass `may_sleep=False` if the caller is
        blocking the loop, since no timer could then fire.
        """
        note_tasks(self.loop)
        if not self.running():
            self.set_running_or_notify_cancel()
        if not self.is_lookup:
            self.assume(ATOMIC)
            # With the setting `latency` or `patient`, no timeout can fire before a ready job has
            # run. The verdict states this assumption.
            if self.loop.clock.is_timed or self.loop.clock.is_patient:
                self.assume(INSTANT)
        self.is_held = True  # so that it is not started a second time
        rivals = self.rivals()
        run = JobRun(self)
        if self.is_watched(rivals):
            run.watch = AccessWatch()
        savepoint = self.savepoint()
        if (settle := run.attempt()) is None:
            self.assume(REPEATED)
            self.prepare_next_run(run, savepoint)
            del self.is_held
            return
        del savepoint  # the savepoint would keep alive the objects that the job has dropped
        if self.is_undone and run.dials < len(self.addresses):
            reason = "then no longer dials; make that decision outside the job"
            handler_effects("job").refuse(self.refusal(reason))
        if run.watch is not None:
            footprint = run.watch.footprint(job_name(self.call))
            earlier = vars(self).pop("overlapped", Job.overlapped).members
            effects = handler_effects("job")
            if written := effects.unguarded(note_races, self.loop, footprint, earlier, rivals):
                self.own_writes = Footprints((written,))
                is_faithful(TASK_RACES)  # from now on, tasks are watched too
        if run.slept and may_sleep:
            self.loop.call_later(run.slept, self.finish, settle, context=Context())
        else:
            Context().run(self.finish, settle)

    def assume(self, assumption: str) -> None:
        """Have the verdict state an assumption, in which "{}" stands for this node."""
        self.loop.clock.precision.assume(self.loop.clock.name, assumption)

    def rivals(self) -> list[Job]:
        """Return the other jobs that real threads could be running now."""
        others = (job for job in self.loop.jobs if job is not self and not job.is_lookup)
        return [job for job in others if job.has_worker()]

    def is_watched(self, rivals: list[Job]) -> bool:
        """Return whether to record this job's reads and writes. Old traces watched fewer jobs."""
        if self.is_lookup:
            return False
        precision = self.loop.clock.precision
        setting: SettingKey = self.loop.clock.name, "watched jobs"
        if precision.limit(TASK_RACES) != FORMER:
            return True
        if rivals:
            precision.need(setting, 1)
        return bool(precision.limit(setting))

    def stand_ins(self) -> list[Socket]:
        return [each for each in (*self.answers, self.dial) if isinstance(each, Socket)]

    def begin_dial(self, run: JobRun) -> None:
        """Start the connection attempt that has aborted `run`, and arrange its timeout."""
        assert run.unanswered
        address, begin, timeout = run.unanswered
        self.addresses += (address,)
        self.dial = begin()
        clock = self.loop.clock
        if not timeout or clock.is_patient or clock.is_timed:  # the job waits for the answer
            return
        # If all programs share one clock, a timer starts the dial's timeout. Otherwise, and in
        # old traces (`fidelity.py`), any timer may fire before a message arrives. The dial may then
        # time out at once.
        if clock.precision.runs_overdue_timers:
            self.timer = self.loop.call_later(timeout, self.time_out, context=Context())
        else:
            self.time_out()

    def time_out(self) -> None:
        self.may_time_out = True

    def end_dial(self) -> None:
        """Move the outcome of the open dial, if any, to `answers`, and cancel its timeout."""
        if self.dial is not None:
            self.answers += (self.dial.end_dial(),)
        if self.timer is not None:
            self.timer.cancel()
        for name in ("dial", "timer", "may_time_out"):
            vars(self).pop(name, None)

    def savepoint(self) -> ProgramSavepoint | None:
        """Return a savepoint for undoing this job's run, or None if none is needed so far.

        A node needs savepoints once one of its jobs has had to be undone. If the search cannot
        restart (`limits` is None), it needs them from the start. A name lookup never needs one.
        """
        precision = self.loop.clock.precision
        is_needed = precision.limit((self.loop.clock.name, "undone jobs"))
        if self.is_lookup or not (is_needed or precision.limits is None):
            return None
        effects = handler_effects("job")
        return effects.unguarded(ProgramSavepoint, effects)

    def prepare_next_run(self, run: JobRun, savepoint: ProgramSavepoint | None) -> None:
        """Make sure that the job's work before its dial takes effect only once.

        If repeating that work is not harmless, undo it, or ask for a new search with savepoints.
        """
        # The search may crash the program within the real run, but not within these trial runs.
        with nullcontext() if savepoint is None else watched_by(None):
            # If the aborted run had connections, they are closed now. Only undoing the run restores
            # them.
            if not run.has_connection and self.is_repeatable():
                return
            if savepoint is None:
                self.loop.clock.precision.need((self.loop.clock.name, "undone jobs"), 1)
            else:
                self.undo(run, savepoint)

    def is_repeatable(self) -> bool:
        """Run the job again up to its dial, and return whether that has changed nothing.

        A new note or message counts as a change.
        """
        before = program_state()
        return JobRun(self, is_rehearsal=True).attempt() is None and program_state() == before

    def undo(self, run: JobRun, savepoint: ProgramSavepoint) -> None:
        """Undo a run, but keep its dial. Refuse the job if its changes cannot all be undone."""
        self.assume(UNDONE)
        unguarded = handler_effects("job").unguarded
        unguarded(savepoint.roll_back)
        before = program_state()
        is_alike = JobRun(self).attempt() is None
        unguarded(savepoint.roll_back)
        if not is_alike or program_state() != before:
            reason = (
                "first changes an iterator or a C object, which cannot be undone; do that outside"
                " the job, or stub the call"
            )
            handler_effects("job").refuse(self.refusal(reason))
        self.is_undone = True
        self.end_dial()
        self.begin_dial(run)

    def refusal(self, reason: str) -> str:
        name = job_name(self.call)
        return f"the executor job {name} dials, so it must run twice, but it {reason}"

    def finish(self, settle: Callable[[], None]) -> None:
        """Complete the future, and delete the job's history so that it does not tell states
        apart.
        """
        note_tasks(self.loop)
        self.leave_queue()
        self.end_dial()
        for dial in self.stand_ins():  # the final run has not used these connections
            dial.close()
        for name in (
            "call",
            "is_held",
            "answers",
            "addresses",
            "is_undone",
            "worker",
            "own_writes",
        ):
            vars(self).pop(name, None)
        settle()


class JobRun:
    """One run of a job's function, from its start."""

    def __init__(self, job: Job, is_rehearsal: bool = False) -> None:
        self.job = job
        self.loop: Any = job.loop  # asyncio takes only its own class of loops
        # A rehearsal only tests that the job can be repeated, so its dial stays unanswered.
        self.is_rehearsal = is_rehearsal
        self.dials = 0  # the number of dials so far; an index into `job.answers`
        self.has_connection = False
        self.unanswered: Dial | None = None
        self.watch: AccessWatch | None = None
        self.sleeps = 0
        self.slept = 0.0  # seconds, by which the result will be delayed
        # For `check_same_thread`: whether this run is in the thread that made an SQLite connection.
        self.is_in_thread_of: dict[object, bool] = {}

    def attempt(self) -> Callable[[], None] | None:
        """Run the job. Return a callback that completes its future, or None if a dial must wait."""
        job = self.job
        sockets = job.loop.kernel.sockets
        earlier = [*sockets.values()]
        outer = RUNNING.job, asyncio._get_running_loop()
        RUNNING.job = self
        asyncio._set_running_loop(None)  # a worker thread has no running loop
        try:
            return partial(job.set_result, Context().run(self.work))
        except Unanswered:
            # The next run makes its sockets again. Only the one that is dialling must stay.
            for sock in [*sockets.values()]:
                if sock not in earlier and sock is not job.dial:
                    sock.close()
            return None
        except Refused:  # the step reports it
            return lambda: None
        except BaseException as raised:
            error = as_assertion(raised)
            if not isinstance(error, Exception | SystemExit | asyncio.CancelledError):
                raise
            # As in a task, these fail the check even if the program handles them.
            if isinstance(error, AssertionError | MemoryError):
                job.loop.errors.append(error)
            return partial(job.set_exception, error)
        finally:
            RUNNING.job = outer[0]
            asyncio._set_running_loop(outer[1])

    def work(self) -> object:
        """Call the job's function, after the executor's `initializer` if this is its first job."""
        executor = self.job.executor
        with own_thread_locals():
            if not hasattr(executor, "is_initialized") and (initializer := self.job.initializer()):
                executor.is_initialized = True
                initializer()
            with self.watch.watching() if self.watch else nullcontext():
                return self.job.call()

    def sleep(self, seconds: float) -> None:
        """Stand for `time.sleep`: only add up the time. A job that polls forever is refused."""
        if seconds < 0:
            raise ValueError("sleep length must be non-negative")
        self.sleeps += 1
        self.slept += seconds
        if self.sleeps > MAX_WAITS:
            refuse("time.sleep", JOB_WAITS)

    def connect(self, sock: Socket, address: Address) -> None:
        """Simulate a blocking `connect` to another node.

        If an earlier run has made this dial, raise its error, or let `sock` take over its
        connection. Otherwise begin the dial on a separate socket, and abort this run with
        `Unanswered`.
        """
        job = self.job
        position = self.dials
        self.dials += 1
        if position == len(job.addresses):
            self.unanswered = Dial(address, sock.prepare_dial(address), sock.timeout)
            job.begin_dial(self)
            raise Unanswered
        if address != job.addresses[position] and not self.is_rehearsal:
            stop(job.refusal("then dials another address; choose that outside the job"))
        if position == len(job.answers):
            if self.is_rehearsal:
                raise Unanswered
            job.end_dial()
        if isinstance(answer := job.answers[position], int):
            raise dial_error(answer)
        sock.take_over(answer)
        # `sock` now has the connection, so `finish` must not close the dial's own socket.
        job.answers = (*job.answers[:position], 0, *job.answers[position + 1 :])
        self.has_connection = True

    def wait_for(self, future: Future[Any]) -> None:
        """Iterate the event loop until `future` is done, or the loop needs an input.

        A job waits like this in `run_coroutine_threadsafe(...).result()`. The loop's callbacks run
        as if in the loop's thread, so they may not block.
        """
        loop = self.loop
        RUNNING.job = None
        asyncio._set_running_loop(loop)
        try:
            for _ in range(MAX_WAITS):
                if future.done() or not loop.is_busy():
                    break
                loop.iterate()
        finally:
            RUNNING.job = self
            asyncio._set_running_loop(None)


def note_races(
    loop: JobLoop, footprint: Footprint, earlier: tuple[Footprint, ...], rivals: list[Job]
) -> Footprint | None:
    """Compare accesses with the `earlier` ones that they overlap, and return any writes among them.

    The rivals that have yet to run get those writes, and make that comparison in their turn.
    """
    clock = loop.clock
    sleeping = [each for job in rivals for each in job.own_writes.members]
    for other in (*earlier, *sleeping):
        if warning := race_warning(clock.name, other, footprint):
            clock.precision.warnings.setdefault(warning.label, warning)
    written = footprint.written()
    for job in rivals if written.uses else ():
        if not job.is_held:  # a held job has run, or is waiting for this job
            job.overlapped = Footprints((*job.overlapped.members, written))
    return written if written.uses else None


@contextmanager
def watching_tasks(loop: JobLoop) -> Iterator[None]:
    """Record what the tasks do during a step, if some job is known to write anything."""
    if loop.clock.precision.limit(TASK_RACES) != FAITHFUL:
        yield
        return
    RUNNING.task_watch = watch = AccessWatch()
    try:
        with watch.watching():
            yield
        note_tasks(loop)
    finally:
        RUNNING.task_watch = None


def note_tasks(loop: JobLoop) -> None:
    """Compare what the tasks have done with the jobs under way. Call this before those change."""
    if (watch := RUNNING.task_watch) is not None and watch.uses:
        footprint, watch.uses = watch.footprint(TASKS), {}
        rivals = [job for job in loop.jobs if not job.is_lookup and job.has_worker()]
        handler_effects("job").unguarded(note_races, loop, footprint, (), rivals)


def program_state() -> object:
    """Return a comparable copy of the running program, with the number of its sends and notes."""
    effects: Any = CURRENT.value

    def state() -> object:
        # Swapping the program's globals out stores them in the node, where `freeze` finds them.
        with effects.references.globals.applied(None):
            frozen = freeze(effects.node, effects.references, lenient=True)
            hidden = []
            if frozen.unreadable:
                precision_of(effects).assume(effects.name, UNREADABLE)
                parts = reachable(effects.node)
                hidden = sorted(each._contents() for each in parts if is_a(each, ShowsContents))
        return frozen.form, hidden, len(effects.sends)

    return effects.unguarded(state)  # the guards must not see the checker's own calls


def dial_error(code: int) -> OSError:
    """Return the exception for a dial's error code. An unanswered dial has timed out."""
    return TimeoutError("timed out") if code == errno.EINPROGRESS else failure(code)


def job_name(call: Any) -> str:
    """Return the name of the user's function, without the wrappers that carry it to a thread."""
    while isinstance(call, partial):
        # `to_thread` submits `partial(context.run, function)`.
        is_context = isinstance(getattr(call.func, "__self__", None), Context)
        call = call.args[0] if is_context or call.func is in_anyio_worker else call.func
    return str(getattr(call, "__name__", type(call).__name__))


def set_job_timers(node: Node, effects: Effects, jobs: tuple[Job, ...]) -> None:
    """Set a node timer for each job that is ready to run, and cancel the other job timers.

    The search runs a job by firing its timer. A fair execution must eventually fire a timer that
    stays set, so a running timer is left alone. A timer is named after its job's position in
    `jobs`. Positions only decrease, so the name eventually stays the same.

    `Node`'s methods are called because a program's overrides raise an error.
    """
    wanted = [f"{JOB}{position}>" for position, job in enumerate(jobs) if job.is_ready()]
    for name in [*effects.timers]:
        if name.startswith(JOB) and name not in wanted:
            Node.cancel_timer(node, name)
    for name in wanted:
        if name not in effects.timers:
            Node.set_timer(node, name)


def job_position(timer: str) -> int:
    """Return the position in the loop's jobs that `set_job_timers` put in a timer's name."""
    return int(timer[len(JOB) : -1])


# ---- stubs ---------------------------------------------------------------------------------------


def require_threads(executor: object) -> None:
    """Refuse an `InterpreterPoolExecutor`, whose calls would wrongly share the program's data."""
    if is_a(executor, InterpreterPoolExecutor):
        refuse("InterpreterPoolExecutor", INTERPRETER)


def init_executor(
    _node: Node,
    executor: Any,
    max_workers: int | None = None,
    thread_name_prefix: str = "",
    initializer: Callable[..., object] | None = None,
    initargs: tuple[Any, ...] = (),
) -> None:
    """Construct a `ThreadPoolExecutor` that is the same in every run and on every machine.

    The real defaults use the number of processors, and a process-wide counter for the threads'
    names.
    """
    require_threads(executor)
    workers = MAX_WORKERS if max_workers is None else max_workers
    INIT_EXECUTOR(executor, workers, thread_name_prefix or "executor", initializer, initargs)
    executor._work_queue = Queue()  # it stays empty, and the state of a `SimpleQueue` is unreadable


def submit(node: JobOwner, executor: Any, function: Any, /, *arguments: Any, **options: Any) -> Job:
    """Stand for `ThreadPoolExecutor.submit`: queue the call for a later step, with no thread."""
    require_threads(executor)  # it may have been made at import
    if executor._shutdown:
        raise RuntimeError("cannot schedule new futures after shutdown")
    loop = node._loop
    note_tasks(loop)
    job = Job(loop, executor, partial(function, *arguments, **options))
    loop.jobs += (job,)
    return job


def shutdown(
    node: JobOwner, executor: Any, wait: bool = True, *, cancel_futures: bool = False
) -> None:
    """Replace `ThreadPoolExecutor.shutdown`. With `wait`, run the remaining jobs now."""
    executor._shutdown = True
    if cancel_futures:
        for job in reversed(node._loop.jobs):  # else each cancellation frees a worker for the next
            if job.executor is executor:
                job.cancel()
    if wait:
        block(node._loop, lambda job: job.executor is executor, "ThreadPoolExecutor.shutdown")


def result(node: JobOwner, future: Future[Any], timeout: float | None = None) -> Any:
    """Replace `Future.result`. No other thread can complete the future, so do that work here."""
    if not future.done() and timeout is None and isinstance(future, Job):
        block(node._loop, lambda job: job is future, "Future.result")
    elif not future.done() and RUNNING.job is not None:
        RUNNING.job.wait_for(future)  # a job waits for the loop, so iterate that
    return RESULT(future, timeout)  # the real method, which is refused if it has to wait


def block(loop: JobLoop, is_awaited: Callable[[Job], bool], call: str) -> None:
    """Simulate the blocking function named `call`: run jobs until the awaited ones are done.

    The search tries every order of the ready jobs. The call is refused if all remaining jobs wait
    for a dial or a sleep, since those end only in a later step.
    """
    while any(map(is_awaited, loop.jobs)):
        if not (ready := [job for job in loop.jobs if job.is_ready() and job.dial is None]):
            refuse(call, BLOCKING)
        ready[handler_effects(call).pick(len(ready))].run(may_sleep=False)


class Workers:
    """Replaces a thread pool that the program did not create: asyncio's default one, or anyio's."""

    _max_workers = float("inf")
    _shutdown = False

    def submit(self, function: Any, /, *arguments: Any) -> Job:
        effects: Any = CURRENT.value
        return submit(effects.node, self, function, *arguments)


async def run_in_anyio_worker(
    node: JobOwner, function: Any, arguments: Any, *rest: Any, limiter: Any = None, **options: Any
) -> Any:
    """Run the function of `anyio.to_thread.run_sync` as a job, without anyio's pool of threads.

    anyio's rules for limiters and cancellation are kept. The caller is shielded from cancellation
    until the job ends, unless it has asked to abandon the job in that case.
    """
    anyio = import_module("anyio")
    is_abandoned = any((*rest[:1], *options.values()))  # the option's name differs by release
    await anyio.lowlevel.checkpoint()
    async with limiter or anyio.to_thread.current_default_thread_limiter():
        with anyio.CancelScope(shield=not is_abandoned) as scope:
            # The scope that `from_thread.check_cancelled` tests must lie outside our shield.
            visible = scope if is_abandoned else scope._parent_scope or scope
            call = partial(in_anyio_worker, function, arguments, node._loop, visible)
            return await asyncio.wrap_future(Workers().submit(copy_context().run, call))


def in_anyio_worker(function: Any, arguments: Any, loop: JobLoop, scope: object) -> Any:
    """Call a function with the thread-local values by which `anyio.from_thread` finds its loop."""
    backend = import_module("anyio._backends._asyncio")
    with backend.claim_worker_thread(backend.AsyncIOBackend, loop):
        backend.threadlocals.current_cancel_scope = scope
        try:
            return function(*arguments)
        finally:
            del backend.threadlocals.current_cancel_scope


EXECUTOR_STUBS: dict[str, Callable[..., Any]] = {
    "concurrent.futures.ThreadPoolExecutor.__init__": init_executor,
    "concurrent.futures.ThreadPoolExecutor.submit": submit,
    "concurrent.futures.ThreadPoolExecutor.shutdown": shutdown,
    "concurrent.futures.Future.result": result,
}
ANYIO_STUBS: dict[str, Callable[..., Any]] = {
    "anyio._backends._asyncio.AsyncIOBackend.run_sync_in_worker_thread": run_in_anyio_worker
}
