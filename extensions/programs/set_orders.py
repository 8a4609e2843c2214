"""Make the order of a set a choice of the program's step that reads it.

The user's own reads are explored. Nearly every library has sets, whose orders would multiply each
step, so those keep Python's order, and the verdict says so. `wait_orders.py` has the sets that
`asyncio.wait` returns.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from math import factorial
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of, top_level
from roamcheck.nodes.analysis.usage import Read, Usage
from roamcheck.nodes.calls.built_sets import all_orders, sampled_order
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.handlers import MAY_ORDER
from roamcheck.nodes.values.identity import is_atomic
from roamcheck.nodes.values.set_order import sample_warnings
from roamcheck.nodes.values.set_slots import install, listen, plain_iterator
from roamcheck.nodes.values.sets import SetIterator, has_one_order, place_of, usage_of

from .entropy.draws import MAX_COMBINATIONS, RUNNING
from .runtime.frames import module_of
from .runtime.task_orders import is_indifferent
from .wait_orders import MAX_PERMUTED, order_text

# The standard modules that show their caller the order of a set. Others, such as `re` and `enum`,
# read sets only to fill their caches, so that a repeated step would make other choices.
HELPERS = {"_weakrefset", "collections", "graphlib", "heapq", "json", "pickle", "statistics"}
SOME_TASK_ORDERS = (
    f"a set of over {MAX_PERMUTED} tasks in {{}} is tried in some orders only (each task first, and"
    " each two both ways)"
)


@contextmanager
def ordered_sets(effects: Any) -> Iterator[None]:
    """Choose the orders of the sets that a program reads in the block, which is one step."""
    install()
    orders = StepOrders(effects)
    orders.outer = listen(orders.hear if effects.definition.guards.explores_built_sets else None)
    try:
        yield
    finally:
        listen(orders.outer)


class StepOrders:
    """The orders of one step. An unchanged set keeps its order until the step ends."""

    outer: Any  # the listener that the step has replaced

    def __init__(self, effects: Any) -> None:
        self.effects = effects
        # By the addresses of a set and its members: the set, which stays alive, and its order.
        self.orders: dict[tuple[int, ...], tuple[Any, list[Any]]] = {}

    def hear(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        """Return an iterator in the chosen order, or None for Python's. This is a `SetListener`."""
        is_in_step = CURRENT.value is self.effects  # an import is not
        if not is_in_step or not is_for_user(frame):
            return None
        if self.effects.event not in MAY_ORDER:  # it is rerun as a plain node's `__init__` is
            return self.outer and self.outer(source, frame, read)  # type: ignore[no-any-return]
        members = [*plain_iterator(source)]
        usage = usage_of(frame, members, read)
        if usage is Usage.FREE or has_one_order(source, members) or is_indifferent(frame, members):
            return None
        # The order of other objects is the same in every process; see `runtime/hashes.py`.
        members.sort(key=lambda member: repr(member) if is_atomic(member) else "")
        key = id(source), *map(id, members)
        if key not in self.orders:
            ranks = self.choose(members, usage, read, frame)
            self.orders[key] = source, [members[rank] for rank in ranks]
        return SetIterator(source, self.orders[key][1], [])

    def choose(
        self, members: list[Any], usage: Usage, read: int, frame: FrameType
    ) -> Sequence[int]:
        """Choose an order of the members' positions, and say if some that matter are left out."""
        draws: Any = RUNNING.draws
        size = len(members)
        room = max(MAX_COMBINATIONS // draws.combinations, 1)
        orders: list[Sequence[int]] = [sampled_order(size, number) for number in range(size + 1)]
        is_complete = True
        if read == Read.POP:
            del orders[1]  # each member is first in one of the rotations
        elif size <= 3:
            orders = [*all_orders(size)]
        elif usage is not Usage.UNKNOWN:
            pass  # the sample shows any effect of order on an aggregate or a broadcast
        elif size > MAX_PERMUTED and all(map(asyncio.isfuture, members)):
            draws.assume(SOME_TASK_ORDERS)  # as a program does that cancels `all_tasks()`
        elif factorial(size) <= room:
            orders = [*all_orders(size)]
        else:
            is_complete = False
        if not is_complete or len(orders) > room:
            [warning] = sample_warnings({place_of(frame)}, unsettled=set())
            self.effects.precision.warnings.setdefault(warning, warning)
        by_text = {order_text(each): each for each in orders[:room]}
        return by_text[draws.choose([*by_text])]


def is_for_user(frame: FrameType) -> bool:
    while frame.f_back and top_level(module_of(frame)) in HELPERS:
        frame = frame.f_back
    return origin_of(frame.f_globals) is Origin.USER
