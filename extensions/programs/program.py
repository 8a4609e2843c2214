"""Define `Program`, a node that runs unmodified asyncio code on virtual sockets and clocks.

Each handler of the node is one step of the model. A step gives one input to the virtual kernel or
clock, and runs the event loop until it is idle. It then turns the program's writes and scheduled
callbacks into the node's messages and timers.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from inspect import iscoroutinefunction
from typing import Any, ClassVar, override

from roamcheck.checker.support.windows import refuse_on_windows
from roamcheck.model.network import ALL
from roamcheck.nodes.class_node import Effects, Node, handler_effects
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.handlers import HANDLERS, has_method
from roamcheck.nodes.runtime import ELAPSE
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.programs.runtime.precision import precision_of
from roamcheck.programs.timing import JOB, PAUSED, RESUMING, SPINNING

from .crashes import crash_watch
from .entropy.serving import own_entropy
from .gaps import awaits_start, note_first_answer
from .kinds import OWN_ATTRIBUTES
from .mounting import mounted
from .plugin import ProgramRuntime
from .runtime.discarded import COPIES
from .runtime.ending import warn_of_pending_tasks
from .runtime.jobs import job_position, set_job_timers, watching_tasks
from .runtime.lasting import lasting
from .runtime.loop import Loop
from .runtime.object_ids import stable_id
from .runtime.overlaps import Pauses, finds_port_closed
from .runtime.settings import bounds_of, changed_setting, setting_errors, settings_of
from .runtime.sockets.kernel import Kernel
from .runtime.sockets.sizes import REAL_SIZES, Sizes
from .runtime.time.clock import Clock
from .runtime.time.dates import holds_date
from .runtime.time.decisions import WATCH
from .runtime.time.stand_ins import with_plain_numbers
from .set_orders import ordered_sets

MAX_ITERATIONS = 100  # event loop iterations per step; a busy program continues in the next step


def unavailable(method: str, advice: str) -> Any:
    """Return a replacement for a method of `Node`, whose call is an error with this advice."""

    def refuse(program: Program, *arguments: object, **options: object) -> None:
        handler_effects(method).refuse(f"a Program cannot use self.{method}(): {advice}")

    return refuse


class Program(Node):
    """Base class of a node that runs `async def main(self)`, and keeps serving after it returns.

        class Server(Program):
            async def main(self):
                await asyncio.start_server(self.serve, port=6379)

    The node's name is its host name. Properties read the attributes that it sets on `self`. The
    settings below can be given in the class or in `__init__`.
    """

    overlaps: float = 1
    """How often per execution an input may reach the event loop while that is busy."""
    patient: bool = False
    """Whether timers wait until no message is in flight, except for `early_timeouts`."""
    horizon: float | None = None
    """A timer of more seconds than this never fires."""
    tick: float | None = None
    """The clock also advances between timers, in steps of this many seconds."""
    clock_limit: float | None = None
    """The clock stops after this many seconds in all."""
    dormant_timers: Collection[str] = ()
    """The names of the functions whose timers never fire."""
    exits_with_main: bool | None = None
    """Whether the process ends when `main` returns, as under `asyncio.run`.

    With None it goes on, but may get a warning if `main` leaves tasks behind.
    """
    expected_exceptions: Collection[type[Exception] | str] = ()
    """The exceptions, as classes or names, that a framework may log without causing a warning."""
    tcp_segment: float = REAL_SIZES.tcp_segment
    """A write of more bytes than this may arrive in two parts. The default is 1448.

    With `ALL`, no write of this program is split, and no read of it or by it is cut short.
    """
    tcp_window: float = REAL_SIZES.tcp_window
    """A sender waits while this many bytes are unread. The default is 65536."""
    hosts: Mapping[str, str] = {}
    """The name of the node for each host name or address that the program uses."""

    stubs: ClassVar[Mapping[str, Callable[..., Any]]] = {}
    """Replacements for functions, by dotted path. They are added to the inherited stubs."""
    _declared_stubs: ClassVar[object]  # one class's own stubs, without the inherited ones
    __runtime__ = ProgramRuntime()
    stable_id = staticmethod(stable_id)
    """A stub for "builtins.id", whose numbers are the same in every copy of the program."""

    @override
    def __init_subclass__(cls, **options: Any) -> None:
        """Add the class's stubs to the inherited ones.

        A stub replaces a function, by its dotted path, during the node's steps. Each class's own
        table is kept apart, so that merging follows the order of the bases. A table that is no
        mapping is left as it is, to be reported when the model is loaded.
        """
        super().__init_subclass__(**options)
        cls._declared_stubs = vars(cls).get("stubs", {})
        bodies = map(vars, reversed(cls.__mro__))
        tables = [body.get("_declared_stubs", body.get("stubs", {})) for body in bodies]
        if all(isinstance(table, Mapping) for table in tables):
            cls.stubs = {path: stub for table in tables for path, stub in table.items()}

    async def main(self) -> Any:
        """The program. It runs when the node starts, and again after each crash."""
        raise NotImplementedError

    @override
    def _construct[T](
        self, effects: Effects, run_init: Callable[[], T], crashed: Mapping[str, Any] | None
    ) -> T:
        """Build the loop, kernel and clock, run the user's `__init__` on them, and read settings.

        On a restart, `crashed` has the attributes from before the crash. The clock, the disk and
        the record of random draws carry over. Tasks and globals do not, but `remains` keeps them
        alive, so that their finalizers cannot run in the restarted program.
        """
        require_program_class(type(self))
        if crashed is None:  # on a restart, a finalizer could change a durable attribute
            # Free abandoned copies, unseen by the guards that watch the program's calls.
            effects.unguarded(COPIES.collect_if_due)
        remains = COPIES.hold(self)
        if crashed is not None:
            remains.earlier_lives.append((crashed, remains.tasks, remains.globals))
            remains.globals = {}
            remains.tasks = {}
        clock = (
            Clock(self.name, precision_of(effects)) if crashed is None else crashed["_loop"].clock
        )
        clock.forget_timers()
        kernel = Kernel(self.name, precision_of(effects).surroundings)
        self._loop = remains.loop = loop = Loop(kernel, clock)
        if crashed is not None and crashed["_loop"].draws:
            loop.draws = crashed["_loop"].draws  # so that no random identifier is repeated
        if crashed is not None and crashed["_loop"].disk:
            loop.disk = crashed["_loop"].disk
            loop.disk.crash()  # keeps the files, and loses buffers and locks
        with OwnProcess(self, effects):
            result = loop.context.run(run_init)
        self._require_own(effects, _loop=loop, _settings=None, _overlaps=None)
        for name, value in precision_of(effects).surroundings.defaults.get(self.name, {}).items():
            if getattr(self, name) is None:
                setattr(self, name, value)
        for error in setting_errors(self):
            effects.refuse(error)
        self._settings = settings = settings_of(self)
        self._overlaps = settings.overlaps  # the part of the `overlaps` budget that is left
        # Store `exits_with_main` and the TCP sizes only if they are set, to keep states small.
        if self.exits_with_main is not None:
            loop.exits_with_main = self.exits_with_main
        if (sizes := Sizes(self.tcp_segment, self.tcp_window)) != REAL_SIZES:
            kernel.sizes = sizes
        if self.tcp_segment == ALL:
            precision_of(effects).unsplit.add(self.name)
        loop.kernel.set_hosts(settings.hosts, effects)
        clock.configure(settings.tick, settings.horizon, settings.patient, bounds_of(self))
        return result

    def _require_own(self, effects: Effects, **expected: object) -> None:
        """Refuse the program if it has overwritten any of the `expected` internal attributes."""
        for name, value in expected.items():
            if vars(self).get(name) is not value:
                effects.refuse(f"self.{name} has a name that Program uses; rename it")

    @override
    def note(self, to: str, word: Any) -> None:
        """Tell the monitor `to` a value. Clock readings in it become plain numbers.

        A monitor is a node that records history for the properties. A reading refers to this
        program's clock, and so cannot leave it.
        """
        if self._loop.clock.readings.has_given_stand_in:  # otherwise the program has no reading
            word = handler_effects("note").unguarded(with_plain_numbers, word)
        # Count a date as used here, since what the monitor does with it is not watched.
        if (watch := WATCH.value) is not None and holds_date(word, in_objects=True):
            watch.note(sys._getframe())
        try:
            # The search may crash the node before or after the note, but not during it.
            with lasting("note"):
                super().note(to, word)
        except ModelError:
            # `word` may hold a clock reading, which states store only as an age. Restart the search
            # with absolute times, which can be copied as plain numbers.
            self._loop.clock.readings.need_absolute()
            raise

    def _has_only_waited(self) -> bool:
        """Return whether the last step only let time pass, and ran none of the program's code."""
        return self._loop.clock.is_still

    @override
    def _ignores_ticks(self) -> bool:
        return self._loop.clock.ignores_ticks()

    @override
    def _unretrieved_error(self) -> BaseException | None:
        """Return the exception of a task that has failed, and that nobody has awaited so far."""
        return next((task._exception for task in self._loop.failed), None)

    # The kernel and the clock own the node's messages and timers.
    send = unavailable("send", "use a socket, or self.note for a monitor")
    broadcast = unavailable("broadcast", "use sockets")
    open = unavailable("open", "use asyncio.open_connection")
    close = unavailable("close", "close the socket")
    set_timer = unavailable("set_timer", "use asyncio's timers")
    cancel_timer = unavailable("cancel_timer", "use asyncio's timers")

    # ---- inputs ----------------------------------------------------------------------------------

    @override
    def start(self) -> None:
        self._step(lambda: self._loop.start(self.main()))

    @override
    def receive(self, sender: str, message: Any, *, connection: int) -> None:  # type: ignore[override]
        """Hand a segment from the network to the kernel, and run whatever that wakes."""
        if awaits_start(self, sender):
            self._loop.clock.excuse_overdue()
        # Record whether the program's first attempt to connect was refused. If that never happens,
        # the verdict lists this as an assumption.
        note_first_answer(self, sender, message)
        self._step(partial(self._loop.kernel.deliver, sender, connection, message), segment=message)

    @override
    def timeout(self, name: str) -> None:
        """Resume a busy loop, run an executor's job, or advance the clock, as `name` says."""
        if name in RESUMING:
            self._step(lambda: None, has_input=False)
        elif name.startswith(JOB):
            # A real job takes some time, so the time between readings across it is not exact.
            self._loop.clock.time.delays += 1
            self._step(self._loop.jobs[job_position(name)].run)
        else:
            self._step(self._loop.clock.advance)

    # ---- steps -----------------------------------------------------------------------------------

    def _step(
        self, apply_input: Callable[[], object], has_input: bool = True, segment: object = None
    ) -> None:
        """Apply one input and run the loop, with this program's own globals, disk and randomness.

        Afterwards, raise what its tasks and callbacks have raised. Otherwise record in `effects`,
        which the checker reads, what its sockets have written and which timers it waits for.
        """
        loop = self._loop
        settings = self._settings
        effects = handler_effects("step")
        had_jobs = bool(loop.jobs)
        loop.clock.begin_step(effects)
        # `crash_watch` handles a crash in the middle of the step.
        with OwnProcess(self, effects), crash_watch(self, effects), watching_tasks(loop):
            had_main = loop.main is not None or effects.event == "start"
            if loop.start_up and finds_port_closed(loop.kernel, segment):
                # This input has interrupted the program's start, but its port is not open yet.
                # Verdicts assume that ports open before peers use them, so continue the start
                # first.
                del loop.start_up
                self._iterate(effects, has_input=False)
            loop.context.run(apply_input)
            resume = self._iterate(effects, has_input)
        self._require_own(effects, _loop=loop, _settings=settings)
        loop.report_lost_tasks(self)  # an exception that nobody can retrieve any more is an error
        # If an error arose because a clock reading only imitates a float, restart the search with
        # readings that are more like real floats.
        loop.clock.readings.inspect([*loop.errors, self._unretrieved_error()])
        for error in loop.errors:
            raise error
        if name := changed_setting(self, self._settings, loop.clock.bounds.settings):
            effects.refuse(f"changes the setting self.{name}: set it in __init__, or rename it")
        if had_main and loop.main is None and resume is None and self.exits_with_main is None:
            # `main` has just returned, so a real process would end
            warn_of_pending_tasks(loop)
        # Warn if the program sends a clock reading, and a real clock might have shown a later time.
        loop.clock.readings.uses.finish_step(loop.kernel.outgoing_data())
        loop.kernel.flush(effects)
        loop.clock.finish_step(self, effects, resume)
        if had_jobs or loop.jobs:
            set_job_timers(self, effects, loop.jobs)  # lets the search run each ready job

    def _iterate(self, effects: Effects, has_input: bool) -> str | None:
        """Run the loop until it is idle, fails or pauses. Return the timer that resumes it, or
        None.

        The timer PAUSED lets another input arrive while work is left. The search tries both pausing
        and going on, while the budget `_overlaps` lasts. The timer SPINNING interrupts a loop after
        MAX_ITERATIONS, since it might otherwise never get another input.
        """
        loop = self._loop
        pauses = Pauses(loop, effects, self._overlaps, has_input)
        for _ in range(MAX_ITERATIONS):
            if loop.errors or effects.refusal or not loop.is_busy():
                return None
            is_pausing = pauses.choose()
            self._overlaps = pauses.budget
            if is_pausing:
                return PAUSED
            loop.iterate()
        return SPINNING if loop.is_busy() else None


class OwnProcess:
    """A context in which a program has its own loop, hashes, globals, files and randomness.

    No user code runs while these are swapped in or out. So the hook that guards user code
    is paused meanwhile, which halves the time of the swap.
    """

    def __init__(self, program: Program, effects: Effects) -> None:
        self.effects = effects
        self.patches = self.applied(program, effects)

    def __enter__(self) -> None:
        self.effects.unguarded(self.patches.__enter__)

    def __exit__(self, *error: Any) -> None:
        self.effects.unguarded(self.patches.__exit__, *error)

    @staticmethod
    @contextmanager
    def applied(program: Program, effects: Effects) -> Iterator[None]:
        with (
            program._loop.running(effects),
            effects.references.hashes.applied(program._loop),  # sets iterate alike in every copy
            effects.references.globals.applied(program),
            mounted(effects),
            own_entropy(effects),
            ordered_sets(effects),
        ):
            yield


def handle_tick(program: Program, microseconds: int) -> None:
    """Let time pass. Only a model with a `latency` or a common clock calls this."""
    program._loop.clock.pass_tick(microseconds)


setattr(Program, ELAPSE, handle_tick)  # the compiler names the event, and looks its handler up


@class_cache
def require_program_class(kind: type[Program]) -> None:
    """Refuse a class without a `main`, or with a method that the network would call."""
    # The simulated disk knows only the paths and calls of POSIX.
    refuse_on_windows("checking a Program")
    if kind.main is Program.main or not iscoroutinefunction(kind.main):
        raise ModelError(f"{kind.__name__} is a Program, so it needs `async def main(self)`")
    # A subclass must not override, by accident, a private member on which steps rely.
    own = (name for name in vars(Program) if name.startswith("_") and not name.startswith("__"))
    for name in {*own, *OWN_ATTRIBUTES} - {"_declared_stubs"}:
        if getattr(kind, name, None) is not getattr(Program, name, None):
            raise ModelError(f"{kind.__name__}.{name} has a name that Program uses; rename it")
    for event in HANDLERS:
        if has_method(kind, event) and getattr(kind, event) is not getattr(Program, event, None):
            raise ModelError(
                f"{kind.__name__}.{event} has the name of a node's handler; rename the method"
            )
