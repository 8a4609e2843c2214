"""Enumerate the orders in which a call of the user's code may iterate over its sets.

Python's set order is arbitrary, so a check must cover every order. The call, such as a property or
a handler of an immutable node, gets its sets as *views*: subclasses of set and frozenset whose
order a `Schedule` controls. It is run once for each schedule, in depth-first order. Stored traces
number the results in that order.

Any other set that the call reads is *built*, such as a global or one that the call itself makes.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Hashable, Iterator, Mapping, Set
from enum import IntEnum, auto
from itertools import islice
from math import prod
from types import FrameType
from typing import Any, Self

from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.mutation import ACTIVE
from roamcheck.nodes.support.class_caches import on_forget
from roamcheck.nodes.support.inspection import contents_of, is_a, is_dataclass_type
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .identity import (
    MUTABLE,
    SCALARS,
    SET,
    attributes,
    identity,
    is_standard,
    node_identity,
)
from .set_slots import intercepted
from .sets import CHOICE_SETS, ORDERS, PLAIN_SETS, SetOrders, has_fixed_hash, may_recur, place_of

MAX_ORDERS = 120  # all orders of five members
MAX_PROPERTY_ORDERS = 1_000  # of six; unlike a handler's, these orders add no states
SAMPLED_ORDERS = 24  # of a property in a hunt, besides the rotations
MAX_CACHED_VIEWS = 10_000
SORT_OR_LIST = "iterate over sorted(...) if the members can be compared, or else use a list"


class Built(IntEnum):
    """What a `Schedule` does with built sets. Each value includes the earlier ones."""

    UNOBSERVED = auto()  # nothing; for a handler, `calls/built_sets.py` tries their orders
    NOTED = auto()  # they keep Python's order, and their reads are recorded
    ORDERED = auto()  # they are ordered as views are, unless their members are numbers
    NUMBERS = auto()  # those are ordered too


class Schedule(SetOrders):
    """The iteration orders of all sets in one run of a call.

    Whenever a loop needs a member, the next entry of `choices` is its index among the remaining
    members. Once `choices` is used up, the index is 0. The members start out sorted, rotated left
    by `rotation`, and reversed if `is_reversed`. Equal sets share an order, unless
    `separates_equal`.
    """

    def __init__(
        self,
        choices: tuple[int, ...] = (),
        rotation: int = 0,
        is_reversed: bool = False,
        separates_equal: bool = False,
        is_property: bool = False,
        built: Built = Built.UNOBSERVED,
    ) -> None:
        super().__init__()
        self.choices = choices
        self.rotation = rotation
        self.is_reversed = is_reversed
        self.separates_equal = separates_equal
        self.is_property = is_property
        self.built = built
        self.spared = False  # whether a set kept Python's order, because `built` is too low
        self.own_places: set[str] = set()  # where the user's own frames have read those sets
        self.widths: list[int] = []  # the number of options at each choice
        # Maps the address of a derived set, such as `a | b`, to that set and the address of the
        # input set that it came from.
        self.origins: dict[int, tuple[Any, int]] = {}
        self.iterated: set[tuple[str, int]] = set()  # the encoding and origin of each set

    def run[T](self, call: Callable[..., T], *arguments: Any) -> T:
        """Return `call(*arguments)`, during which sets iterate as this schedule says."""
        token = ORDERS.set(self)
        try:
            if self.built is Built.UNOBSERVED:
                return call(*arguments)
            return intercepted(self.on_set_read, call, *arguments)
        finally:
            ORDERS.reset(token)

    def ordered(
        self, source: Any, members: list[Any], usage: Usage, frame: FrameType
    ) -> Iterator[Any] | None:
        are_numbers = all(map(has_fixed_hash, members))
        if self.built >= (Built.NUMBERS if are_numbers else Built.ORDERED):
            return super().ordered(source, members, usage, frame)
        self.spared = True
        if not are_numbers and may_recur(frame):
            self.own_places.add(place_of(frame))
        return None

    def pick_order(self, count: int) -> int:
        position = len(self.widths)
        self.widths.append(count)
        return self.choices[position] % count if position < len(self.choices) else 0

    def sort_key(self, member: Any) -> str:
        return identity(member)

    def origin(self, source: Any) -> int:
        return self.origins[id(source)][1] if id(source) in self.origins else id(source)

    def on_derived(self, result: Any, source: Any) -> None:
        # Record where `result` came from, so that repeating the operation gives the same order.
        self.origins[id(result)] = result, self.origin(source)

    def key(self, source: Any, members: list[Any]) -> Hashable:
        key = identity(source), self.origin(source)
        self.iterated.add(key)
        return key if self.separates_equal else key[0]

    def arrange(self, members: list[Any]) -> tuple[list[Any], list[Any]]:
        start = self.rotation % len(members)
        rotated = members[start:] + members[:start]
        return [], rotated[::-1] if self.is_reversed else rotated

    def only_broadcasts(self) -> bool:
        return all(usage is Usage.BROADCAST for _, usage, _ in self.loops)

    def variant(self, choices: tuple[int, ...] = (), **keywords: Any) -> Self:
        """Return a schedule like this one, with other choices."""
        keywords.setdefault("built", Built.ORDERED if self.built is Built.NOTED else self.built)
        return type(self)(
            choices, separates_equal=self.separates_equal, is_property=self.is_property, **keywords
        )

    def successor(self) -> Schedule | None:
        """Return the next schedule in depth-first order, once this one has run."""
        taken = (*self.choices, *(0,) * len(self.widths))
        for depth in reversed(range(len(self.widths))):
            # Advance the last choice that has an untried option. Later choices start again from 0.
            if taken[depth] + 1 < self.widths[depth]:
                return self.variant((*taken[:depth], taken[depth] + 1))
        return None


class Enumeration:
    """An iterable of the schedules that follow `first`. Run each before taking the next.

    If there are more than `limit`, only a sample is yielded, and `is_complete` stays false.
    """

    def __init__(self, first: Schedule, limit: int = MAX_ORDERS) -> None:
        self.schedules = [first]
        self.limit = limit
        self.is_complete = False

    def __iter__(self) -> Iterator[Schedule]:
        first = self.schedules[0]
        size = max(first.widths, default=0)  # of the largest set that was iterated
        while (schedule := self.schedules[-1].successor()) is not None:
            if len(self.schedules) > max(self.limit, size):
                break
            self.schedules.append(schedule)
            yield schedule
        else:
            self.is_complete = True
            return
        # Add each rotation, forwards and backwards, so that each member leads once.
        for rotation in range(size):
            for is_reversed in (False, True):
                self.schedules.append(first.variant(rotation=rotation, is_reversed=is_reversed))
                yield self.schedules[-1]
        # Warn of untried orders only for loops of unknown effect. If a call like `max`, or a loop
        # that sends to each member, depends on the order, the sampled orders already reveal that.
        note_unsettled(self.places({Usage.UNKNOWN}))

    def places(self, usages: Container[Usage] = frozenset(Usage)) -> set[str]:
        """Return "file:line" of the loops that needed a set order, filtered by `usages`."""
        return {where for each in self.schedules for where, use, _ in each.loops if use in usages}

    def met_equal_sets(self) -> bool:
        """Return whether two sets of the input shared an order only because they are equal."""
        return any(len(each.iterated) > len(each.orders) for each in self.schedules)


class AgreeingOrders(CodedWarning):
    """A warning that some set orders were not tried, though all tried orders gave one result.

    A hunt drops it, since a hunt only samples anyway.
    """


def sample_warnings(doubted: Set[str], unsettled: Set[str]) -> Iterator[CodedWarning]:
    """Yield a warning for each "file:line" at which only some orders of a set were tried.

    At the `doubted` places the order has changed a result. At the `unsettled` places all tried
    orders agreed. One warning for all places would have a text that depends on which states or
    seeds came first.
    """
    for place in sorted({*doubted, *unsettled}):
        kind = CodedWarning if place in doubted else AgreeingOrders
        text = f"a set is iterated at {place}, and only some of its orders were tried; "
        if "/" in place:  # only a library's file is named with its folder
            yield kind(Code.LIBRARY_SET_ORDER, text + "check a model in which the set is smaller")
        else:
            yield kind(Code.SET_ORDER, text + SORT_OR_LIST)


def note_sampled(places: set[str]) -> None:
    if (guards := ACTIVE.value) is not None:
        guards.sampled_sets |= places


def note_unsettled(places: set[str]) -> None:
    if (guards := ACTIVE.value) is not None:
        guards.unsettled_sets |= places


def explores_built_sets() -> bool:
    """Return whether the running call's built sets are reordered, as all but old traces need."""
    return (guards := ACTIVE.value) is None or guards.explores_built_sets


def convert_sets(value: Any, target: Mapping[type, type], is_node: bool = False) -> Any:
    """Return `value` with its sets replaced by views, or back. No constructor of the user's runs.

    `target` is CHOICE_SETS (to views) or PLAIN_SETS (back). Containers and objects that hold sets
    are copied. A value that is cyclic or compares by address is returned unchanged, unless
    `is_node`.
    """
    kind: Any = type(value)
    if kind in SCALARS:
        return value
    if not is_node:
        encoding = identity(value)
        # An encoding marks each cycle with MUTABLE and "^", and each set with SET.
        is_cyclic = f"{MUTABLE}^" in encoding
        if SET not in encoding or is_cyclic or kind.__eq__ is object.__eq__:
            return value
        base: Any = PLAIN_SETS.get(kind, kind)
        if base in CHOICE_SETS:
            convert = target.get(kind, kind)
            if encoding.count(SET) == 1:  # no sets inside this one
                return convert(value)
            return convert([convert_sets(part, target) for part in base.__iter__(value)])
        if kind is tuple or kind is list:
            return kind([convert_sets(part, target) for part in value])
        if kind is dict or kind is frozendict:
            return kind(convert_sets(item, target) for item in value.items())
    # What remains is copied attribute by attribute. Other built-in and standard types may hold
    # state elsewhere, so they are returned as they are.
    copy: Any
    if is_a(value, tuple):
        copy = tuple.__new__(kind, [convert_sets(part, target) for part in tuple.__iter__(value)])
    elif is_a(value, frozendict):
        copy = frozendict.__new__(kind, [convert_sets(item, target) for item in contents_of(value)])
    elif kind.__new__ is object.__new__ and (is_dataclass_type(kind) or not is_standard(kind)):
        copy = object.__new__(kind)
    else:
        return value
    for name, part in attributes(value).items():
        object.__setattr__(copy, name, convert_sets(part, target))
    return copy


def property_view(name: str, node: Any) -> Any:
    """Return an immutable node with its sets as views, cached by the node's name and state."""
    encoding = node_identity(node)
    if SET not in encoding:
        return node
    if (view := property_views.get((name, encoding))) is None:
        if len(property_views) >= MAX_CACHED_VIEWS:
            property_views.clear()
        view = property_views[name, encoding] = convert_sets(node, CHOICE_SETS, is_node=True)
    return view


property_views: dict[tuple[str, str], Any] = {}
on_forget(property_views.clear)


def decisive_result[T](call: Callable[[], T], seeks_true: bool | None) -> T:
    """Evaluate the property `call` under different set orders, and return one result.

    If the orders disagree, `seeks_true` chooses the result:

    * True: return True.
    * False: return a result other than True.
    * None: return the first result, and record a warning.

    A built set of numbers has one order for each way to build it. So if only another order of such
    a set changes the result, that is a warning too.
    """
    native = Schedule(separates_equal=True, is_property=True, built=Built.NOTED)
    result = native.run(call)
    if not (native.widths or native.spared) or (result is True) is seeks_true:
        return result

    def dissent(first: Schedule) -> tuple[Enumeration, list[T]]:
        """Run the orders from `first` on. Return them, and the first opposite result if any."""
        enumeration = Enumeration(first)
        if first is not native and ((other := first.run(call)) is True) is not (result is True):
            return enumeration, [other]
        if (guards := ACTIVE.value) is not None and guards.samples_set_orders:
            enumeration.limit = SAMPLED_ORDERS
        elif prod(first.widths) <= MAX_PROPERTY_ORDERS and enumeration.places({Usage.UNKNOWN}):
            enumeration.limit = MAX_PROPERTY_ORDERS
        others = (schedule.run(call) for schedule in enumeration)
        return enumeration, [*islice((r for r in others if (r is True) is not (result is True)), 1)]

    orders, opposite = dissent(native.variant() if native.spared else native)
    if opposite and seeks_true is not None:
        return opposite[0]
    if not opposite and orders.is_complete:
        note_sampled(native.own_places - orders.places())  # a memo has answered the reruns
    if not opposite and any(each.spared for each in orders.schedules):
        orders, opposite = dissent(native.variant(built=Built.NUMBERS))
    if opposite:
        note_sampled(orders.places())
    return result


def order_error(where: object, reason: str) -> ModelError:
    return ModelError(f"{where} depends on the iteration order of a set, {reason}; {SORT_OR_LIST}")
