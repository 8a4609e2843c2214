"""Make the order of a set a choice of the program's step that reads it.

The user's own sets are explored, also where a library reads one that it was passed. Nearly every
library has sets of its own, whose orders would multiply each step. So those keep Python's order,
and the verdict says so. `wait_orders.py` has the sets that `asyncio.wait` returns.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from gc import get_referents
from inspect import CO_VARARGS, CO_VARKEYWORDS
from math import factorial
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, origin_of, top_level
from roamcheck.nodes.analysis.usage import Read, Usage
from roamcheck.nodes.calls.built_sets import all_orders, sampled_order
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.entropy.draws import MAX_COMBINATIONS, RUNNING
from roamcheck.nodes.handlers import MAY_ORDER
from roamcheck.nodes.values.identity import is_atomic
from roamcheck.nodes.values.set_order import sample_warnings
from roamcheck.nodes.values.set_slots import install, listen, plain_iterator
from roamcheck.nodes.values.sets import SetIterator, has_one_order, place_of, usage_of

from .runtime.frames import is_users, module_of
from .runtime.task_orders import is_indifferent
from .wait_orders import MAX_PERMUTED, order_text

# The standard modules whose objects hold the user's sets. Others, such as `re` and `enum`, read
# sets only to fill their caches, so that a repeated step would make other choices.
HOLDERS = {"_weakrefset", "graphlib"}
CONTAINERS: tuple[type, ...] = (tuple, list, dict, frozendict, type({}.items()), type({}.values()))
ARGUMENT_DEPTH = 3  # of a set inside an argument, as in `dumps({"rooms": [members]})`
JOBS = f"{__package__}.runtime.jobs"
SOME_TASK_ORDERS = (
    f"a set of over {MAX_PERMUTED} tasks in {{}} is tried in some orders only (each task first, and"
    " each two both ways)"
)


@contextmanager
def ordered_sets(effects: Any) -> Iterator[None]:
    """Choose the orders of the sets that a program reads in the block, which is one step."""
    install()
    orders = StepOrders(effects)
    is_explored = effects.definition.guards.explores_built_sets
    orders.outer = listen(orders.on_set_read if is_explored else None)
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

    def on_set_read(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        """Return an iterator in the chosen order, or None for Python's. This is a `SetListener`."""
        is_in_step = CURRENT.value is self.effects  # an import is not
        if not is_in_step or not is_for_user(source, frame):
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


def is_for_user(source: object, frame: FrameType) -> bool:
    """Return whether the user's code reads a set, or has passed it to the code that does."""
    while frame.f_back and module_of(frame) in HOLDERS:
        frame = frame.f_back
    if is_users(frame) or module_of(frame) == JOBS:  # a job's function may be `list` itself
        return True
    while frame.f_back and origin_of(frame.f_back.f_globals) in (Origin.LIBRARY, Origin.STANDARD):
        frame = frame.f_back
    # asyncio only waits for the members of a set, and a logger only shows them.
    is_reader = origin_of(frame.f_globals) in (Origin.LIBRARY, Origin.STANDARD)
    if not is_reader or top_level(module_of(frame)) == "asyncio":
        return False
    if frame.f_back is None or not is_users(frame.f_back):
        return False
    code = frame.f_code
    starred = (code.co_flags & (CO_VARARGS | CO_VARKEYWORDS)).bit_count()
    names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount + starred]
    values = [*map(frame.f_locals.get, names)]
    for _ in range(ARGUMENT_DEPTH):
        if any(value is source for value in values):
            return True
        values = get_referents(*(value for value in values if type(value) in CONTAINERS))
    return any(value is source for value in values)
