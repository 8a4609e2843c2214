"""Let the checker try different iteration orders of the task sets that `asyncio.wait` returns.

Real tasks are hashed by address, so `done.pop()` may return any finished task. Under the checker
all tasks have the same hash, which would hide every order but one.

Most programs never see the order: they test `task in done`, or cancel what is pending. So a set's
order is chosen only when it is first iterated or popped. Like a real set, it keeps that order until
it gains a member.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Iterable, Iterator
from itertools import permutations
from types import FrameType
from typing import Any, override

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.entropy.draws import RUNNING
from roamcheck.nodes.values.set_slots import plain_iterator
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .runtime.fidelity import is_faithful
from .runtime.frames import is_program_code, line_of
from .runtime.task_orders import is_indifferent

MAX_PERMUTED = 4  # the largest set for which all orders are tried
SOME_ORDERS = (
    f"a set of over {MAX_PERMUTED} tasks from asyncio.wait in {{}} is tried in some orders only"
    " (each task first, and each two both ways)"
)
ONE_ORDER = (
    "{name} uses the order of a set from asyncio.wait at {line}, but its step has too many choices"
    " to try another; iterate over a list of the tasks, and test `task in done`"
)
REAL_WAIT = vars(asyncio.tasks)["_wait"]


def keeping_class(name: str) -> Callable[..., Any]:
    """Wrap the `set` method `name`, so that a result such as `done - {stop}` is a `WaitSet` too."""
    method = getattr(set, name)

    def derive(members: WaitSet, *others: Any) -> Any:
        result = method(members, *others)
        return result if result is NotImplemented else WaitSet(result)

    return derive


class WaitSet(set[Any]):
    order: tuple[Any, ...] = ()  # of the members at the time of the choice

    @override
    def __iter__(self) -> Iterator[Any]:
        return in_order(plain_iterator(self), self.ordered(sys._getframe(1)))

    @override
    def pop(self) -> Any:
        if not self:
            return super().pop()  # which raises
        first, *rest = self.ordered(sys._getframe(1))
        self.remove(first)
        if self.order:
            self.order = tuple(rest)
        return first

    @override
    def __repr__(self) -> str:
        return repr(set(self))

    def ordered(self, user: FrameType) -> list[Any]:
        """Return the members in this set's order, which the search chooses on first use.

        No choice is made if the order cannot matter to `user`, the frame that iterates.
        """
        known = [member for member in self.order if member in self]
        if len(known) == len(self):
            return known
        members = [*plain_iterator(self)]
        effects = CURRENT.value
        if len(members) < 2 or effects is None or not is_program_code(user):
            return members
        if effects.unguarded(is_indifferent, user, members):
            return members
        self.order = chosen_order(members, user)
        return [*self.order]


for _name in ("copy", "difference", "intersection", "symmetric_difference", "union"):
    setattr(WaitSet, _name, keeping_class(_name))
for _name in ("sub", "and", "xor", "or", "rsub", "rand", "rxor", "ror"):
    setattr(WaitSet, f"__{_name}__", keeping_class(f"__{_name}__"))


def in_order(iterator: Iterator[Any], members: list[Any]) -> Iterator[Any]:
    """Yield `members`, and advance the set's own `iterator`, which raises if the set is resized."""
    for _ in iterator:
        yield members.pop(0)


def chosen_order(members: list[Any], user: FrameType) -> tuple[Any, ...]:
    """Return the members in an order that the search chooses.

    A step has a limited number of choices, including random draws. Beyond that limit, keep the
    given order and warn.
    """
    draws: Any = RUNNING.draws
    positions = [*range(len(members))]
    if len(members) <= MAX_PERMUTED:
        orders = [*permutations(positions)]
    else:
        draws.assume(SOME_ORDERS)
        orders = [(*positions[first:], *positions[:first]) for first in positions]
        orders += [order[::-1] for order in orders]
    if draws.reason_not_to_choose(len(orders)):
        warning = ONE_ORDER.format(name=draws.effects.name, line=line_of(user))
        draws.effects.precision.warnings.setdefault(
            "order of wait", CodedWarning(Code.SET_ORDER, warning)
        )
        return tuple(members)
    by_text = {order_text(order): order for order in orders}
    return tuple(members[position] for position in by_text[draws.choose([*by_text])])


def order_text(positions: Iterable[int]) -> str:
    """Return how a trace shows the choice of an order."""
    return f"set order {' '.join(str(position + 1) for position in positions)}"


async def wait(_node: object, *arguments: Any) -> tuple[set[Any], ...]:
    """Replace `asyncio.tasks._wait`, and return its sets as `WaitSet`s if order can matter."""
    sets: tuple[set[Any], ...] = await REAL_WAIT(*arguments)
    return tuple(map(WaitSet, sets)) if max(map(len, sets)) > 1 and is_faithful() else sets


WAIT_STUBS: dict[str, Callable[..., Any]] = {"asyncio.tasks._wait": wait}
