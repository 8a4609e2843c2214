"""Run a handler under the orders of its *built sets*, which are not views (`values/sets.py`).

Such a set is made during the call, as `set(self.peers)` is, or is a constant. The call first runs
with the interpreter's orders, which shows whether it iterates over one at all. If so, it runs again
for each order, and the different results become its outcomes.

These orders never cause a refusal, since a model may be right with the interpreter's alone. Where
they cannot become outcomes, the first run counts, and the place gets a warning.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import permutations
from math import prod
from types import FrameType
from typing import Any, Generic, NamedTuple, TypeVar

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.set_slots import listen, plain_iterator, stop_listening
from roamcheck.nodes.values.sets import MAX_PERMUTED, place_of, set_usage

T = TypeVar("T")
MAX_COMBINATIONS = 150  # of the orders in one call: enough for sets of four and three members
# Each combination multiplies the runs that a call needs for its other choices. Beyond this many of
# those, no combination is tried.
MAX_OTHER_RUNS = 50
MAX_RUNS = 1_000  # in all, beyond which the combinations are sampled
BROADCASTS = (Usage.BROADCAST, Usage.SENDING)


class BuiltOrders:
    """One order for each built set, which holds in every run of one call.

    `choices` has the number of each set's order, as the sets are first met. Later ones get
    `default`. With no `choices` at all, the sets keep the interpreter's orders.

    Two things are taken for granted, unless `doubts_all`, because they mostly hold and a model may
    rely on them: equal sets have one order, and so has a set of numbers in every process.
    """

    def __init__(
        self,
        sort_key: Callable[[Any], str],
        choices: tuple[int, ...] | None = None,
        default: int = 0,
        doubts_all: bool = False,
    ) -> None:
        self.sort_key = sort_key
        self.choices = choices
        self.default = default
        self.doubts_all = doubts_all
        self.runs = 0  # one for each sequence of the call's other choices
        self.has_assumed = False  # whether `doubts_all` would make a difference
        self.loops: set[tuple[str, Usage, int]] = set()  # as in `SetOrders`
        self.widths: list[int] = []  # the number of orders of each set
        self.chosen: dict[Hashable, int] = {}
        self.met: dict[Hashable, dict[int, object]] = {}  # in this run: equal sets, by address

    def run(self, function: Callable[..., T], *arguments: Any) -> T:
        """Return `function(*arguments)`, with built sets iterating in these orders."""
        self.runs += 1
        outer = listen(self.arrange)
        try:
            return function(*arguments)
        finally:
            stop_listening(outer)
            self.met.clear()

    def arrange(self, source: Any, frame: FrameType) -> list[Any] | None:
        """Return the members of a set in the chosen order, or None to leave it as it is."""
        if not works_for_model(frame):
            return None
        members = [*plain_iterator(source)]
        usage = set_usage().usage_in(frame, members, is_property=False)
        if usage is Usage.FREE:
            return None
        self.loops.add((place_of(frame), usage, len(members)))
        if self.choices is None:
            return None
        if not self.doubts_all and all(map(has_fixed_hash, members)):
            self.has_assumed = True
            return None
        # Each run has other objects, so a set is known by its content.
        keys = [*map(self.sort_key, members)]
        ranked = sorted(range(len(members)), key=keys.__getitem__)
        content = tuple(sorted(keys))
        equals = self.met.setdefault(content, {})
        equals[id(source)] = source
        self.has_assumed |= len(equals) > 1
        key = content, [*equals].index(id(source)) if self.doubts_all else 0
        if key not in self.chosen:
            position = len(self.widths)
            self.widths.append(order_count(len(members)))
            choice = self.choices[position] if position < len(self.choices) else self.default
            self.chosen[key] = choice % self.widths[-1]
        return [members[ranked[rank]] for rank in nth_order(len(members), self.chosen[key])]

    def alternatives(self) -> Iterator[tuple[int, ...]]:
        """Yield the choices that first differ from these at a set beyond their end."""
        given = self.choices or ()
        taken = (*given, *(0,) * len(self.widths))
        for position in range(len(given), len(self.widths)):
            for option in range(1, self.widths[position]):
                yield (*taken[:position], option)


def works_for_model(frame: FrameType) -> bool:
    """Return whether a frame runs code under test, or the standard library on its behalf."""
    while (origin := origin_of(frame.f_globals)) is Origin.STANDARD and frame.f_back:
        if frame.f_globals.get("__name__") == "abc":  # `isinstance` goes through a set of classes
            return False
        frame = frame.f_back
    return origin.is_checked


def has_fixed_hash(value: object) -> bool:
    if isinstance(value, tuple):
        return all(map(has_fixed_hash, value))
    return type(value) in (int, bool, float)


def order_count(size: int) -> int:
    return len(all_orders(size)) if size <= MAX_PERMUTED else size + 1


def nth_order(size: int, number: int) -> Sequence[int]:
    return all_orders(size)[number] if size <= MAX_PERMUTED else sampled_order(size, number)


def sampled_order(size: int, number: int) -> tuple[int, ...]:
    """Return the sorted order for 0, its reverse for 1, and its rotations up to `size`."""
    ranks = tuple(range(size))
    start = max(number - 1, 0)
    return ranks[::-1] if number == 1 else ranks[start:] + ranks[:start]


@cache
def all_orders(size: int) -> list[tuple[int, ...]]:
    sample = [sampled_order(size, number) for number in range(size + 1)]
    return [*dict.fromkeys([*sample, *permutations(range(size))])]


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
