"""Free the copies of programs that the checker no longer needs, without anybody noticing.

A search makes thousands of copies of a program and abandons each in mid-execution. Collecting one
closes its coroutines, which runs their `finally` blocks, and calls the `__del__` of transports and
sessions. That must not happen inside another copy's step, under the caller's event loop, or on the
terminal. Nobody reports when a copy is abandoned. So every copy is *held* here, and is let go only
for the duration of a collection in which nothing can be seen. What survives is held again.
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import logging
import sys
import warnings
import weakref
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout, suppress
from contextvars import Context
from functools import partial
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE
from io import StringIO
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.barrier import contained
from roamcheck.nodes.guards.external import SUSPECT_NAMES, external_name
from roamcheck.nodes.support.class_caches import on_forget

from .refusals import refusing

COPIES_PER_COLLECTION = 256  # each collection also ends the spares; see `programs/restoring.py`
REMAINS = "_remains_of_program"  # an attribute that a copy has only during a collection
AWAITABLE_TYPES = ("coroutine", "async_generator_asend", "async_generator_athrow")

# The profile hook inspects each direct call of `id`, of which a step would make dozens.
address_of = partial(id)


class Remains:
    """What must live as long as a copy, without the copy referring to it."""

    def __init__(self) -> None:
        # The attributes from before each crash. A crash runs no `finally` block.
        self.earlier_lives: list[object] = []
        # The unfinished tasks. One that nothing refers to would otherwise end at a random moment.
        self.tasks: dict[int, asyncio.Task[Any]] = {}  # by address
        # What swaps each program's globals in and out, and the containers that it keeps for this
        # one.
        self.shared: Any = None
        self.globals: dict[str, Any] = {}
        self.reads: dict[object, Any] = {}  # what properties can read of it, until its next step
        self.loop: Any = None  # the program's code could replace its `_loop`
        # The nodes that it has heard from. Only a send to another one could precede that node's
        # start.
        self.known_peers: set[str] = set()
        self.asked_peers: set[str] = set()  # that were sent a datagram before they were known


class Copies:
    """The copies that are held."""

    def __init__(self) -> None:
        self.held: dict[int, tuple[object, Remains]] = {}  # by the copy's address
        self.survivors = 0  # of the last collection
        self.old_survivors = 0  # of the last full one
        # The coroutines that finalizers have created. Each warns when it is freed unawaited.
        self.unawaited: list[object] = []
        self.is_paused = False

    def hold(self, program: object) -> Remains:
        """Keep a copy alive until a collection here finds it unused.

        Return what is kept with it.
        """
        if (entry := self.held.get(address_of(program))) is None:
            entry = self.held[id(program)] = program, Remains()
        return entry[1]

    def tasks_of(self, program: object) -> dict[int, asyncio.Task[Any]]:
        return self.held[id(program)][1].tasks if id(program) in self.held else {}

    @contextmanager
    def uncollected(self) -> Iterator[None]:
        """Collect now if that is due, and then no more: a finalizer could change a copy."""
        self.collect_if_due()
        was_paused = self.is_paused
        was_collecting = gc.isenabled()
        self.is_paused = True
        gc.disable()
        try:
            yield
        finally:
            self.is_paused = was_paused
            if was_collecting:
                gc.enable()

    def collect_if_due(self) -> None:
        """Collect once enough new copies are held; in full once the survivors have doubled."""
        if not self.is_paused and len(self.held) >= self.survivors + COPIES_PER_COLLECTION:
            # A survivor joins the oldest generation, whose collection visits the whole heap.
            old = self.survivors + len(self.unawaited)
            self.collect(is_full=old > 2 * (self.old_survivors + COPIES_PER_COLLECTION))

    def collect(self, is_full: bool = True) -> None:
        """Let go of all copies, run the garbage collector unobserved, and hold the survivors.

        Finalizers may write to the modules' globals, so those are put back afterwards.
        """
        if not self.held and not self.unawaited:
            return
        with unobserved(), ExitStack() as undo:
            for shared in {remains.shared for _, remains in self.held.values()} - {None}:
                undo.enter_context(shared.preserved())  # restores the globals on exit
            references = [self.let_go(address) for address in [*self.held]]
            self.unawaited += collect_garbage(2 if is_full else 1)
            # Free the coroutines that finalizers have made, while their warnings are still hidden.
            if is_full and self.unawaited:
                self.unawaited.clear()
                self.unawaited += collect_garbage(2)
            for reference in references:
                if (program := reference()) is not None:
                    self.held[id(program)] = vars(program).pop(REMAINS)
        self.survivors = len(self.held)
        if is_full:
            self.old_survivors = self.survivors

    def let_go(self, address: int) -> weakref.ref[object]:
        """Stop holding a copy. Its remains move into it, so that both live or die together."""
        # The entry makes a cycle. Without one, a copy whose `main` has returned would go at once,
        # and leave its tasks, if they are old, to a later collection that anybody can see.
        program, _ = entry = self.held.pop(address)
        vars(program)[REMAINS] = entry
        return weakref.ref(program)


def collect_garbage(generation: int) -> list[object]:
    """Collect, and return the coroutines that finalizers have created meanwhile.

    These outlive the collection. The caller keeps them, since each warns when it is freed
    unawaited.
    """
    was_enabled = gc.isenabled()
    gc.disable()  # so that they are still in the youngest generation
    try:
        Context().run(gc.collect, generation)  # hides the caller's context variables
        return [each for each in gc.get_objects(0) if type(each).__name__ in AWAITABLE_TYPES]
    finally:
        if was_enabled:
            gc.enable()


class Abandoned(BaseException):
    """Ends a finalizer that is about to touch the outside world."""


def stop_external_call(frame: FrameType, event: str, function: Any) -> None:
    """A profile hook that stops a discarded coroutine before it uses I/O, a clock or randomness.

    Closing it runs `finally` blocks that no execution may have reached, so that nothing has checked
    them. `SUSPECT_NAMES` is a quick filter for such C functions, and `external_name` the exact
    test. Other finalizers, with no coroutine between the call and the checker, may go on.
    """
    if event == "c_call" and function.__name__ in SUSPECT_NAMES and external_name(function):
        caller: FrameType | None = frame
        while caller is not None and origin_of(caller.f_globals) is not Origin.CHECKER:
            if caller.f_code.co_flags & (CO_COROUTINE | CO_ASYNC_GENERATOR):
                raise Abandoned
            caller = caller.f_back


@contextmanager
def unobserved() -> Iterator[None]:
    """Hide the running loop, the outside world and all output from finalizers."""
    interrupts: list[BaseException] = []
    is_watching = sys.getprofile() is None  # else a profiler has the better claim

    def on_unraisable(event: Any) -> None:
        """Swallow a finalizer's exception, but keep a Ctrl-C to raise after the collection."""
        if isinstance(event.exc_value, KeyboardInterrupt):  # a finalizer cannot pass it on
            interrupts.append(KeyboardInterrupt())
        if is_watching:  # a profile hook that raises is removed
            sys.setprofile(stop_external_call)

    with ExitStack() as undo:
        undo.enter_context(suppress(ModelError))  # a finalizer that was stopped refuses nothing
        undo.enter_context(contained())  # stops changes to real files and the like
        undo.enter_context(refusing(None))  # stops real sockets, threads and processes
        undo.enter_context(redirect_stdout(StringIO()))
        undo.enter_context(redirect_stderr(StringIO()))
        undo.enter_context(warnings.catch_warnings(action="ignore"))
        undo.callback(logging.disable, logging.root.manager.disable)
        logging.disable()
        undo.callback(asyncio._set_running_loop, asyncio._get_running_loop())
        asyncio._set_running_loop(None)
        if is_watching:
            undo.callback(sys.setprofile, None)
            sys.setprofile(stop_external_call)
        undo.callback(setattr, sys, "unraisablehook", sys.unraisablehook)
        sys.unraisablehook = on_unraisable
        yield
    if interrupts:
        raise interrupts[0]


COPIES = Copies()
on_forget(COPIES.collect)
# The interpreter's shutdown must not free the copies that are still held.
ctypes.pythonapi.Py_IncRef(ctypes.py_object(COPIES))
