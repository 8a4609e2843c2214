"""Give each simulated pool thread its own `threading.local` values, within one real thread.

The checker runs a program's jobs in its own thread, so they would all see the same thread-local
values. We cannot swap all those values before a job: Python has no list of the `local` objects, and
the checker's own must stay. So while a job runs, each attribute access on a `local` goes to
`access`, which swaps in the values of the job's thread. This is done by patching the type's C
slots, as in `set_slots.py`.

The search chooses which thread of a pool runs a job. To save states, it chooses only when the job
does something that depends on its thread.
"""

from __future__ import annotations

import ctypes
import gc
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from itertools import count
from threading import local
from types import FrameType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import Origin, module_origin
from roamcheck.nodes.class_node import handler_effects
from roamcheck.nodes.support.inspection import thread_dict
from roamcheck.nodes.support.redirection import type_modified
from roamcheck.nodes.values.set_slots import slot_field, slot_function

from .fidelity import is_faithful
from .frames import is_program_code, module_of, running_frames
from .refusals import RUNNING

MAX_THREADS = 2  # per pool; with two, any two jobs can share a thread or not
FEW_THREADS = f"the jobs of {{}} run in at most {MAX_THREADS} threads of each pool"
THREAD_NAMES = ("first thread", "second thread")  # the labels of the choice in a trace
# Each entry is (slot number, position in a type object, donor slot number). The slot gets the
# donor's C function, which has the same signature and calls a method in `LENT`.
SLOTS = ((58, 16, 76), (69, 17, 55))  # tp_getattro from `@=`, and tp_setattro from tp_descr_set
[NAMESPACE] = gc.get_referents(vars(local))  # the writable dict behind `vars(local)`


class Diversion(NamedTuple):
    kind: type  # kept, so that the field's memory is not freed
    field: ctypes.c_void_p
    original: int | None
    replacement: int


DIVERTED: list[Diversion] = []  # empty unless a job is running


class PoolThread:
    """A simulated pool thread, made once a job uses thread-local values or a thread's identity."""

    def __init__(self, pool: Any, number: int) -> None:
        self.pool = pool
        self.number = number  # from 1, and distinct within a program
        self.values: list[tuple[local, dict[str, Any]]] = []


def running_worker() -> PoolThread | None:
    """Return the running job's thread, choosing it on first use. None means the loop's thread."""
    if RUNNING.job is None or not is_faithful():
        return None
    job = RUNNING.job.job
    if job.worker is not None:
        chosen: PoolThread = job.worker
        return chosen
    loop = job.loop
    known: list[PoolThread] = [each for each in loop.workers if each.pool is job.pool]
    if known and job.executor._max_workers > MAX_THREADS:
        job.assume(FEW_THREADS)
    names = THREAD_NAMES[: min(len(known) + 1, job.executor._max_workers)]
    position = names.index(handler_effects("job").select(names)) if len(names) > 1 else 0
    if position < len(known):
        job.worker = known[position]
        return known[position]
    # The threads of a pool end once it has been shut down, and has no more jobs.
    busy = [each.pool for each in loop.jobs]
    alive = [each for each in loop.workers if not each.pool._shutdown or each.pool in busy]
    number = next(n for n in count(1) if all(each.number != n for each in alive))
    worker = PoolThread(job.pool, number)
    job.worker = worker
    loop.workers = (*alive, worker)
    if known and (
        initializer := job.initializer()
    ):  # a pool's first thread ran the initializer when its first job began
        initializer()
    return worker


def access(operation: Callable[..., Any], storage: local, name: str, *value: object) -> Any:
    """Get, set or delete an attribute, among the values of the running job's thread."""
    caller = sys._getframe(2)
    # Leave anyio's own thread-locals alone: they last for one job, and `jobs.py` sets them.
    is_own = is_program_code(caller) and not module_of(caller).startswith("anyio.")
    worker = running_worker() if is_own else None
    with undiverted():
        if worker is None:
            return operation(storage, name, *value)
        values = next((values for each, values in worker.values if each is storage), None)
        if values is None:
            values = {}
            worker.values.append((storage, values))
            # A new `local`: run `__init__` for the loop's thread too.
            if is_under_construction(storage, caller):
                initialize(storage)
            else:
                with holding(storage, values):
                    initialize(storage)
        if operation is getattr and name == "__dict__":
            return values
        with holding(storage, values):
            return operation(storage, name, *value)


@contextmanager
def holding(storage: local, values: dict[str, Any]) -> Iterator[None]:
    """Put a worker's `values` into `storage` during the block, then save their changes."""
    real = thread_dict(storage)
    of_loop = real.copy()
    real.clear()
    real.update(values)
    try:
        yield
    finally:
        values.clear()
        values.update(real)
        real.clear()
        real.update(of_loop)


def initialize(storage: local) -> None:
    """Call a subclass's `__init__` with the original arguments, as each new thread does."""
    parts = gc.get_referents(storage)  # no attribute shows the original arguments
    kind = type(storage)
    if kind.__init__ is not local.__init__:
        # A subclass's own fields come first. The keywords, if any, follow the arguments.
        position = max(n for n, part in enumerate(parts) if type(part) is tuple)
        following = parts[position + 1]
        has_keywords = type(following) is dict and all(type(key) is str for key in following)
        kind.__init__(storage, *parts[position], **(following if has_keywords else {}))


def is_under_construction(storage: local, caller: FrameType) -> bool:
    code = getattr(type(storage).__init__, "__code__", None)
    return any(frame.f_code is code for frame in running_frames(caller))


# The methods that the borrowed slot functions call. `local` has them only while a job runs.
LENT: dict[str, Callable[..., Any]] = {
    "__imatmul__": lambda storage, name: access(getattr, storage, name),
    "__set__": lambda storage, name, value: access(setattr, storage, name, value),
    "__delete__": lambda storage, name: access(delattr, storage, name),
}


@cache
def lent_functions() -> dict[int, int]:
    """Return the address of each replacement C function, by its slot's position in a type object.

    The result is empty if this Python lays out its types differently.
    """
    lender = type("Lender", (), LENT)
    if any(slot_field(local, word).value != slot_function(local, slot) for slot, word, _ in SLOTS):
        return {}
    return {word: slot_function(lender, lending) for _, word, lending in SLOTS}


def program_classes(kind: type = local) -> Iterator[type]:
    """Yield `local` and its subclasses, except the checker's. Each has C slots to redirect."""
    if module_origin(kind.__module__) is not Origin.CHECKER:
        yield kind
        subclasses: list[type] = type.__subclasses__(kind)
        for subclass in subclasses:
            yield from program_classes(subclass)


def divert() -> None:
    NAMESPACE.update(LENT)
    type_modified(local)
    for kind in dict.fromkeys(program_classes()):
        for word, address in lent_functions().items():
            field = slot_field(kind, word)
            DIVERTED.append(Diversion(kind, field, field.value, address))
            field.value = address


def restore() -> None:
    for each in DIVERTED:
        each.field.value = each.original
    DIVERTED.clear()
    for name in LENT:
        NAMESPACE.pop(name, None)
    type_modified(local)


@contextmanager
def own_thread_locals() -> Iterator[None]:
    """Give a job its thread's `threading.local` values during the block.

    Blocks may nest, since a job that waits for another job runs it.
    """
    if DIVERTED:
        yield
        return
    unguarded = handler_effects("job").unguarded
    try:
        unguarded(divert)
        yield
    finally:
        unguarded(restore)


@contextmanager
def undiverted() -> Iterator[None]:
    try:
        for each in DIVERTED:
            each.field.value = each.original
        yield
    finally:
        for each in DIVERTED:
            each.field.value = each.replacement
