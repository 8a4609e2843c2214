"""Record where a running asyncio program iterates over a set with several members.

The checker tries only one order of a program's set, and warns if another order could matter. The
source does not show whether a set ever has two members. Nor does a state, since a set may be filled
and emptied within a step. So the iterations are observed as they happen.
"""

from __future__ import annotations

import ast
import asyncio
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache, lru_cache
from itertools import islice
from types import BuiltinMethodType, CodeType, CoroutineType, FrameType
from typing import Any

from roamcheck import native
from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.set_usage import (
    called_name,
    catches,
    has_real_loggers,
    is_logging,
    syntax_at,
)
from roamcheck.nodes.analysis.usage import Iteration
from roamcheck.nodes.guards.set_slots import (
    diverted_iterations,
    listen,
    plain_iterator,
    stop_listening,
)
from roamcheck.nodes.recording import untraced

if native.is_built():
    from roamcheck.native import extension

WATCHES: list[SetWatch] = []  # a stack, with the running step's watch on top


class Sighting:
    """A summary of all iterations that one instruction has made over sets of several members."""

    def __init__(self, code: CodeType, offset: int) -> None:
        self.code = code  # kept, so that its address is not reused
        first, last, _, _ = next(islice(code.co_positions(), offset // 2, None))
        self.first_line = first or code.co_firstlineno
        self.last_line = last or sys.maxsize
        self.is_sortable = True
        self.harmless = Iteration.CANCEL | Iteration.GATHER  # uses in which no order has mattered

    def add(self, members: Sequence[Any]) -> None:
        self.is_sortable = self.is_sortable and is_sortable(members)
        if self.harmless:
            self.harmless &= harmless_purposes(members)


def harmless_purposes(members: Sequence[Any]) -> Iteration:
    """Return the operations on these tasks whose order is irrelevant: CANCEL, GATHER or both."""
    purposes = Iteration(0)
    if not all(issubclass(type(member), asyncio.Task) for member in members):
        return purposes
    # The order of cancellations is irrelevant if at most one task runs code when it is cancelled.
    if sum(map(reacts_to_cancel, members)) <= 1:
        purposes |= Iteration.CANCEL
    # `gather` raises the first exception that it finds, so order matters if two tasks have failed.
    if sum(map(has_failed, members)) <= 1:
        purposes |= Iteration.GATHER
    return purposes


class SetWatch:
    """Collects a `Sighting` for each instruction that iterates over a set in a program's step."""

    def __init__(self) -> None:
        self.sightings: dict[tuple[int, int], Sighting] = {}  # by the code's address, and offset

    @contextmanager
    def applied(self) -> Iterator[None]:
        """Watch one step."""
        if native.is_built():
            extension.divert_function(set.pop, before_pop)  # until the isolation of user code ends
        WATCHES.append(self)
        outer = listen(note_caller)
        try:
            yield
        finally:
            stop_listening(outer)
            WATCHES.remove(self)

    def note(self, members: list[Any], frame: FrameType) -> None:
        key = id(frame.f_code), frame.f_lasti
        if key not in self.sightings:
            self.sightings[key] = Sighting(frame.f_code, frame.f_lasti)
        self.sightings[key].add(members)

    def within(self, file: str, first_line: int, last_line: int) -> list[Sighting]:
        """Return the sightings whose source overlaps these lines."""
        in_file = (each for each in self.sightings.values() if each.code.co_filename == file)
        return [s for s in in_file if s.first_line <= last_line and first_line <= s.last_line]

    def progress(self) -> object:
        return [(each.is_sortable, each.harmless) for each in self.sightings.values()]


def note_caller(members: Any, frame: FrameType) -> None:
    if WATCHES and origin_of(frame.f_globals) is Origin.USER:
        WATCHES[-1].note([*plain_iterator(members)], frame)


def before_pop(members: Any) -> None:
    if WATCHES and set.__len__(members) > 1:
        untraced(note_caller, members, sys._getframe(1))


@cache
def visible_iterations() -> frozenset[Iteration]:
    """Return the kinds of iteration that a `SetWatch` can see. `pop` needs the C extension."""
    # The module name "<probe>" makes the lambda count as user code.
    pop = eval("lambda s: s.pop()", {"__name__": "<probe>"})
    watch = SetWatch()
    with watch.applied():
        pop({1, 2})
    return diverted_iterations() | ({Iteration.POP} if watch.sightings else set())


def is_sortable(members: Sequence[Any]) -> bool:
    """Return whether `sorted` is certain to accept some values, and to leave no ties."""
    kinds = {*map(type, members)}
    if kinds == {tuple} and len({*map(len, members)}) == 1:
        return all(map(is_sortable, zip(*members, strict=True)))
    return kinds in ({str}, {bytes}) or kinds <= {int, float, bool}


def has_failed(task: Any) -> bool:
    return task._state == "CANCELLED" or task._exception is not None


@lru_cache(1024)
def handles_cancel(code: CodeType, file: str, offset: int) -> bool:
    """Return whether the `await` at an offset is in a statement that acts on a cancellation.

    `file` only completes the cache key, since code objects from different files can be equal.
    """
    for node, parents in syntax_at(code, offset):
        while node in parents and not isinstance(node, ast.AsyncFunctionDef):
            match node := parents[node]:
                case ast.With(items) | ast.AsyncWith(items):
                    if any(called_name(item.context_expr) != "timeout" for item in items):
                        return True
                case ast.Try(_, handlers, _, last) | ast.TryStar(_, handlers, _, last):
                    if not all(map(is_logging, last)) or not all(map(lets_cancel_pass, handlers)):
                        return True
        return False
    return catches(code)


def lets_cancel_pass(handler: ast.ExceptHandler) -> bool:
    *logs, last = handler.body
    if all(map(is_logging, logs)) and ast.unparse(last) == "raise":
        return True
    kinds = getattr(handler.type, "elts", [handler.type])
    names = [ast.unparse(kind).rpartition(".")[2] if kind else "" for kind in kinds]
    return all(n == "Exception" or (n.endswith("Error") and "Cancel" not in n) for n in names)


def reacts_to_cancel(task: Any) -> bool:
    """Return whether cancelling a task may run more code, such as an `except` block or a waiter."""
    for callback, _ in task._callbacks or ():
        if type(callback) is not BuiltinMethodType or type(callback.__self__) is not set:
            return True  # only a set's method, such as `tasks.discard`, is harmless
    awaited = task.get_coro()
    while type(awaited) is CoroutineType:
        frame: Any = awaited.cr_frame  # None once it has ended
        is_checked = frame is not None and origin_of(frame.f_globals).is_checked
        if is_checked and handles_cancel(frame.f_code, frame.f_code.co_filename, frame.f_lasti):
            return True
        if is_checked and not has_real_loggers(frame, (ast.Try, ast.TryStar)):
            return True
        awaited = awaited.cr_await
    # The cancellation is passed on to what the task awaits, such as another task.
    is_simple = awaited is None or type(awaited).__name__ == "FutureIter"
    waiter = task._fut_waiter
    return not (is_simple and (waiter is None or type(waiter).__name__ == "Future"))
