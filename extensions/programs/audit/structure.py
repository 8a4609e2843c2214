"""Split coroutines, tasks and other asyncio objects into parts that the audit can compare.

The audit checks a search by comparing live programs, part by part, with the search's states. A
*reader* is a function that returns an object's hidden parts by name, such as a coroutine's
variables. The names appear in the report of a difference. A class's `Shape` lists its readers.

The search builds its states with the `Freezer` of `nodes/objects/`, which has its own readers. The
readers here are written independently, in order to test the search's. Only readers that define when
two states are equal are shared, such as the one for a clock reading's distance from now.

Importing this module imports asyncio.
"""

from __future__ import annotations

import asyncio
import gc
import weakref
from collections.abc import Callable
from contextvars import Context, ContextVar
from functools import partial
from types import AsyncGeneratorType, BuiltinMethodType, CoroutineType, FrameType
from typing import Any

from roamcheck.checker.core.live.structure import Shape, shape_of
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.support.inspection import is_a
from roamcheck.programs.mounting import DISK_READERS
from roamcheck.programs.runtime.readers import READERS as FREEZER_READERS
from roamcheck.programs.runtime.readers import Reader
from roamcheck.programs.runtime.sockets.tls import TLS_READERS

SHARED_READERS = FREEZER_READERS | DISK_READERS | TLS_READERS
LOOP_PACKAGES = ("asyncio", "_asyncio", "_contextvars")
FUTURE_FIELDS = ("_state", "_result", "_exception", "_cancel_message", "_log_traceback")
# The names of asyncio's unexported C types. An instance only refers to the task, future or
# coroutine that it serves.
HELPERS = ("TaskStepMethWrapper", "FutureIter", "coroutine_wrapper", "async_generator_asend")


def read_frame(frame: FrameType | None, awaited: object) -> dict[str, Any]:
    """Return where a coroutine is suspended, and its variables. A finished one has no frame.

    `awaited` is what it waits on. Names in parentheses cannot clash with those of variables.
    """
    if frame is None:
        return {}
    position = {"(code)": frame.f_code, "(line)": frame.f_lineno, "(instruction)": frame.f_lasti}
    return {**position, "(awaited)": awaited, **frame.f_locals}


def read_future(future: Any) -> dict[str, Any]:
    """Return a future's outcome, its callbacks, and any attributes that were set on it."""
    parts = {name: getattr(future, name) for name in FUTURE_FIELDS}
    # A C future has no `__dict__`, yet it takes attributes.
    state = object.__getstate__(future)
    # With `__slots__`, the state is a pair, whose first item has the ordinary attributes.
    attributes: Any = state[0] if isinstance(state, tuple) else state
    return {**parts, "_callbacks": future._callbacks or [], **(attributes or {})}


def read_task(task: Any) -> dict[str, Any]:
    """Return the parts that a task has beyond those of a future.

    They are its coroutine, the future that it awaits, its pending and requested cancellations, and
    its context. Each affects what the task does next.
    """
    return {
        "_coro": task._coro,
        "_fut_waiter": task._fut_waiter,
        "_must_cancel": task._must_cancel,
        "cancelling()": asyncio.Task.cancelling(task),
        "get_context()": asyncio.Task.get_context(task),
    }


def read_helper(helper: object) -> dict[str, Any]:
    """Return what an instance of one of the `HELPERS` types refers to. It has no attributes."""
    return {"(parts)": gc.get_referents(helper)}


def read_whole(reader: Reader, value: object) -> dict[str, Any]:
    """Return the parts that make up a value's whole state, according to the search's `reader`."""
    return {"(compared as)": tuple(reader.read(value))}


READERS: dict[type, Callable[[Any], dict[str, Any]]] = {
    CoroutineType: lambda coroutine: read_frame(coroutine.cr_frame, coroutine.cr_await),
    AsyncGeneratorType: lambda generator: read_frame(generator.ag_frame, generator.ag_await),
    BuiltinMethodType: lambda method: {"__name__": method.__name__, "__self__": method.__self__},
    asyncio.Future: read_future,
    asyncio.Task: read_task,
    Context: lambda context: {f"({variable.name})": context[variable] for variable in context},
    ContextVar: lambda variable: {"name": variable.name},
    weakref.ref: lambda reference: {"(target)": weakref.ref.__call__(reference)},
}


def are_redefined(*values: Any) -> bool:
    """Return whether two values are, or are instances of, distinct classes with the same name.

    That happens when two copies of a program each define the class.
    """
    one, other = (value if is_a(value, type) else type(value) for value in values)
    return one is not other and one.__qualname__ == other.__qualname__


@class_cache
def program_shape(kind: Any) -> Shape:
    """Return the `Shape` by which to compare instances of `kind`, with the readers for asyncio.

    In a `Shape`, `is_mutable` means that it matters which references share an instance, as for a
    future. `is_value` means that instances are compared by `==`, without the readers.
    """
    shape = shape_of(kind)
    # If one of the search's readers returns the object's whole state (`is_whole`), use it alone. Do
    # not compare items or attributes.
    for base in kind.__mro__:
        if (reader := SHARED_READERS.get(base)) and reader.is_whole:
            return Shape(
                container=None,
                readers=(partial(read_whole, reader),),
                slots=(),
                derived=frozenset(),
                is_mutable=False,
                is_value=False,
                has_attributes=False,
            )
    readers = [READERS[base] for base in kind.__mro__ if base in READERS]
    if kind.__name__ in HELPERS:
        readers.append(read_helper)
    # Avoid `==` for asyncio's classes: it compares addresses, such as a `TimerHandle`'s callback.
    is_of_loop = str(kind.__module__).partition(".")[0] in LOOP_PACKAGES
    return shape._replace(
        readers=(*shape.readers, *readers),
        is_mutable=shape.is_mutable or issubclass(kind, asyncio.Future),
        is_value=shape.is_value and not readers and not is_of_loop,
    )
