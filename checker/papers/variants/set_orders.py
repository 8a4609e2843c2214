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

from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.guards.functions import FunctionGuards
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


class SortedOrders(Schedule):
    """Orders every set that a variant's call reads. Without choices, the order is sorted."""

    def hear(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        # A bundled function may have got the set from the user's.
        is_bundled = str(frame.f_globals.get("__name__")).startswith("roamcheck.spec.")
        if not is_bundled and not works_for_model(frame):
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


class VariantOrders:
    """Runs the calls of one variant. `unrecorded` makes a call without leaving any record of it."""

    def __init__(self, guards: FunctionGuards, unrecorded: Callable[..., Any]) -> None:
        self.guards = guards
        self.unrecorded = unrecorded
        self.is_running = False
        self.repeats = 0
        self.doubted: set[str] = set()

    def run[T](self, function: Callable[..., T], *arguments: Any) -> T:
        """Return `function(*arguments)`, with sorted sets.

        Only the outermost call is repeated: a helper may return a list in a set's order, as long as
        the handler's result is the same.
        """
        if self.is_running:
            return function(*arguments)
        call = partial(function, *arguments)
        first = SortedOrders(built=Built.NUMBERS)
        self.is_running = True
        try:
            result = first.run(call)
            if first.widths and not self.doubted.issuperset(p for p, _, _ in first.loops):
                self.guards.repeat(self.unrecorded, (self.compare, first, call, result))
            return result
        finally:
            self.is_running = False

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
