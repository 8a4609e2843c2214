"""Sets whose iteration order is a nondeterministic choice of the running call.

The order of a set depends on PYTHONHASHSEED and on how the set was built, and neither is part of
the state. Handlers, properties and moves therefore get *views*: subclasses of set and frozenset
that ask the current `SetOrders` for each next member. Taking one member out of n thus costs n runs,
and only a complete iteration costs n!.

A class node's orders are among the choices of its script (`ScriptedOrders`). Any other code is
simply called once per order (`all_orders.py`). Sets that are not views are left to
`calls/built_sets.py`, which tries their orders in a handler, and to `nodes/guards/sets/flow.py`,
which finds the places to warn of.
"""

from __future__ import annotations

import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterator
from copy import deepcopy
from functools import cache
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import location, origin_of
from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.recording import untraced
from roamcheck.nodes.support.per_thread import PerThread

from .identity import encoders, identity

MAX_PERMUTED = 4  # in a class node, a larger set is iterated in each rotation, and reversed
DERIVING_METHODS = (
    *("union", "intersection", "difference", "symmetric_difference", "copy"),
    *(f"__{side}{operator}__" for side in ("", "r") for operator in ("or", "and", "sub", "xor")),
)


class SetOrders(ABC):
    """The iteration orders during one run of a call. An unchanged set keeps its order."""

    is_property = False  # then only a verdict leaves the call

    def __init__(self) -> None:
        # By `key`: the set, the members in the order chosen so far, and the remaining ones.
        self.orders: dict[Hashable, tuple[Any, list[Any], list[Any]]] = {}
        # Each iteration for which an order was chosen: its "file:line", its kind, the set's size.
        self.loops: set[tuple[str, Usage, int]] = set()

    @abstractmethod
    def pick_order(self, count: int) -> int:
        """Make a nondeterministic choice below `count`."""

    @abstractmethod
    def sort_key(self, member: Any) -> str:
        """Return a key that is the same in every process."""

    @abstractmethod
    def key(self, source: Any, members: list[Any]) -> Hashable:
        """Return what two sets must share to be iterated in the same order."""

    @abstractmethod
    def arrange(self, members: list[Any]) -> tuple[list[Any], list[Any]]:
        """Split a set's sorted members into those in a fixed order, and those to pick from."""

    def on_derived(self, result: Any, source: Any) -> None:  # noqa: B027  # optional
        """Learn that the set `result` was computed from `source`."""

    def iterate(
        self, source: Any, members: list[Any], caller: FrameType, is_loop: bool
    ) -> Iterator[Any]:
        """Return an iterator over `members`, the content of the set `source`.

        If `is_loop`, the frame `caller` iterates by itself and not through `pop` or `repr`. Then no
        order is chosen if it cannot observe one, as in `sorted(source)`.
        """
        kinds = {*map(type, members)}
        # Mixed or other types may lack a total order.
        members.sort(key=None if kinds in ({int}, {str}) else self.sort_key)
        usage = Usage.UNKNOWN
        if is_loop:
            usage = set_usage().usage_in(caller, members, self.is_property)
        if usage is Usage.FREE:
            return iter(members)
        self.loops.add((place_of(caller), usage, len(members)))
        key = self.key(source, members)
        if key not in self.orders:  # the entry keeps `source` alive, so its address is not reused
            self.orders[key] = source, *self.arrange(members)
        return SetIterator(source, *self.orders[key][1:])


ORDERS = PerThread[SetOrders]()


class SetIterator:
    """Picks each member only when it is needed. All loops over `source` share both lists.

    A node may keep it, as in `cycle(peers)`. So it is plain data, and asks whichever call is
    running for the next member.
    """

    __slots__ = ("chosen", "position", "rest", "source")

    def __init__(self, source: Any, chosen: list[Any], rest: list[Any]) -> None:
        self.source = source
        self.chosen = chosen
        self.rest = rest
        self.position = 0

    def __iter__(self) -> SetIterator:
        return self

    def __next__(self) -> Any:
        chosen, rest = self.chosen, self.rest
        if self.source is not None and len(self.source) != len(chosen) + len(rest):
            raise RuntimeError("Set changed size during iteration")
        if self.position == len(chosen):
            if not rest:
                self.source = None  # as in Python, the set may change from now on
                raise StopIteration
            orders = ORDERS.value
            chosen.append(rest.pop(orders.pick_order(len(rest)) if orders else 0))
        self.position += 1
        return chosen[self.position - 1]


class ScriptedOrders(SetOrders):
    """The orders during one run of a class node's handler."""

    def key(self, source: Any, members: list[Any]) -> Hashable:
        # With the members in the key, a set that has changed gets a new order.
        return id(source), *map(id, members)

    def arrange(self, members: list[Any]) -> tuple[list[Any], list[Any]]:
        if len(members) <= MAX_PERMUTED:
            return [], members
        start = self.pick_order(len(members) + 1)
        return (members[::-1] if start == len(members) else members[start:] + members[:start]), []

    def sampled(self) -> set[tuple[str, Usage]]:
        """Return the place and kind of each iteration that gets only some of its orders."""
        return {(place, usage) for place, usage, size in self.loops if size > MAX_PERMUTED}


@cache
def set_usage() -> Any:
    from roamcheck.nodes.analysis import set_usage as module  # many models iterate over no set

    return module


def place_of(frame: FrameType) -> str:
    """Return "file:line" of the innermost code under test, which may have called `frame`."""
    while frame.f_back and not (
        origin_of(frame.f_globals).is_checked and frame.f_code.co_filename != "<string>"
    ):
        frame = frame.f_back
    return location(frame.f_code, frame.f_lineno)


def view_class(base: Any) -> Any:
    """Return a subclass of set or frozenset that iterates as the current call chooses."""

    def members_of(self: Any, is_loop: bool = True) -> Any:
        """Serve as `__iter__`, or iterate for a method's caller. Outside a call, as `base` does."""
        if len(self) < 2 or (orders := ORDERS.value) is None:
            return base.__iter__(self)
        caller = sys._getframe(1 if is_loop else 2)
        # The analysis of the caller reads its source file, which the guards must not see.
        return untraced(orders.iterate, self, [*base.__iter__(self)], caller, is_loop)

    def pop(self: Any) -> Any:
        for member in members_of(self, is_loop=False):
            self.remove(member)
            return member
        return base.pop(self)  # raises KeyError

    def derived(method: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a method such as `union`, so that its result is a view too."""

        def derive(self: Any, *operands: Any) -> Any:
            result = method(self, *operands)
            if result is NotImplemented:
                return result
            result = kind(result)
            if (orders := ORDERS.value) is not None:
                orders.on_derived(result, self)
            return result

        return derive

    def text(self: Any) -> str:
        """Show the members in the chosen order if the caller may keep the text; else sorted."""
        orders = ORDERS.value
        if orders is None or untraced(untraced(set_usage).is_only_displayed, sys._getframe(1)):
            parts = sorted(map(repr, base.__iter__(self)))
        else:
            parts = [*map(repr, members_of(self, is_loop=False))]
        inside = f"{{{', '.join(parts)}}}" if self else ""
        return inside if base is set and self else f"{base.__name__}({inside})"

    namespace: dict[str, Any] = {name: derived(getattr(base, name)) for name in DERIVING_METHODS}
    namespace |= {
        "__iter__": members_of,
        "__reduce__": lambda self: (base, ([*self],)),
        "__deepcopy__": lambda self, memo: kind(deepcopy([*base.__iter__(self)], memo)),
        "__copy__": lambda self: kind(self),
        "__repr__": text,
        "__slots__": (),
    }
    kind: type = type(base.__name__, (base,), namespace | ({"pop": pop} if base is set else {}))
    return kind


SetView = view_class(frozenset)
# By built-in type, the class that takes its place; and the reverse.
CHOICE_SETS: dict[type, type] = {set: view_class(set), frozenset: SetView}
PLAIN_SETS: dict[type, type] = {view: base for base, view in CHOICE_SETS.items()}
encoders[SetView] = encoders[frozenset]
encoders[CHOICE_SETS[set]] = lambda view: identity(set(view))
