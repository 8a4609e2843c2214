"""Provide set subclasses whose iteration order the checker controls, so that it can try each order.

The order of a set depends on PYTHONHASHSEED and on how the set was built, and neither is part of
the model's state. So the user's code gets views, which ask the current `SetOrders` for each next
member. Code that takes one member out of n is thus run n times. Only a complete iteration costs n!
runs.

In a handler of a `Node` subclass, the order is a nondeterministic choice (`TapedOrders`). Other
code is called once per order (`all_orders.py`).

Sets that the user's code builds itself are not views. `nodes/calls/built_sets.py` tries their
orders in handlers, and `nodes/guards/sets/flow.py` finds the places that need a warning.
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

# The largest set that a `Node`'s handler tries in every order. A larger set is tried only in each
# rotation and in reverse.
MAX_PERMUTED = 4
DERIVING_METHODS = (
    *("union", "intersection", "difference", "symmetric_difference", "copy"),
    *(f"__{side}{operator}__" for side in ("", "r") for operator in ("or", "and", "sub", "xor")),
)


class SetOrders(ABC):
    """The iteration orders during one run of a call. An unchanged set keeps its order."""

    is_property = False  # whether the call is a property, whose only output is a verdict

    def __init__(self) -> None:
        # By `key`: the set, the members in the order chosen so far, and the remaining ones.
        self.orders: dict[Hashable, tuple[Any, list[Any], list[Any]]] = {}
        # Each iteration for which an order was chosen: its "file:line", its kind, the set's size.
        self.loops: set[tuple[str, Usage, int]] = set()

    @abstractmethod
    def pick_order(self, count: int) -> int:
        """Return a nondeterministically chosen index in `range(count)`."""

    @abstractmethod
    def sort_key(self, member: Any) -> str:
        """Return a key for sorting a set's members, which is the same in every process."""

    @abstractmethod
    def key(self, source: Any, members: list[Any]) -> Hashable:
        """Return a key for the set `source`. Sets with equal keys iterate in the same order."""

    @abstractmethod
    def arrange(self, members: list[Any]) -> tuple[list[Any], list[Any]]:
        """Return two lists: the members whose order is fixed now, and those to be picked later."""

    def on_derived(self, result: Any, source: Any) -> None:  # noqa: B027  # optional
        """Record that the set `result` was computed from the set `source`."""

    def iterate(
        self, source: Any, members: list[Any], caller: FrameType, is_loop: bool
    ) -> Iterator[Any]:
        """Return an iterator over `members`, the content of the set `source`.

        `is_loop` says that the frame `caller` iterates directly, and not through `pop` or `repr`.
        If that code cannot observe the order, as in `sorted(source)`, no choice is made.
        """
        kinds = {*map(type, members)}
        # Only ints alone or strings alone are sure to be comparable; others need a key.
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
    """An iterator over a view, which chooses each member only when it is needed.

    All iterators over `source` share the lists `chosen` and `rest`, and so agree on the order. A
    node may store an iterator, as in `cycle(peers)`. So it is plain data, and asks the `SetOrders`
    of the running call for the next member.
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


class TapedOrders(SetOrders):
    """The set orders during one run of a `Node`'s handler."""

    def key(self, source: Any, members: list[Any]) -> Hashable:
        # The key includes the members, so that a set gets a new order once it has changed.
        return id(source), *map(id, members)

    def arrange(self, members: list[Any]) -> tuple[list[Any], list[Any]]:
        if len(members) <= MAX_PERMUTED:
            return [], members
        start = self.pick_order(len(members) + 1)
        return (members[::-1] if start == len(members) else members[start:] + members[:start]), []

    def sampled(self) -> set[tuple[str, Usage]]:
        """Return ("file:line", usage) for each loop over a set larger than MAX_PERMUTED."""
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
        """Return an iterator in the order that the current `SetOrders` chooses, if there is one."""
        if len(self) < 2 or (orders := ORDERS.value) is None:
            return base.__iter__(self)
        caller = sys._getframe(1 if is_loop else 2)
        # `iterate` reads the caller's source file, which must not count as the handler's I/O.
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
        """Return the set's `repr`: sorted if it is only displayed, and else in the chosen order."""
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
# CHOICE_SETS maps each built-in set type to its view class. PLAIN_SETS is the reverse.
CHOICE_SETS: dict[type, type] = {set: view_class(set), frozenset: SetView}
PLAIN_SETS: dict[type, type] = {view: base for base, view in CHOICE_SETS.items()}
encoders[SetView] = encoders[frozenset]
encoders[CHOICE_SETS[set]] = lambda view: identity(set(view))
