"""Stand-ins for an event's name and for a node's record of events, which detect forbidden uses.

The search erases finished events from records such as `received`, and reuses their names. That is
sound if handlers keep to two rules. A name may only be copied, matched against filters, and
compared with other events. A record may only be extended, and tested with `in`. A finished event
occurs only in records, so no handler can ask whether it is `in` one. Erasing it thus changes no
answer.

The stand-ins do not inherit from `str` or `tuple`, since C code could then read them unnoticed.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import fields
from types import FrameType
from typing import Any, NoReturn

from roamcheck.model.papers.sealed import Sealed

from .opaque import Opaque, Usage
from .sites import calling_frame, is_bundled, is_logging, is_searching

EVENT_NAME = re.compile(r"e\d+")


def is_plain_name(value: Any) -> bool:
    """Return whether a value is a real string such as "e1".

    A handler under test gets only stand-ins, so it must have made up such a string.
    """
    return issubclass(type(value), str) and EVENT_NAME.fullmatch(value) is not None


class EventName(Opaque):
    """A stand-in for an event's name.

    Comparing it with a constant such as "e1" is forbidden, but looking it up in `Rules.matching` is
    allowed. `__eq__` tells the two apart by identity: `name` is the very object that is the key in
    that dict.
    """

    __slots__ = ("name",)
    stands_for = str

    def __init__(self, usage: Usage, name: str) -> None:
        self.usage = usage
        self.name = name

    def refuse(self, *_: object, how: str = "reads") -> NoReturn:
        self.usage.refuse(f"{how} the name of an event")

    def __eq__(self, other: object) -> bool:
        if other is self or other is self.name:
            return True
        if is_plain_name(other):
            self.refuse(how=f"compares {other!r} with")
        return False

    def __hash__(self) -> int:
        self.note_hash(calling_frame())
        return hash(self.name)

    def __bool__(self) -> bool:
        return True

    def precedes(self, other: Any, caller: FrameType) -> bool:
        if type(other) is not EventName:
            if other != "":  # comparing with "" is harmless, since it precedes every name
                self.refuse(how="compares a constant with")
            return False
        if other is not self and not is_bundled(caller):
            self.usage.ordered.update((self.name, other.name))
            order = self.usage.order
            if self.name in order and other.name in order:
                return order.index(self.name) < order.index(other.name)
        return self.name < other.name

    def __lt__(self, other: object) -> bool:
        return self.precedes(other, calling_frame())

    def __le__(self, other: object) -> bool:
        return other is self or self.precedes(other, calling_frame())

    def __gt__(self, other: object) -> bool:
        return other is not self and not self.precedes(other, calling_frame())

    def __ge__(self, other: object) -> bool:
        return not self.precedes(other, calling_frame())

    def __format__(self, _: str = "") -> str:
        if not is_logging(calling_frame()):
            self.refuse(how="formats")
        return self.name

    __repr__ = __format__


class WatchedRecord(Opaque):
    """A stand-in for the record of events in a node's field `name`.

    `records` has the names of all the node's fields that are such records.
    """

    __slots__ = ("events", "name", "records")
    stands_for: type = tuple

    def __init__(self, usage: Usage, name: str, events: Any, records: Collection[str]) -> None:
        self.usage = usage
        self.name = name
        self.events = events
        self.records = records

    def refuse(self, *_: object, how: str = "reads") -> NoReturn:
        self.usage.refuse(f"{how} `{self.name}` other than with `in`")

    def count(self, e: object) -> int:
        return [*self.events].count(e)

    def __contains__(self, e: object) -> bool:
        return self.count(e) > 0  # `count` uses `==`, which detects a made-up name; a set may not

    def __add__(self, other: tuple[Any, ...]) -> WatchedRecord:
        return WatchedRecord(self.usage, self.name, (*self.events, *other), self.records)

    def __radd__(self, other: tuple[Any, ...]) -> WatchedRecord:
        return WatchedRecord(self.usage, self.name, (*other, *self.events), self.records)

    def __eq__(self, other: Any) -> bool:
        if type(other) is not type(self) or other.name != self.name:
            self.refuse()
        return bool(self.events == other.events)

    def revealed(self, caller: FrameType) -> tuple[Any, ...]:
        if not is_searching(caller, self.records) and not is_logging(caller):
            self.refuse()
        return tuple(self.events)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.revealed(calling_frame()))

    def __reversed__(self) -> Iterator[Any]:
        return iter(self.revealed(calling_frame())[::-1])

    def __len__(self) -> int:
        return len(self.revealed(calling_frame()))  # `tuple(record)` calls `len` too

    def __repr__(self) -> str:
        if not is_logging(calling_frame()):
            self.refuse()
        return f"<{self.name}>"


class WatchedSet(WatchedRecord):
    """A stand-in for a record that is a frozenset.

    A set operation with another watched record is refused, since the result could depend on the
    finished events in both.
    """

    __slots__ = ()
    stands_for = frozenset

    def members_of(self, other: Any) -> frozenset[Any]:
        if type(other) in WATCHED:
            self.refuse()
        return frozenset(other)

    def union(self, *others: Any) -> WatchedSet:
        events = self.events.union(*map(self.members_of, others))
        return WatchedSet(self.usage, self.name, events, self.records)

    def difference(self, other: Any) -> WatchedSet:
        return WatchedSet(self.usage, self.name, self.events - (self & other), self.records)

    def intersection(self, other: Any) -> frozenset[Any]:
        return frozenset(e for e in self.members_of(other) if e in self)

    def __rsub__(self, other: Any) -> Any:
        return other - (self & other)

    __or__ = __ror__ = union
    __and__ = __rand__ = intersection
    __sub__ = difference


WATCHED = (WatchedRecord, WatchedSet)
Sequence.register(WatchedRecord)  # so that `case [first, *_]` asks for its length
for _name in ("getitem", "mul", "rmul", "hash", "bool", "lt", "le", "gt", "ge"):
    setattr(WatchedRecord, f"__{_name}__", WatchedRecord.refuse)
for _name in ("getitem", "mul", "rmul", "len", "iter", "contains", "add", "radd", "mod", "int"):
    setattr(EventName, f"__{_name}__", EventName.refuse)


def watching_class(kind: type, records: Collection[str], finished: EventName) -> type:
    """Return a subclass of the node class `kind` that watches how the user's code uses `records`.

    Each read of such a field gives a `WatchedRecord`. Wrapping the value once is not enough:
    `s.accepted(e).received` is a new tuple. Only a record with erased events needs watching. It is
    recognized by `finished`, the stand-in for those events.
    """

    def read(node: object, name: str) -> Any:
        value = object.__getattribute__(node, name)
        if name not in records or type(value) is Sealed:  # a sealed value refuses every use itself
            return value
        events = value.events if type(value) in WATCHED else value
        if is_bundled(calling_frame()) or not any(e is finished for e in events or ()):
            return events
        watched = WatchedSet if isinstance(events, frozenset) else WatchedRecord
        return watched(finished.usage, name, events, records)

    members = {"__getattribute__": read, "__module__": kind.__module__, "__slots__": ()}
    return type(kind.__name__, (kind,), members)


def recast(node: Any, kind: type, changes: dict[str, Any]) -> Any:
    """Return a changed copy of a node in another class, without running the user's code."""
    copy: Any = object.__new__(kind)
    for field in fields(node):
        object.__setattr__(copy, field.name, changes.get(field.name, getattr(node, field.name)))
    return copy
