"""Collect the results of a frozen node's handler, or of a move, under every order of its sets."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from functools import partial
from typing import Any, Generic, NamedTuple

from .identity import MUTABLE, SET, identity, memoize, node_identity
from .set_order import MAX_CACHED_VIEWS, Enumeration, Schedule, T, convert_sets, order_error
from .sets import CHOICE_SETS, PLAIN_SETS


def node_view(node: Any) -> Any:
    """Return a node whose sets are views. An immutable one is converted once for all inputs."""
    kind: Any = type(node)
    is_mutable = MUTABLE in node_identity(node) or kind.__eq__ is object.__eq__
    return convert_sets(node, CHOICE_SETS, is_node=True) if is_mutable else cached_view(node)


cached_view: Callable[[Any], Any] = memoize(
    partial(convert_sets, target=CHOICE_SETS, is_node=True), MAX_CACHED_VIEWS, is_global=True
)


class Orders(NamedTuple, Generic[T]):
    results: list[T]  # the first is that of the sorted order
    is_complete: bool
    places: set[str]  # where a set was ordered, as "file:line"


def try_orders(
    call: Callable[[], T], is_broadcast: Callable[[list[T]], bool] | None = None
) -> Orders[T]:
    """Return the result of `call` under each set iteration order; a sample beyond MAX_ORDERS.

    If its loops only send one message per member, and `is_broadcast` confirms that from the results
    of three orders, the other orders are skipped.
    """
    first = Schedule()
    results = [first.run(call)]
    if not first.widths:  # no order had to be chosen
        return Orders(results, True, set())
    enumeration = Enumeration(first)
    # With one or two choices, trying every order is no dearer than the two probes.
    if is_broadcast and first.only_broadcasts() and len(first.widths) > 2:
        probes = [Schedule(is_reversed=True), Schedule(rotation=1)]
        results += [probe.run(call) for probe in probes]
        if all(probe.only_broadcasts() for probe in probes) and is_broadcast(results):
            return Orders(results, True, enumeration.places())
    results += [schedule.run(call) for schedule in enumeration]
    # Equal sets may have been built differently. These results come last, to keep the numbers of
    # the others.
    if enumeration.met_equal_sets():
        results += results_in_any_order(call, Schedule(separates_equal=True))
    return Orders(results, enumeration.is_complete, enumeration.places())


def results_in_any_order(call: Callable[[], T], first: Schedule) -> Iterator[T]:
    """Yield the result of `call` under the schedule `first`, and under each that follows it."""
    yield first.run(call)
    if first.widths:
        yield from (schedule.run(call) for schedule in Enumeration(first))


def call_order_free(
    where: str, function: Callable[[Any], T], value: Any, key: Callable[[T], Hashable]
) -> T:
    """Return `function(value)`, after trying it under the iteration orders of the sets in `value`.

    Raises ModelError, naming the call `where`, if `key(result)` differs between the orders.
    """
    if SET not in identity(value):
        return function(value)
    call = partial(function, convert_sets(value, CHOICE_SETS))
    result: T = convert_sets(single_result(where, call, key), PLAIN_SETS)
    return result


def single_result(where: str, call: Callable[[], T], key: Callable[[T], Hashable]) -> T:
    """Return the result of a call on views. Raises ModelError if its `key` depends on order."""
    results = try_orders(call).results
    if results[1:] and len({*map(key, results)}) > 1:
        raise order_error(where, "but must have a single result")
    return results[0]
