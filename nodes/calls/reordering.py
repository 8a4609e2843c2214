"""Rerun a node's handler in the other iteration orders of the sets that it builds.

`built_sets.py` controls those orders. If there are too many combinations of orders, only a sample
is run.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from math import prod
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import ModelError

from .built_sets import BuiltOrders

MAX_COMBINATIONS = 150  # of set orders in a first attempt; sets of four and of three give 144
MAX_RUNS = 1_000  # the total for one call, beyond which the combinations are sampled
MAX_THOROUGH = 6  # the largest set whose orders fit into MAX_RUNS
BROADCASTS = (Usage.BROADCAST, Usage.SENDING)


class Reordering[T]:
    """Runs `call` in many set orders and collects the results. Its exceptions propagate.

    A first attempt has tight limits, since a sample suffices for most large sets. If it does not,
    and `is_thorough`, a second attempt may make up to MAX_RUNS runs.
    """

    def __init__(
        self,
        call: Callable[[BuiltOrders], Sequence[T]],
        key: Callable[[T], Hashable],
        sort_key: Callable[[Any], str],
        is_thorough: bool,
        doubts_all: bool = False,
    ) -> None:
        self.call = call
        self.key = key
        self.orders = partial(BuiltOrders, sort_key, doubts_all=doubts_all)
        self.results: dict[Hashable, T] = {}  # of all orders, by `key`
        self.answers: set[frozenset[Hashable]] = set()  # for each order, its results' keys
        self.loops: set[tuple[str, Usage, int]] = set()
        self.has_assumed = False
        self.is_sample = False  # whether the present attempt has met a set that is too large
        self.is_complete = self.try_few_orders()
        if is_thorough and not self.is_complete and (self.varies or self.unknown_places()):
            self.is_complete = self.try_many_orders()

    @property
    def varies(self) -> bool:
        return len(self.answers) > 1

    def run(self, choices: tuple[int, ...] = (), default: int = 0) -> BuiltOrders:
        orders = self.orders(choices, default)
        found = [(self.key(result), result) for result in self.call(orders)]
        for key, result in found:
            self.results.setdefault(key, result)
        self.answers.add(frozenset(key for key, _ in found))
        self.loops |= orders.loops
        self.has_assumed |= orders.has_assumed
        self.is_sample |= orders.is_sample
        return orders

    def try_few_orders(self) -> bool:
        """Run the call in each combination of set orders. Return False if only a sample was run."""
        first = self.run()
        # Shortcut for loops that only send messages: try a reversed and a rotated order. If the
        # results stay the same, skip the remaining orders.
        if prod(first.widths) > 2 and self.only_broadcasts():
            self.run(default=1)
            self.run(default=2)
            if not self.varies and self.only_broadcasts():
                return True
        if self.try_alternatives(first, MAX_COMBINATIONS):
            return not self.is_sample
        largest = max((size for _, _, size in self.loops), default=0)
        for number in range(min(largest, MAX_COMBINATIONS)):
            self.run(default=number + 1)
        return False

    def try_many_orders(self) -> bool:
        """Run every order if that fits into the limits. Otherwise keep the sample's results."""
        sample = {**self.results}
        self.orders = partial(self.orders, most_permuted=MAX_THOROUGH)
        self.is_sample = False
        first = self.run()
        if not self.is_sample and self.try_alternatives(first, MAX_RUNS) and not self.is_sample:
            return True
        self.results = sample
        return False

    def try_alternatives(self, first: BuiltOrders, most_orders: int) -> bool:
        """Run the orders other than `first`, and return whether they have fitted the limits."""
        limit = min(most_orders, MAX_RUNS // max(first.runs, 1))
        if prod(first.widths) > limit:
            return False
        pending = [*first.alternatives()]
        for choices in pending:  # the list grows during the loop
            pending += self.run(choices).alternatives()
            # Each distinct answer is a branch of the search.
            if len(pending) > limit or len(self.answers) > MAX_COMBINATIONS:
                return False
        return True

    def has_missed(self, native: BuiltOrders) -> bool:
        """Return whether no order has repeated a read of the first run, as if a memo answered."""
        places = {place for place, _, _ in self.loops}
        return self.is_complete and not native.own_places <= places

    def only_broadcasts(self) -> bool:
        return all(usage in BROADCASTS for _, usage, _ in self.loops)

    def unknown_places(self) -> set[str]:
        """Return the loops for which a sample proves too little.

        For an aggregate such as `max`, or a broadcast, it would have shown any effect of order.
        """
        return {place for place, usage, _ in self.loops if usage is Usage.UNKNOWN}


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
    is_thorough: bool,
) -> Reordered[T]:
    """Return a call's results in all orders of its built sets, and the lines to warn about.

    `seen` records the first run, which used the interpreter's orders and gave `native`. `call`
    returns a handler's exception as one of its results, and no results if the handler defers.
    """
    places = {place for place, _, _ in seen.loops}
    given_up = Reordered(native, places, set())
    if 2 * seen.runs > MAX_RUNS:  # each order repeats all the runs that other choices need
        return given_up
    reordering = partial(Reordering, call, key, seen.sort_key, is_thorough)
    try:
        tried = reordering()
    except ModelError:
        return given_up
    if tried.has_missed(seen) or (
        tried.varies and (not may_branch or frozenset() in tried.answers)
    ):
        return given_up
    # Trying all orders should reproduce the first run's results (`native`). If one is missing, our
    # iterator has changed the handler's behaviour, e.g. because the node stores it.
    lost = [result for result in native if key(result) not in tried.results]
    is_sample = tried.varies and not tried.is_complete
    if lost and (not is_sample or any(isinstance(result, Exception) for result in lost)):
        return given_up
    results = [*tried.results.values()]
    widest = tried
    if tried.has_assumed and not is_sample:
        try:
            widest = reordering(doubts_all=True)
        except ModelError:
            return Reordered(results, places, set())
    if is_sample or not widest.answers <= tried.answers:
        return Reordered(results, {place for place, _, _ in widest.loops} | places, set())
    return Reordered(results, set(), set() if widest.is_complete else widest.unknown_places())
