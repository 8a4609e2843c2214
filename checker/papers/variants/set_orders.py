"""Make a user's variant of a protocol iterate over sets in the same order in every process.

The order of a built-in set follows PYTHONHASHSEED, which cannot be chosen under the API, pytest or
Spark. And a step of a scenario has only one outcome. So the variant reads each set in sorted order.
A call that has read one is repeated in the other orders, and a different result is a doubt.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import partial
from types import FrameType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.guards.functions import FunctionGuards
from roamcheck.nodes.support.per_thread import PerThread
from roamcheck.nodes.values.identity import canonical, identity
from roamcheck.nodes.values.set_order import Built, Enumeration, Schedule
from roamcheck.nodes.values.set_slots import outdate_caches, plain_iterator
from roamcheck.nodes.values.sets import usage_of, works_for_model
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.rules import Reaction

ONE_ORDER = (
    "the order of a set at {} changes a result, but only its sorted order is checked; iterate over"
    " sorted(...) to state that order"
)
RETURNED = PerThread[object]()  # the latest set that a function of the user's has returned


class SortedOrders(Schedule):
    """Orders the sets that a variant's call reads. Without choices, the order is sorted."""

    def on_set_read(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        if not (is_from_user(source, frame) if is_bundled(frame) else works_for_model(frame)):
            return None
        members = [*plain_iterator(source)]
        usage = usage_of(frame, members, read)
        if usage is Usage.FREE:
            return None
        outdate_caches(frame)
        return self.ordered(source, members, usage, frame)

    def sort_key(self, member: Any) -> Any:
        return canonical(member)

    def key(self, source: Any, members: list[Any]) -> Hashable:
        return id(source), *map(id, members)


def is_bundled(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith(roles.SPEC)


def is_from_user(source: Any, frame: FrameType) -> bool:
    """Return whether a set that a bundled function reads has come from the user's code.

    That code may have returned it, or passed it in. No result depends on the order of the others.
    """
    if source is RETURNED.value:
        return True
    while frame.f_back and is_bundled(frame.f_back):
        frame = frame.f_back
    if frame.f_back is None or not works_for_model(frame.f_back):
        return False
    code = frame.f_code
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    return any(frame.f_locals.get(name) is source for name in parameters)


class VariantOrders:
    """Runs the calls of one variant. `unrecorded` makes a call without leaving any record of it."""

    def __init__(self, guards: FunctionGuards, unrecorded: Callable[..., Any]) -> None:
        self.guards = guards
        self.unrecorded = unrecorded
        self.is_running = False
        self.sorted = SortedOrders(built=Built.NUMBERS)  # reused until a call reads a set
        self.repeats = 0
        self.doubted: set[str] = set()

    def run[T](self, function: Callable[..., T], *arguments: Any) -> T:
        """Return `function(*arguments)`, with sorted sets.

        Only the outermost call is repeated: a helper may return a list in a set's order, as long as
        the handler's result is the same.
        """
        if self.is_running:
            result = function(*arguments)
            if issubclass(type(result), set | frozenset):
                RETURNED.value = result
            return result
        first = self.sorted
        self.is_running = True
        try:
            result = first.run(function, *arguments)
            if first.loops and not self.doubted.issuperset(p for p, _, _ in first.loops):
                call = partial(function, *arguments)
                self.guards.repeat(self.unrecorded, (self.compare, first, call, result))
            return result
        finally:
            self.is_running = False
            if first.loops:
                self.sorted = first.variant()

    def compare(self, first: Schedule, call: Callable[[], object], result: object) -> None:
        """Repeat a call in other orders than `first`, and doubt its places if a result differs."""
        expected = result_key(result)
        for schedule in self.others(first):
            try:
                is_same = result_key(schedule.run(call)) == expected
            except RoamcheckError, MemoryError:
                raise
            except Exception:
                is_same = False
            if not is_same:
                self.doubted.update(place for place, _, _ in first.loops)
                return

    def others(self, first: Schedule) -> Iterable[Schedule]:
        if not self.guards.samples_set_orders:
            return Enumeration(first)
        # A hunt remembers no results, so it spreads the orders over its calls.
        self.repeats += 1
        rotation, is_forward = divmod(self.repeats - 1, 2)
        return [first.variant(rotation=rotation + is_forward, is_reversed=not is_forward)]

    def warnings(self) -> Iterator[CodedWarning]:
        for place in sorted(self.doubted):
            yield CodedWarning(Code.SET_ORDER, ONE_ORDER.format(place))


def result_key(result: Any) -> str:
    """Encode a call's result. The order of sends to different nodes is no part of any state."""
    if type(result) in (Reaction, ClientReaction):
        result = result[0], sorted(result[1], key=lambda send: str(send[0]))
    return identity(result)
