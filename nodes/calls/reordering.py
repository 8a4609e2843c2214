"""Repeat a call that has iterated over built sets, in their other orders; see `built_sets.py`."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from math import prod
from typing import Any, Generic, NamedTuple, TypeVar

from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.sets import MAX_PERMUTED

from .built_sets import BuiltOrders

T = TypeVar("T")
MAX_COMBINATIONS = 150  # of the orders in one call: enough for sets of four and three members
# Each combination multiplies the runs that a call needs for its other choices. Beyond this many of
# those, no combination is tried.
MAX_OTHER_RUNS = 50
MAX_RUNS = 1_000  # in all, beyond which the combinations are sampled
BROADCASTS = (Usage.BROADCAST, Usage.SENDING)


class Reordering(Generic[T]):
    """The results of one call under many orders. Raises what `call` does."""

    def __init__(
        self,
        call: Callable[[BuiltOrders], Sequence[T]],
        key: Callable[[T], Hashable],
        sort_key: Callable[[Any], str],
        doubts_all: bool = False,
    ) -> None:
        self.call = call
        self.key = key
        self.sort_key = sort_key
        self.doubts_all = doubts_all
        self.results: dict[Hashable, T] = {}  # of all orders, by `key`
        self.answers: set[frozenset[Hashable]] = set()  # the keys that one order gives
        self.loops: set[tuple[str, Usage, int]] = set()
        self.has_assumed = False
        self.is_complete = self.try_orders()

    def run(self, choices: tuple[int, ...] = (), default: int = 0) -> BuiltOrders:
        orders = BuiltOrders(self.sort_key, choices, default, self.doubts_all)
        found = [(self.key(result), result) for result in self.call(orders)]
        for key, result in found:
            self.results.setdefault(key, result)
        self.answers.add(frozenset(key for key, _ in found))
        self.loops |= orders.loops
        self.has_assumed |= orders.has_assumed
        return orders

    def try_orders(self) -> bool:
        """Run the call in each combination of orders, or in a sample. Return whether in each."""
        first = self.run()
        # If a loop sends the same after a reversal and a rotation, no member's place matters.
        if prod(first.widths) > 2 and self.only_broadcasts():
            self.run(default=1)
            self.run(default=2)
            if len(self.answers) == 1 and self.only_broadcasts():
                return True
        limit = min(MAX_COMBINATIONS, MAX_RUNS // max(first.runs, 1))
        if prod(first.widths) <= limit:
            pending = [*first.alternatives()]
            for choices in pending:  # the list grows during the loop
                pending += self.run(choices).alternatives()
                if len(pending) > limit:
                    break
            else:
                return self.largest_size() <= MAX_PERMUTED
        for number in range(min(self.largest_size(), MAX_COMBINATIONS)):
            self.run(default=number + 1)
        return False

    def only_broadcasts(self) -> bool:
        return all(usage in BROADCASTS for _, usage, _ in self.loops)

    def largest_size(self) -> int:
        return max((size for _, _, size in self.loops), default=0)


class Reordered(NamedTuple, Generic[T]):
    results: Sequence[T]
    doubted: set[str]  # the places at which an order was seen to matter, but not all are explored
    unsettled: set[str]  # those at which at most a sample of the orders has run, and showed nothing


def in_built_orders(
    call: Callable[[BuiltOrders], Sequence[T]],
    key: Callable[[T], Hashable],
    seen: BuiltOrders,
    native: Sequence[T],
    may_branch: bool,
) -> Reordered[T]:
    """Return the outcomes of a call that gave `native` under the interpreter's orders, `seen`.

    `call` returns an exception of the handler among its results, and none if it defers.
    """
    places = {place for place, _, _ in seen.loops}
    if seen.runs > MAX_OTHER_RUNS:
        return Reordered(native, set(), places)
    given_up = Reordered(native, places, set())
    try:
        tried = Reordering(call, key, seen.sort_key)
    except ModelError:
        return given_up
    varies = len(tried.answers) > 1
    if varies and (not may_branch or frozenset() in tried.answers):
        return given_up
    # Only a sample may lack the interpreter's result. Otherwise the iterator itself makes a
    # difference, as when the set changes during the loop.
    lost = [result for result in native if key(result) not in tried.results]
    is_sample = varies and not tried.is_complete
    if lost and (not is_sample or any(isinstance(result, Exception) for result in lost)):
        return given_up
    results = [*tried.results.values()]
    widest = tried
    if tried.has_assumed:
        try:
            widest = Reordering(call, key, seen.sort_key, doubts_all=True)
        except ModelError:
            return Reordered(results, places, set())
    if is_sample or not widest.answers <= tried.answers:
        return Reordered(results, {place for place, _, _ in widest.loops | seen.loops}, set())
    # Where the result of a fold or a broadcast depends on the order, the sample shows it.
    unknown = {place for place, usage, _ in widest.loops if usage is Usage.UNKNOWN}
    return Reordered(results, set(), set() if widest.is_complete else unknown)


def results_in_all_orders(
    call: Callable[[BuiltOrders], Sequence[T]], sort_key: Callable[[Any], str]
) -> list[T]:
    """Return every result among which `in_built_orders` selects."""
    seen = BuiltOrders(sort_key)
    native = call(seen)
    if seen.loops and seen.runs <= MAX_OTHER_RUNS:
        with suppress(ModelError):
            return [*Reordering(call, id, sort_key).results.values(), *native]
    return [*native]
