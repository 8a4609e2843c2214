"""Notice when a property's verdict in a random run depends on the order of a set.

An exhaustive check calls a property in every order of its sets. In a run that would cost more than
the steps, since even a triangle's six directed links have 720 orders. So a property runs in
Python's order, and some of its calls are repeated in a few others. If a verdict differs, the run
starts again under the guards, which judge the property as a check does.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from copy import copy
from functools import cached_property, partial
from itertools import islice
from random import Random
from typing import Any

from roamcheck.checker.core.live.executor import NeedsGuards
from roamcheck.model.runtime.live import RandomSource
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.values.set_order import SAMPLED_ORDERS, Built, Enumeration, Schedule
from roamcheck.nodes.values.sets import ReadCounter

MAX_WORK = 400  # the members that one repetition may read, after its first orders
# The n-th call that reads a set is repeated with a probability of BUDGET / (n * work), where n
# counts up to LAST_RATE. So short runs try nearly every state, and long ones lose little time.
BUDGET = 100
LAST_RATE = 512


class PropertyOrders:
    """Calls one property during one run. `rng` is the run's, and is only copied."""

    def __init__(self, rng: RandomSource) -> None:
        self.run_rng = rng
        self.reads = ReadCounter()
        self.calls = 0
        self.orders = 1  # how many the latest repetition has tried

    @cached_property
    def rng(self) -> Random:
        return Random(copy(self.run_rng).randrange(2**32))

    def result(self, call: Callable[..., bool | str], *arguments: Any) -> bool | str:
        """Return `call(*arguments)`. Raises NeedsGuards if another order has another verdict."""
        result = self.reads.run(call, *arguments)
        if members := self.reads.members:
            self.calls += 1
            price = min(self.calls, LAST_RATE) * self.orders * min(members, SAMPLED_ORDERS)
            if self.calls == 1 or self.rng.random() * price < BUDGET:
                self.repeat(partial(call, *arguments), holds=result is True)
        return result

    def repeat(self, call: Callable[[], bool | str], holds: bool) -> None:
        first = Schedule(separates_equal=True, is_property=True, built=Built.NUMBERS)
        most = 3 + MAX_WORK // self.reads.members
        self.orders = 0
        for schedule in islice(self.schedules(first), most):
            self.orders += 1
            if verdict(schedule, call) is not holds:
                places = sorted(place for place, _, _ in first.loops | schedule.loops)
                raise NeedsGuards(f"a property depends on a set's order at {', '.join(places[:1])}")

    def schedules(self, first: Schedule) -> Iterator[Schedule]:
        """Yield `first`, and then the other orders to try. Run each before taking the next."""
        yield first
        if first.widths:
            yield first.variant(is_reversed=True)
            size = max(first.widths)
            for rotation in self.rng.sample(range(1, size), size - 1):
                yield first.variant(rotation=rotation)
            yield from Enumeration(first, SAMPLED_ORDERS)  # these also set two equal sets apart


def verdict(schedule: Schedule, call: Callable[[], bool | str]) -> bool | None:
    """Return whether the property holds in these orders, or None if it raises."""
    try:
        return schedule.run(call) is True
    except RoamcheckError, MemoryError:
        raise
    except Exception:
        return None
