"""Call a function of the user's model once for each order in which it may iterate over its sets.

Python's set order is arbitrary, so a check must cover every order. The function, such as a handler
of an immutable node, gets views whose order a `Schedule` controls.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from functools import partial
from typing import Any, NamedTuple

from .identity import MUTABLE, SET, identity, memoize, node_identity
from .set_order import (
    MAX_CACHED_VIEWS,
    Built,
    Enumeration,
    Schedule,
    convert_sets,
    explores_built_sets,
    order_error,
)
from .sets import CHOICE_SETS, PLAIN_SETS, ReadCounter


def node_view(node: Any) -> Any:
    """Return a copy of a node whose sets are views. The copy of an immutable node is cached."""
    kind: Any = type(node)
    is_mutable = MUTABLE in node_identity(node) or kind.__eq__ is object.__eq__
    return convert_sets(node, CHOICE_SETS, is_node=True) if is_mutable else cached_view(node)


cached_view: Callable[[Any], Any] = memoize(
    partial(convert_sets, target=CHOICE_SETS, is_node=True), MAX_CACHED_VIEWS, is_global=True
)


class Orders[T](NamedTuple):
    results: list[T]  # one for each order tried, starting with the sorted order
    is_complete: bool
    places: set[str]  # where a set was ordered, as "file:line"


def try_orders[T](
    call: Callable[[], T],
    is_broadcast: Callable[[list[T]], bool] | None = None,
    built: Built = Built.UNOBSERVED,
) -> Orders[T]:
    """Return the results of `call` under all set orders, or a sample if there are over MAX_ORDERS.

    Only three orders are tried if the loops just send one message to each member, and
    `is_broadcast` confirms this from the three results.
    """
    first = Schedule(built=built)
    results = [first.run(call)]
    if not first.widths:  # no order had to be chosen
        return Orders(results, True, set())
    enumeration = Enumeration(first)
    # Try two more orders to confirm a broadcast. With at most two choices, trying all orders is
    # just as cheap.
    if is_broadcast and first.only_broadcasts() and len(first.widths) > 2:
        probes = [first.variant(is_reversed=True), first.variant(rotation=1)]
        results += [probe.run(call) for probe in probes]
        if all(probe.only_broadcasts() for probe in probes) and is_broadcast(results):
            return Orders(results, True, enumeration.places())
    results += [schedule.run(call) for schedule in enumeration]
    # Two equal sets may iterate differently, so try independent orders too. These results come
    # last, because stored traces refer to results by position.
    if enumeration.met_equal_sets():
        results += results_in_any_order(call, Schedule(separates_equal=True, built=built))
    return Orders(results, enumeration.is_complete, enumeration.places())


def results_in_any_order[T](call: Callable[[], T], first: Schedule) -> Iterator[T]:
    """Yield the result of `call` under the schedule `first`, and then under every other order."""
    yield first.run(call)
    if first.widths:
        yield from (schedule.run(call) for schedule in Enumeration(first))


def call_order_free[T](
    where: str, function: Callable[[Any], T], value: Any, key: Callable[[T], Hashable]
) -> T:
    """Return `function(value)`, after trying it under the orders of the sets that it reads.

    Raises ModelError, naming the call `where`, if `key(result)` differs between the orders.
    """
    if SET not in identity(value):
        return plain_result(where, function, value, key)
    call = partial(function, convert_sets(value, CHOICE_SETS))
    result: T = convert_sets(single_result(where, call, key), PLAIN_SETS)
    return result


def plain_result[T](
    where: str, function: Callable[[Any], T], value: Any, key: Callable[[T], Hashable]
) -> T:
    """Do as `call_order_free` does, for a value that holds no set."""
    counter = ReadCounter()
    result = counter.run(function, value)
    return single_result(where, partial(function, value), key) if counter.members else result


def single_result[T](where: str, call: Callable[[], T], key: Callable[[T], Hashable]) -> T:
    """Return the result of `call`. Raises ModelError if `key(result)` depends on a set's order."""
    results = try_orders(
        call, built=Built.NUMBERS if explores_built_sets() else Built.UNOBSERVED
    ).results
    if results[1:] and len({*map(key, results)}) > 1:
        raise order_error(where, "but must have a single result")
    return results[0]
