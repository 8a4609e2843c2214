"""Provide set subclasses whose iteration order the checker controls, so that it can try each order.

The order of a set depends on PYTHONHASHSEED and on how the set was built, and neither is part of
the model's state. So the user's code gets views, which ask the current `SetOrders` for each next
member. Code that takes one member out of n is thus run n times. Only a complete iteration costs n!
runs.

In a handler of a `Node` subclass, the order is a nondeterministic choice (`ChoiceOrders`).
Other code is called once per order (`all_orders.py`).

Any other set is *built*: a global, a subclass's instance, or one that the running code has made.
`set_slots.py` observes its reads. In a handler, `calls/built_sets.py` then tries its orders.
In other code, `SetOrders.on_set_read` treats it as a view.
"""

from __future__ import annotations

import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterator
from copy import deepcopy
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.analysis.usage import Read, Usage
from roamcheck.nodes.recording import untraced
from roamcheck.nodes.support.per_thread import PerThread
lazy from roamcheck.nodes.analysis import set_usage

from .identity import encoders, identity
from .set_slots import chosen_order, intercepted, outdate_caches, plain_iterator

# The largest set that a `Node`'s handler tries in every order. A larger set is tried only in each
# rotation and in reverse.
MAX_PERMUTED = 4
SMALLEST_TABLE = 8  # CPython's PySet_MINSIZE
TABLE_ENTRY = 2 * tuple.__itemsize__  # the bytes of a member's address and hash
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

    def on_set_read(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        """Order a built set as a view is ordered. This is a `SetListener`."""
        if not works_for_model(frame):
            return None
        members = [*plain_iterator(source)]
        if has_one_order(source, members):
            return None
        usage = usage_of(frame, members, read, self.is_property)
        if usage is Usage.FREE:
            return None
        outdate_caches(frame)
        return self.ordered(source, members, usage, frame)

    def iterate(self, view: Any, frame: FrameType, read: Read) -> Iterator[Any]:
        """Return an iterator over a view that `frame` reads.

        If that code cannot observe the order, as in `sorted(view)`, no choice is made.
        """
        members = self.in_sorted_order([*plain_iterator(view)])
        usage = usage_of(frame, members, read, self.is_property)
        return iter(members) if usage is Usage.FREE else self.choosing(view, members, usage, frame)

    def in_sorted_order(self, members: list[Any]) -> list[Any]:
        kinds = {*map(type, members)}
        # Only ints alone or strings alone are sure to be comparable; others need a key.
        return sorted(members, key=None if kinds in ({int}, {str}) else self.sort_key)

    def ordered(
        self, source: Any, members: list[Any], usage: Usage, frame: FrameType
    ) -> Iterator[Any] | None:
        """Return an iterator over a built set whose order may matter, or None for Python's."""
        reader = reading_node(frame) if self.is_property else 0
        return self.choosing(source, self.in_sorted_order(members), usage, frame, reader)

    def choosing(
        self, source: Any, members: list[Any], usage: Usage, caller: FrameType, reader: int = 0
    ) -> Iterator[Any]:
        """Return an iterator that chooses the order of `members`, the sorted content of a set.

        The set has another order for each `reader`.
        """
        self.loops.add((place_of(caller), usage, len(members)))
        key = self.key(source, members), reader
        if key not in self.orders:  # the entry keeps `source` alive, so its address is not reused
            self.orders[key] = source, *self.arrange(members)
        return SetIterator(source, *self.orders[key][1:])


ORDERS = PerThread[SetOrders]()


class SetIterator:
    """An iterator over a set, which chooses each member only when it is needed.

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


class ChoiceOrders(SetOrders):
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


def usage_of(frame: FrameType, members: list[Any], read: int, is_property: bool = False) -> Usage:
    """Classify a read that `frame` is making of a set with these members."""
    if read == Read.LOOP:
        usage: Usage = set_usage.usage_in(frame, members, is_property)
        return usage
    is_shown = read == Read.TEXT and set_usage.is_only_displayed(frame)
    return Usage.FREE if is_shown else Usage.UNKNOWN


def works_for_model(frame: FrameType) -> bool:
    """Return whether a frame runs code under test, or a helper on its behalf.

    The helpers are the standard library and `Node.broadcast`.
    """
    while (origin := origin_of(frame.f_globals)) is not Origin.USER and frame.f_back:
        if origin is not Origin.STANDARD and frame.f_code.co_qualname != "Node.broadcast":
            break
        if frame.f_globals.get("__name__") == "abc":  # `isinstance` goes through a set of classes
            return False
        frame = frame.f_back
    return origin.is_checked


def reading_node(frame: FrameType) -> int:
    """Return the address of the object whose method a property has called, or else 0.

    In `a.leader() == b.leader()`, the nodes stand for two processes. A global set that both read
    may have another order in each.
    """
    address = 0
    while frame.f_back and origin_of(frame.f_globals) is not Origin.CHECKER:
        if frame.f_code.co_varnames[:1] == ("self",) and origin_of(frame.f_globals).is_checked:
            address = id(frame.f_locals.get("self"))
        frame = frame.f_back
    return address


class ReadCounter:
    """Counts the members that a call reads in Python's order. Most calls read no set at all.

    This costs much less than any `SetOrders`.
    """

    __slots__ = ("members",)

    def run[T](self, function: Callable[..., T], *arguments: Any) -> T:
        self.members = 0
        return intercepted(self.on_set_read, function, *arguments)

    def on_set_read(self, source: Any, frame: FrameType, read: int) -> None:
        if works_for_model(frame):
            self.members += len(source)
            outdate_caches(frame)


def may_recur(frame: FrameType) -> bool:
    """Return whether a rerun must repeat a read in this frame, unless the user keeps a memo.

    Libraries and imports do much of their work only once, with results that ignore the order.
    """
    if origin_of(frame.f_globals) is not Origin.USER:
        return False
    while frame.f_back and origin_of(frame.f_globals) is not Origin.CHECKER:
        if frame.f_code.co_name == "<module>":
            return False
        frame = frame.f_back
    return True


def has_fixed_hash(value: object) -> bool:
    """Return whether a value's hash is the same in every process, as that of a number is."""
    if isinstance(value, tuple):
        return all(map(has_fixed_hash, value))
    return type(value) in (int, bool, float)


def has_one_order(source: Any, members: list[Any]) -> bool:
    """Return whether a built set has Python's present order in every real run.

    Numbers have fixed places in the set's table. Their order depends on the order of insertion only
    if two want the same place. A subclass's instance may be stored in a node, whose copy does not
    keep the table's size.
    """
    if type(source) not in (set, frozenset) or not all(map(has_fixed_hash, members)):
        return False
    size = (source.__sizeof__() - set.__basicsize__) // TABLE_ENTRY or SMALLEST_TABLE
    places = [hash(member) % size for member in members]
    return places == sorted({*places})


def place_of(frame: FrameType) -> str:
    """Return "file:line" of the innermost code under test, which may have called `frame`."""
    while frame.f_back and not (
        origin_of(frame.f_globals).is_checked and frame.f_code.co_filename != "<string>"
    ):
        frame = frame.f_back
    return location(frame.f_code, frame.f_lineno)


def view_class(base: Any) -> Any:
    """Return a subclass of set or frozenset that iterates as the current call chooses."""

    def members_of(self: Any, read: Read = Read.LOOP) -> Any:
        """Return an iterator in the order that the current `SetOrders` or listener chooses."""
        if len(self) < 2:
            return plain_iterator(self)
        caller = sys._getframe(1 if read is Read.LOOP else 2)
        if (orders := ORDERS.value) is None:
            return chosen_order(self, caller, read) or plain_iterator(self)
        # `iterate` reads the caller's source file, which must not count as the handler's I/O.
        return untraced(orders.iterate, self, caller, read)

    def pop(self: Any) -> Any:
        for member in members_of(self, Read.POP):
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
        members = members_of(self, Read.TEXT)
        parts = (
            [*map(repr, members)] if type(members) is SetIterator else sorted(map(repr, members))
        )
        inside = f"{{{', '.join(parts)}}}" if self else ""
        return inside if base is set and self else f"{base.__name__}({inside})"

    namespace: dict[str, Any] = {name: derived(getattr(base, name)) for name in DERIVING_METHODS}
    namespace |= {
        "__iter__": members_of,
        "__reduce__": lambda self: (base, ([*self],)),
        "__deepcopy__": lambda self, memo: kind(deepcopy([*plain_iterator(self)], memo)),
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
