"""Extract the state of C objects, such as tasks and futures, so that states can be compared.

A *reader* returns the parts that stand for an object when the checker compares two states of a
program. The parts must cover all that can affect the program later, and reading must change
nothing. None of these objects can be rebuilt from its parts, so a program is restored by running
its inputs again.

`ProgramRuntime` installs `READERS`, so they apply only to networks with a program.
"""

from __future__ import annotations

import asyncio
import gc
import re
import sys
import weakref
from collections.abc import (
    AsyncGenerator,
    Callable,
    Collection,
    Iterable,
    Iterator,
    Mapping,
)
from contextvars import Context, ContextVar, Token
from types import GenericAlias
from typing import Any

from roamcheck.nodes.objects.adapters import Adapter
from roamcheck.nodes.objects.class_layout import ClassLayout, class_layout, python_slots
from roamcheck.nodes.objects.forms import OPAQUE, UnsupportedState
from roamcheck.nodes.objects.interpreter import WORD, read_bytes
from roamcheck.nodes.support.records import record
from roamcheck.programs.sealing import is_opaque, opaque_layout

from .races import Footprints
from .time.clock import Clock
from .time.stand_ins import Duration, Elapsed, Instant, Stamp

# Matches the parts of a task's name that vary between runs: a default name, or an address.
ARBITRARY_NAME = re.compile(r"^Task-\d+$|0x[0-9a-f]{8,}|\d{12,}")
INT_SIZE = 4


@record(frozen=True, slots=True)
class Reader:
    """Says how to compare the instances of a class and its subclasses.

    `read` returns the parts to compare. The instance's attributes are compared too, unless
    `is_whole` is set. `is_value` says that a shared instance equals a copy. `assumption` is a text
    for the verdict, in case `read` omits something that could matter. Its "{}" stands for the
    nodes.
    """

    read: Callable[[Any], Iterable[Any]]
    is_whole: bool = False
    is_value: bool = False
    assumption: str = ""


def reader_layout(
    kind: Any, readers: Mapping[type, Reader], sealed: Collection[str] = ()
) -> ClassLayout:
    """Return how to read instances of `kind`, using the reader of its nearest base that has one."""
    if is_opaque(kind, sealed):
        return opaque_layout(kind)
    for base in kind.__mro__:
        if reader := readers.get(base):
            return layout_by(reader, kind, base)
    return class_layout(kind)


def layout_by(reader: Reader, kind: Any, base: type) -> ClassLayout:
    return ClassLayout(
        kind=kind,
        base=base,
        # OPAQUE means that an instance can be compared, but not rebuilt.
        adapter=Adapter(OPAQUE, reader.read),
        slots={} if reader.is_whole else python_slots(kind),
        has_dict=bool(kind.__dictoffset__) and not reader.is_whole,
        has_identity=not reader.is_value,  # whether it matters who shares an instance
    )


def read_future(future: Any) -> tuple[object, ...]:
    """Return the whole state of a future, without marking its exception as retrieved."""
    # The flags say whether the future is done, has an unretrieved exception, and was just yielded
    # to a task.
    flags = future._state, future._log_traceback, future._asyncio_future_blocking
    # A cancelled task keeps the error that ended it, for whoever awaits it. No attribute shows it.
    errors = []
    if future._state == "CANCELLED":
        errors = [p for p in gc.get_referents(future) if isinstance(p, asyncio.CancelledError)]
    callbacks = tuple(future._callbacks or ())
    return *flags, future._result, future._exception, future._cancel_message, callbacks, *errors


def read_task(task: Any) -> tuple[object, ...]:
    """Return the whole state of a task, with counters and addresses removed from its name."""
    name = ARBITRARY_NAME.sub("", asyncio.Task.get_name(task))
    # Whether a cancellation is still to be thrown in, and how many have been requested.
    cancellation = task._must_cancel, asyncio.Task.cancelling(task)
    context = asyncio.Task.get_context(task)
    # `_fut_waiter` is the future on which it is suspended.
    return name, task._coro, task._fut_waiter, context, *cancellation, *read_future(task)


def read_context(context: Context) -> Iterable[object]:
    return sorted(context.items(), key=lambda item: item[0].name)


def read_token(token: Token[Any]) -> Iterable[object]:
    """Return whether the token has been used, then its context, variable and any earlier value."""
    return repr(token).startswith("<Token used"), *referents(token)


def read_reference(reference: weakref.ref[Any]) -> Iterable[object]:
    """Return a weak reference's target and callback, bypassing a subclass's overrides."""
    return weakref.ref.__call__(reference), vars(weakref.ref)["__callback__"].__get__(reference)


def read_proxy(proxy: Any) -> Iterable[object]:
    """Return a weak proxy's callback, if any, and its target, found through a bound method."""
    try:
        return *referents(proxy), proxy.__sizeof__.__self__
    except ReferenceError:  # the target has been freed
        return ()


def read_alias(alias: GenericAlias) -> Iterable[object]:
    """Read the `Queue[int]` that an instance keeps in `__orig_class__`."""
    return alias.__origin__, alias.__args__


def referents(value: object) -> list[object]:
    """Return the objects that `value` refers to. Omit its class, which `gc` may list."""
    return [part for part in gc.get_referents(value) if part is not type(value)]


def read_generator_call(call: object) -> Iterable[object]:
    """Return the state of an `asend` or `athrow` awaitable, whose last C field is its progress."""
    progress = read_bytes(call, type(call).__basicsize__)[-WORD:][:INT_SIZE]
    return progress, *referents(call)


class IdleLoop:
    """A dummy event loop, with just enough methods to create a task."""

    def get_debug(self) -> bool:
        return False

    def call_soon(self, callback: object, context: object) -> None:
        self.step_type = type(callback)


def helper_readers() -> Iterator[tuple[type, Reader]]:
    """Yield readers for the C types that asyncio and the `async` statements do not export.

    The only way to get these types is to make a sample of each. `IdleLoop` records the type of the
    callback that runs a task's next step.
    """

    async def generate() -> AsyncGenerator[None]:
        yield

    async def wait() -> None:
        pass

    loop: Any = IdleLoop()
    coroutine = wait()
    task: Any = asyncio.Task(coroutine, loop=loop, name="sample")
    task._log_destroy_pending = False  # else asyncio would warn that the task never ran
    # The first use of a generator calls the hooks of a loop that may be running.
    hooks = sys.get_asyncgen_hooks()
    sys.set_asyncgen_hooks(None, None)
    try:
        generator = generate()
        calls: list[Any] = [generator.asend(None), generator.aclose()]
        default = anext(generator, None)
    finally:
        sys.set_asyncgen_hooks(*hooks)
    for kind in (loop.step_type, type(iter(task)), type(coroutine.__await__()), type(default)):
        yield kind, Reader(referents)
    for call in calls:
        yield type(call), Reader(read_generator_call)
    # Close the samples, or Python would warn that they were never awaited.
    for unused in (coroutine, *calls, default):
        unused.close()


READERS: dict[type, Reader] = {
    asyncio.Future: Reader(read_future),
    asyncio.Task: Reader(read_task),
    Context: Reader(read_context),
    ContextVar: Reader(referents),  # its name and its default
    Token: Reader(read_token),
    weakref.ref: Reader(read_reference),
    **dict.fromkeys(weakref.ProxyTypes, Reader(read_proxy)),
    GenericAlias: Reader(read_alias, is_value=True),
    Clock: Reader(Clock.compared, is_whole=True),
    Footprints: Reader(Footprints.compared, is_whole=True, is_value=True),
    Duration: Reader(Duration._compared, is_whole=True, is_value=True),
    Stamp: Reader(Stamp._compared, is_whole=True, is_value=True),
    Elapsed: Reader(Elapsed.compared, is_whole=True, is_value=True),
    Instant: Reader(Instant.compared, is_whole=True, is_value=True),
    **dict(helper_readers()),
}


def read_engine(engine: Any) -> list[object]:
    """Return an SQLAlchemy engine's settings and pooled connections, but none that is in use."""
    pool = engine.pool
    kind = type(pool).__name__
    if kind == "AsyncAdaptedQueuePool":
        queue = vars(pool._pool).get("_queue")  # the queue is made on first use
        records = [] if queue is None else [*queue._queue]
    elif kind == "QueuePool":
        records = [*pool._pool.queue]
    elif kind == "NullPool":
        records = []
    else:
        raise UnsupportedState(f"a {kind}")
    parts: list[object] = [
        kind,
        engine.url.render_as_string(),
        dict(engine.get_execution_options()),
    ]
    parts.append(vars(pool).get("_overflow"))  # counts the connections, so that a leak shows
    for each in records:
        parts += each.driver_connection, each.fresh, vars(each).get("info")
        # The times by which the pool decides whether to replace the connection.
        if pool._recycle > -1 or pool._invalidate_time or each._soft_invalidate_time:
            parts.append((each.starttime, pool._invalidate_time, each._soft_invalidate_time))
    return parts


class EngineParts(list[object]):
    """The result of `read_engine` for a global engine, as one program sees that engine."""


def read_closed_connection(connection: Any) -> Iterable[object]:
    """Return the engine of a closed SQLAlchemy connection, and refuse an open connection.

    A closed one is often still held by the variable of a `with` statement.
    """
    if not connection.closed:
        raise UnsupportedState("an open connection of SQLAlchemy")
    return (connection.engine,)


def read_idle_session(session: Any) -> Iterable[object]:
    if session.in_transaction() or session.identity_map or session.new:
        raise UnsupportedState("a session of SQLAlchemy that is in use")
    settings = session.autoflush, session.expire_on_commit, vars(session).get("_close_state")
    return session.bind, vars(session).get("info"), repr(settings)


def read_session_maker(maker: Any) -> Iterable[object]:
    return (maker.kw,)


POOLS_ONLY = "the engines of SQLAlchemy in {} keep no state but the connections in their pools"
ENGINE_READER = Reader(read_engine, is_whole=True, assumption=POOLS_ONLY)
# These readers are keyed by class name, since the package need not be installed. Only the
# fingerprints of `programs/live/planned/fingerprints.py` use them.
LIBRARY_READERS = {
    "frozenlist._frozenlist:FrozenList": Reader(lambda items: (items.frozen, *items)),
    "sqlalchemy.engine.base:Engine": ENGINE_READER,
    f"{__name__}:EngineParts": Reader(iter, is_whole=True, assumption=POOLS_ONLY),
    "sqlalchemy.ext.asyncio.engine:AsyncEngine": Reader(lambda e: (e.sync_engine,), is_whole=True),
    "sqlalchemy.engine.base:Connection": Reader(read_closed_connection, is_whole=True),
    "sqlalchemy.ext.asyncio.engine:AsyncConnection": Reader(
        lambda connection: (connection.sync_connection, connection.sync_engine), is_whole=True
    ),
    "sqlalchemy.orm.session:Session": Reader(read_idle_session, is_whole=True),
    "sqlalchemy.ext.asyncio.session:AsyncSession": Reader(
        lambda session: (session.sync_session,), is_whole=True
    ),
    "sqlalchemy.orm.session:sessionmaker": Reader(read_session_maker, is_whole=True),
    "sqlalchemy.ext.asyncio.session:async_sessionmaker": Reader(read_session_maker, is_whole=True),
}
