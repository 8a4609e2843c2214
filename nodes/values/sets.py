"""Sets whose iteration order is a nondeterministic choice of the running handler."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from copy import deepcopy
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.set_usage import Usage, is_only_displayed, usage_in
from roamcheck.nodes.class_node import CURRENT, Effects

from .freezing import SUBSTITUTES
from .set_order import DERIVING_METHODS

MAX_PERMUTED = 4  # a larger set is iterated in each rotation, and reversed


class SetOrders:
    """The iteration orders chosen during one call. An unchanged set keeps its order.

    `pick(n)` makes a nondeterministic choice below n. `unguarded(f, *args)` calls `f` without the
    purity guards, which would otherwise see it read source files. `effects` supplies a sort key
    that is the same in every process.
    """

    def __init__(
        self, effects: Effects, pick: Callable[[int], int], unguarded: Callable[..., Any]
    ) -> None:
        self.effects = effects
        self.pick = pick
        self.unguarded = unguarded
        # By the addresses of a set and its members: the set, the order so far, and the rest.
        self.orders: dict[tuple[int, ...], tuple[Any, list[Any], list[Any]]] = {}
        self.is_sampled = False  # whether some orders of a large set were left out

    def iterate(self, source: Any, members: list[Any], caller: FrameType | None) -> Iterator[Any]:
        """Return an iterator over `members`, the content of the set `source`.

        `caller` is the frame that iterates, if known. No order is chosen if it cannot observe one,
        as in `sorted(source)`. A set of more than MAX_PERMUTED members gets only a sample of its
        orders.
        """
        kinds = {*map(type, members)}
        members.sort(key=None if kinds in ({int}, {str}) else self.effects.sort_key)
        if caller is not None and self.unguarded(usage_in, caller, members) is Usage.AGGREGATE:
            return iter(members)
        # With the members in the key, a set that has changed gets a new order.
        key = id(source), *map(id, members)
        if key not in self.orders:  # the entry keeps `source` alive, so its address is not reused
            if len(members) > MAX_PERMUTED:
                self.orders[key] = source, self.rotated(members), []
            else:
                self.orders[key] = source, [], members
        return self.in_chosen_order(*self.orders[key])

    def rotated(self, members: list[Any]) -> list[Any]:
        """Choose one of the rotations of `members`, or their reverse."""
        self.is_sampled = True
        start = self.pick(len(members) + 1)
        return members[::-1] if start == len(members) else members[start:] + members[:start]

    def in_chosen_order(self, source: Any, chosen: list[Any], rest: list[Any]) -> Iterator[Any]:
        """Choose each member only when it is needed, so that taking one costs n runs, not n!.

        `chosen` has the members of the set `source` whose order is fixed, and `rest` has the
        others. Both lists are shared by all loops over that set.
        """
        size = len(chosen) + len(rest)
        for position in range(size):
            if position == len(chosen):
                chosen.append(rest.pop(self.pick(len(rest))))
            yield chosen[position]
            if len(source) != size:
                raise RuntimeError("Set changed size during iteration")


def choice_set(base: Any) -> type:
    """Return a subclass of set or frozenset that iterates as the current call chooses."""

    def members_of(self: Any, caller: FrameType | None) -> Any:
        """Iterate in the order that the running handler chooses; outside one, natively."""
        orders = getattr(CURRENT.get(), "set_orders", None)
        if orders is None or len(self) < 2:
            return base.__iter__(self)
        return orders.iterate(self, [*base.__iter__(self)], caller)

    def pop(self: Any) -> Any:
        for member in members_of(self, None):
            self.remove(member)
            return member
        return base.pop(self)  # raises KeyError

    def derived(method: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a method such as `union`, so that its result is a choice set too."""

        def derive(*operands: Any) -> Any:
            result = method(*operands)
            return result if result is NotImplemented else kind(result)

        return derive

    def text(self: Any) -> str:
        """Show the members in the chosen order if a handler may keep the text; else sorted."""
        orders = getattr(CURRENT.get(), "set_orders", None)
        if orders is None or orders.unguarded(is_only_displayed, sys._getframe(1)):
            parts = sorted(map(repr, base.__iter__(self)))
        else:
            parts = [*map(repr, members_of(self, None))]
        inside = f"{{{', '.join(parts)}}}" if self else ""
        return inside if base is set and self else f"{base.__name__}({inside})"

    namespace: dict[str, Any] = {name: derived(getattr(base, name)) for name in DERIVING_METHODS}
    namespace |= {
        "__iter__": lambda self: members_of(self, sys._getframe(1)),
        "__reduce__": lambda self: (base, ([*self],)),
        "__deepcopy__": lambda self, memo: kind(deepcopy([*base.__iter__(self)], memo)),
        "__copy__": lambda self: kind(self),
        "__repr__": text,
        "__slots__": (),
    }
    kind: type = type(base.__name__, (base,), namespace | ({"pop": pop} if base is set else {}))
    SUBSTITUTES[kind] = base
    return kind


CHOICE_SETS: dict[type, type] = {base: choice_set(base) for base in (set, frozenset)}
