"""A node's clock. Readings are compared by their distance from now, so periodic programs close."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

EPOCH = 1_000_000.0
NEVER = 1e12


class StaleReading(BaseException):
    """The program computes with a reading whose age is no longer compared."""


class Clock(list[Any]):
    """`[now, leak, memory, horizon, until]`. A list, so that only its adapter reads it.

    A clock with ticks runs until the latest time that the program has computed; else that is None.
    """

    __slots__ = ()

    def read(self) -> Instant:
        return self.at(self[0])

    def at(self, value: float) -> Instant:
        instant = Instant(round(value, 6))
        instant.clock = self
        if self[4] is not None and value < NEVER / 2:
            self[4] = max(self[4], value + self[2])
        return instant

    def compared(self) -> tuple[object, ...]:
        """Nothing, unless a reading has escaped as a plain number or has been rounded."""
        now, leak = self[:2]
        remaining = self[4] and max(0.0, round(self[4] - now, 6))
        return remaining, *{None: (), "phase": (round(now % 1, 6),), "all": (now,)}[leak]


class Instant(float):
    __slots__ = ("clock",)
    __hash__ = float.__hash__
    clock: Clock

    def compared(self) -> tuple[object, ...]:
        now, _, memory = self.clock[:3]
        distance = round(float.__sub__(self, now), 6)
        return ("never" if distance > NEVER / 2 else "past" if distance < -memory else distance,)

    def value(self) -> float:
        now, _, memory = self.clock[:3]
        if (age := round(float.__rsub__(self, now), 6)) > memory:
            raise StaleReading(f"computes with a clock reading that is {age:g} s old: raise memory")
        return float.__float__(self)

    def __add__(self, seconds: float) -> Instant:
        if not isinstance(seconds, int | float):
            return NotImplemented
        return self.clock.at(NEVER if seconds > self.clock[3] else self.value() + seconds)

    __radd__ = __add__

    def __sub__(self, other: float) -> float:
        if isinstance(other, Instant):
            return round(self.value() - other.value(), 6)
        return self.clock.at(self.value() - other)

    def __ceil__(self) -> Any:
        self.clock[1] = self.clock[1] or "phase"
        return self.clock.at(math.ceil(self.value()))


def escaping(name: str) -> Callable[..., Any]:
    def method(self: Instant, *arguments: object) -> Any:
        self.clock[1] = "all"
        return getattr(self.value(), name)(*arguments)

    return method


for _name in [
    "float",
    "int",
    "trunc",
    "floor",
    "round",
    "mul",
    "rmul",
    "truediv",
    "floordiv",
    "mod",
    "divmod",
    "neg",
    "rsub",
]:
    setattr(Instant, f"__{_name}__", escaping(f"__{_name}__"))
