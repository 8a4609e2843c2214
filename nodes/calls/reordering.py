"""Rerun a node's handler in the other iteration orders of the sets that it builds.

`built_sets.py` controls those orders. If there are too many combinations of orders, only a sample
is run.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from math import prod
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.sets import MAX_PERMUTED

from .built_sets import BuiltOrders

MAX_COMBINATIONS = 150  # of set orders per call; a set of four and a set of three give 144
# Choices such as `choose` already make a handler run several times. If it runs more often than
# this, no other set order is tried, since each order would repeat all those runs.
MAX_OTHER_RUNS = 50
MAX_RUNS = 1_000  # the total for one call, beyond which the combinations are sampled
BROADCASTS = (Usage.BROADCAST, Usage.SENDING)


class Reordering[T]:
    """Runs `call` in many set orders and collects the results. Its exceptions propagate."""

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
        self.answers: set[frozenset[Hashable]] = set()  # for each order, its results' keys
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
        """Run the call in each combination of set orders. Return False if only a sample was run."""
        first = self.run()
        # Shortcut for loops that only send messages: try a reversed and a rotated order. If the
        # results stay the same, skip the remaining orders.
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


class Reordered[T](NamedTuple):
    results: Sequence[T]
    doubted: set[str]  # source lines where order mattered, but not all orders are explored
    unsettled: set[str]  # source lines where not all orders were run, and no difference was seen


def in_built_orders[T](
    call: Callable[[BuiltOrders], Sequence[T]],
    key: Callable[[T], Hashable],
    seen: BuiltOrders,
    native: Sequence[T],
    may_branch: bool,
) -> Reordered[T]:
    """Return a call's results in all orders of its built sets, and the lines to warn about.

    `seen` records the first run, which used the interpreter's orders and gave `native`. `call`
    returns a handler's exception as one of its results, and no results if the handler defers.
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
    # Trying all orders should reproduce the first run's results (`native`). If one is missing, our
    # iterator has changed the handler's behaviour, e.g. because the loop modifies the set.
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
    # If orders were only sampled, warn only of loops of an unknown kind. For an aggregate such as
    # `max`, or a broadcast, the sample would have shown any effect of order.
    unknown = {place for place, usage, _ in widest.loops if usage is Usage.UNKNOWN}
    return Reordered(results, set(), set() if widest.is_complete else unknown)
