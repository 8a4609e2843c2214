"""Warn if a property's verdict in a random run depends on the order of a set such as `net.links`.

An exhaustive check calls a property with up to 120 orders of a set, and warns if there are more.
That rule would warn in nearly every random run, since even a triangle's six directed links have 720
orders. This module instead repeats some calls in a few orders, and warns only if their verdicts
differ.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, cast

from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.calls.built_sets import sampled_order, works_for_model
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.values.sets import ORDERS, SetOrders, place_of, set_usage

MAX_ROTATED = 12  # the directed links of four nodes; a larger set is costly, so is only reversed


class SampledOrders:
    """Makes a property iterate over each set in the order `sampled_order(size, number)`.

    This is much cheaper than a `Schedule`.
    """

    def __init__(self, number: int) -> None:
        self.number = number
        self.places: set[str] = set()
        self.orders: dict[frozenset[Any], list[Any]] = {}

    def iterate(
        self, source: Any, members: list[Any], caller: FrameType, is_loop: bool
    ) -> Iterator[Any]:
        if not works_for_model(caller):
            return iter(members)
        if is_loop and set_usage().usage_in(caller, members, is_property=True) is Usage.FREE:
            return iter(members)
        self.places.add(place_of(caller))
        content = frozenset(map(id, members))
        if content not in self.orders:  # the entry keeps the members alive, so no id is reused
            members.sort(key=identity)
            ranks = sampled_order(len(members), self.number)
            self.orders[content] = [members[rank] for rank in ranks]
        return iter(self.orders[content])

    def on_derived(self, result: Any, source: Any) -> None:
        """Do nothing: sets are identified by their members here, not by their origin."""

    def verdict(self, call: Callable[[], bool | str]) -> bool | None:
        """Return whether the property holds in these orders, or None if it raises."""
        outer = ORDERS.set(cast(SetOrders, self))
        try:
            return call() is True
        except RoamcheckError, MemoryError:
            raise
        except Exception:
            return None
        finally:
            ORDERS.reset(outer)


def deciding_places(call: Callable[[], bool | str], holds: bool) -> set[str]:
    """Retry a property with other orders of its sets, to see if its verdict differs from `holds`.

    If it does, return the code locations that iterate over sets. Otherwise return an empty set.
    """
    first = SampledOrders(0)
    if first.verdict(call) is not holds:
        return first.places
    size = max(map(len, first.orders), default=0)
    others = size if size <= MAX_ROTATED else 1
    for orders in map(SampledOrders, range(1, others + 1)):
        if orders.verdict(call) is not holds:
            return orders.places
    return set()
