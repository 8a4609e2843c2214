"""Call a function under every iteration order of the frozensets in its input.

The order of a set depends on PYTHONHASHSEED and on how the set was built, and neither is part of
the state. The function is therefore given copies whose sets are `SetView`s, which ask a `Schedule`
for each next member. The schedules are enumerated depth first, so taking one member out of n costs
n calls, and only a complete iteration costs n!.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field, is_dataclass
from functools import partial
from typing import Any, Generic, NamedTuple, TypeVar

from roamcheck.nodes.analysis.set_usage import Usage, usage_in
from roamcheck.nodes.errors import ModelError

from .identity import (
    MUTABLE,
    SCALARS,
    SET,
    attributes,
    encoders,
    identity,
    is_standard,
    memoize,
    node_identity,
)

T = TypeVar("T")
MAX_ORDERS = 120  # all orders of five members
MAX_CACHED_VIEWS = 10_000


@dataclass(slots=True)
class Schedule:
    """The iteration orders during one call. Equal sets have the same order."""

    choices: list[int] = field(default_factory=list)  # indices into the remaining members
    rotation: int = 0  # how many of the sorted members move from the front to the back
    is_reversed: bool = False
    widths: list[int] = field(default_factory=list)  # the number of options at each choice
    # By the encoding of a set: the members in the order chosen so far, and the remaining ones.
    orders: dict[str, tuple[list[Any], list[Any]]] = field(default_factory=dict)
    only_broadcasts: bool = True  # whether each loop so far just sent one message per member

    def run(self, call: Callable[[], T]) -> T:
        """Return `call()`, with sets iterating in this schedule's order."""
        token = SCHEDULE.set(self)
        try:
            return call()
        finally:
            SCHEDULE.reset(token)

    def iterate(self, key: str, members: list[Any]) -> Iterator[Any]:
        """Yield the members of the set `key` in the scheduled order, recording each choice.

        `key` is the set's encoding, and `members` is sorted. A member is chosen only when it is
        first needed; another loop over an equal set repeats the choices.
        """
        start = self.rotation % len(members)
        members = members[start:] + members[:start]
        chosen, rest = self.orders.setdefault(key, ([], members[:: -1 if self.is_reversed else 1]))
        for position in range(len(members)):
            if position == len(chosen):
                if len(self.widths) == len(self.choices):  # past the prescribed choices
                    self.choices.append(0)
                self.widths.append(len(rest))
                chosen.append(rest.pop(self.choices[len(self.widths) - 1] % len(rest)))
            yield chosen[position]

    def successor(self) -> Schedule | None:
        """Return the next schedule in depth-first order, once this one has run."""
        for depth in reversed(range(len(self.widths))):
            # Advance the last choice that has an untried option. Later choices start again from 0.
            if self.choices[depth] + 1 < self.widths[depth]:
                return Schedule([*self.choices[:depth], self.choices[depth] + 1])
        return None


SCHEDULE: ContextVar[Schedule | None] = ContextVar("schedule", default=None)


class SetView(frozenset[Any]):
    """A frozenset that iterates as the current schedule says, as do the sets derived from it."""

    __slots__ = ()

    def __iter__(self) -> Iterator[Any]:
        """Iterate in the schedule's order, or in sorted order if the caller cannot observe it."""
        schedule = SCHEDULE.get()
        members = [*frozenset.__iter__(self)]
        # No orders are being explored, or there is only one.
        if schedule is None or len(members) < 2:
            return iter(members)
        kinds = {*map(type, members)}
        key = identity(self)
        # Mixed or other types may lack a total order, so they are sorted by their encodings.
        members.sort(key=None if kinds in ({int}, {str}) else identity)
        usage = usage_in(sys._getframe(1), members)
        # The caller is an expression such as `sorted(members)`, so one order is enough.
        if usage is Usage.AGGREGATE:
            return iter(members)
        schedule.only_broadcasts &= usage is Usage.BROADCAST
        return schedule.iterate(key, members)

    def __repr__(self) -> str:
        # The inherited method does not call `__iter__` in every version of Python.
        return f"frozenset({{{', '.join(map(repr, self))}}})" if self else "frozenset()"


def deriving(name: str) -> Callable[..., Any]:
    """Wrap the frozenset method `name` so that it returns a SetView."""
    method = getattr(frozenset, name)

    def derive(*operands: Any) -> Any:
        result = method(*operands)
        return result if result is NotImplemented else SetView(result)

    return derive


DERIVING_METHODS = (
    *("union", "intersection", "difference", "symmetric_difference", "copy"),
    *(f"__{side}{operator}__" for side in ("", "r") for operator in ("or", "and", "sub", "xor")),
)
for _name in DERIVING_METHODS:
    setattr(SetView, _name, deriving(_name))
SetView.__name__ = "frozenset"  # as repr() and error messages show it
encoders[SetView] = encoders[frozenset]


def convert_sets(value: Any, target: type, is_node: bool = False) -> Any:
    """Return `value` with each frozenset as a `target`. No constructor of the user's is called.

    `target` is frozenset or SetView. Containers and objects that hold sets are copied. A cyclic
    value, or one that compares by address, is returned as it is. `is_node` marks `value` as a node,
    which is copied even then.
    """
    kind: Any = type(value)
    if kind in SCALARS:
        return value
    if not is_node:
        encoding = identity(value)
        # The encoding marks a back-reference in this way, and each frozenset with SET.
        is_cyclic = f"{MUTABLE}^" in encoding
        if SET not in encoding or is_cyclic or kind.__eq__ is object.__eq__:
            return value
        if kind is frozenset or kind is SetView:
            if encoding.count(SET) == 1:  # no sets inside this one
                return target(value)
            return target([convert_sets(part, target) for part in frozenset.__iter__(value)])
        if kind is tuple or kind is list:
            return kind([convert_sets(part, target) for part in value])
        if kind is dict:
            return dict(convert_sets(item, target) for item in value.items())
    # What remains is copied attribute by attribute. Other built-in and standard types may hold
    # state elsewhere, so they are returned as they are.
    if isinstance(value, tuple):
        copy = tuple.__new__(kind, [convert_sets(part, target) for part in tuple.__iter__(value)])
    elif kind.__new__ is object.__new__ and (is_dataclass(kind) or not is_standard(kind)):
        copy = object.__new__(kind)
    else:
        return value
    for name, part in attributes(value).items():
        object.__setattr__(copy, name, convert_sets(part, target))
    return copy


def node_view(node: Any) -> Any:
    """Return a node with SetViews. An immutable one is converted once for all its inputs."""
    kind: Any = type(node)
    is_mutable = MUTABLE in node_identity(node) or kind.__eq__ is object.__eq__
    return convert_sets(node, SetView, is_node=True) if is_mutable else cached_view(node)


cached_view: Callable[[Any], Any] = memoize(
    partial(convert_sets, target=SetView, is_node=True), MAX_CACHED_VIEWS
)


class Orders(NamedTuple, Generic[T]):
    results: list[T]  # the first is that of the sorted order
    is_complete: bool


def try_orders(
    call: Callable[[], T], is_broadcast: Callable[[list[T]], bool] | None = None
) -> Orders[T]:
    """Return the result of `call` under each set iteration order; a sample beyond MAX_ORDERS.

    If its loops only send one message per member, and `is_broadcast` confirms that from the results
    of three orders, the other orders are skipped.
    """
    first = Schedule()
    results = [first.run(call)]
    if not first.widths:  # no order had to be chosen
        return Orders(results, True)
    # With one or two choices, trying every order is no dearer than the two probes.
    if is_broadcast and first.only_broadcasts and len(first.widths) > 2:
        probes = [Schedule(is_reversed=True), Schedule(rotation=1)]
        results += [probe.run(call) for probe in probes]
        if all(probe.only_broadcasts for probe in probes) and is_broadcast(results):
            return Orders(results, True)
    schedule = first.successor()
    size = max(first.widths, default=0)  # of the largest set that was iterated
    for _ in range(max(MAX_ORDERS, size)):
        if schedule is None:
            return Orders(results, True)
        results.append(schedule.run(call))
        schedule = schedule.successor()
    # Too many orders: add each rotation, forwards and backwards, so that each member leads once.
    for rotation in range(size):
        results += [Schedule([], rotation, flag).run(call) for flag in (False, True)]
    return Orders(results, False)


def order_error(where: object, reason: str) -> ModelError:
    return ModelError(
        f"{where} depends on the iteration order of a set, {reason}; iterate over sorted(...)"
    )


def call_order_free(
    where: str, function: Callable[[Any], T], value: Any, key: Callable[[T], Hashable]
) -> T:
    """Return `function(value)`, after trying it under the iteration orders of the sets in `value`.

    Raises ModelError, naming the call `where`, if `key(result)` differs between the orders.
    """
    if SET not in identity(value):
        return function(value)
    call = partial(function, convert_sets(value, SetView))
    result: T = convert_sets(single_result(where, call, key), frozenset)
    return result


def single_result(where: str, call: Callable[[], T], key: Callable[[T], Hashable]) -> T:
    """Return the result of a call on SetViews. Raises ModelError if its `key` depends on order."""
    results = try_orders(call).results
    if results[1:] and len({*map(key, results)}) > 1:
        raise order_error(where, "but must have a single result")
    return results[0]
