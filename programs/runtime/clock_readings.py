"""Clock readings that know what a program does with them.

States are compared without the absolute time, so that a periodic program has finitely many. An
`Instant` counts by its distance from now, and all that are older than the clock's memory count as
equal. That is sound only while nothing depends on the rest. So each operation gives the exact
result, and tells the clock if the compared part does not determine it. The search then starts
again, and remembers more.

A reading is not a `float`, because C code reads the value of a subclass without calling any method:
`struct.pack`, `"%f" % t` and `json.dumps` would go unnoticed. On any other object it has to call
`__float__` or `__index__`, or ask for its `__class__`, or else reject it, which `detection.py`
notices. Once the absolute time is compared, the clock returns floats.
"""

from __future__ import annotations

import math
import operator
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any, Protocol

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.runtime import runtime_of

SECOND = 1_000_000_000  # times are whole nanoseconds
MICROSECOND = 1_000
EPOCH = 1_704_110_400 * SECOND  # noon on 1 January 2024, UTC
# Every reading lies between these, so a comparison with a number outside them reveals nothing.
EARLIEST = EPOCH // 2
LATEST = EPOCH * 1_000
CHECKER = tuple(f"roamcheck.{name}." for name in ("nodes", "programs", "model", "checker", "app"))
LIBRARY = (*CHECKER, "asyncio.", "contextlib.")
# These modules do the same with a reading as with a float, or nothing that matters.
INDIFFERENT = (*LIBRARY, "abc.", "copy.", "logging.", "importlib.", "_frozen_importlib")
GLOBALS = globals()
Comparison = Callable[[Any, Any], bool]


class Source(Protocol):
    """The clock, as its readings see it."""

    now: int
    step: int  # changes between any two steps
    memory: int  # the greatest age that is compared
    reach: float  # readings that lie further ahead are not compared

    latest: int  # of all instants so far

    def phase(self) -> int | None: ...
    def need_memory(self, more: float) -> None: ...
    def need_reach(self) -> None: ...
    def need_phase(self) -> None: ...
    def need_absolute(self) -> None: ...
    def need_plainer(self) -> None: ...
    def need_resolution(self, duration: float) -> None: ...


def nanoseconds(amount: float, unit: int = SECOND) -> int:
    """Convert from `unit`. Seconds are rounded to microseconds, which a float can still hold."""
    return round(amount * 1_000_000) * MICROSECOND if unit == SECOND else round(amount)


def in_unit(value: int, unit: int) -> Any:
    return value / SECOND if unit == SECOND else value


def is_number(value: object) -> bool:
    return issubclass(type(value), int | float)  # `isinstance` would ask for `__class__`


def module_of(frame: FrameType) -> str:
    return f"{frame.f_globals.get('__name__')}."


def caller() -> FrameType:
    """Return the frame that is using a reading or the clock."""
    frame = sys._getframe(1)
    helpers = (f"{__name__}.", "abc.", "roamcheck.programs.runtime.clock.")
    while frame.f_back is not None and module_of(frame) in helpers:
        frame = frame.f_back
    return frame


def note_use_of_class() -> None:
    program = getattr(CURRENT.get(), "node", None)
    loop = getattr(program, "_loop", None) if runtime_of(type(program)).has_event_loop else None
    if loop is not None and not module_of(sys._getframe(2)).startswith(INDIFFERENT):
        loop.clock.need_plainer()


class StandIn(type):
    """The type of a class that stands for `float`. A program may get one from `map(type, ...)`."""

    def __eq__(cls, other: object) -> bool:
        note_use_of_class()
        return cls is other

    def __hash__(cls) -> int:
        note_use_of_class()
        return type.__hash__(cls)

    def __repr__(cls) -> str:
        note_use_of_class()
        return type.__repr__(cls)

    def __getattribute__(cls, name: str) -> Any:
        note_use_of_class()
        return type.__getattribute__(cls, name)


class ClockReading(metaclass=StandIn):
    """A number of which the state has only a part."""

    __slots__ = ("clock",)
    clock: Source

    def number(self) -> Any:
        """Return the plain number, for a use that cannot influence the program."""
        raise NotImplementedError

    def revealed(self) -> Any:
        """Return the plain number, and have states record all that it depends on."""
        raise NotImplementedError

    def compare(self, other: Any, comparison: Comparison) -> Any:
        raise NotImplementedError

    def shown(self) -> Any:
        """Return the plain number, which the checker's own code may see for nothing."""
        return self.number() if module_of(caller()).startswith(CHECKER) else self.revealed()

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        # Code that asks for the type may go on to treat it differently from a real number.
        if module_of(caller()).startswith((*CHECKER, "asyncio.")):
            return type(self)
        return type(self.revealed())

    def __getattribute__(self, name: str) -> Any:
        """Show other code only the attributes of a number, as for `getattr(t, "value", t)`."""
        frame = sys._getframe(1)
        is_own = frame.f_globals is GLOBALS or name == "__class__"
        if is_own or module_of(frame).startswith((*CHECKER, "copy.")):
            return object.__getattribute__(self, name)
        getattr(self.number(), name)  # raises AttributeError for any value
        return getattr(self.revealed(), name)

    def __hash__(self) -> int:
        frame = caller()
        is_of_timer = frame.f_code.co_qualname == "TimerHandle.__hash__"
        if not is_of_timer:
            self.shown()
        return 0

    def __bool__(self) -> bool:
        return bool(self.compare(0, operator.ne))

    def __index__(self) -> int:
        return int(self.revealed())

    def __repr__(self) -> str:
        return repr(self.shown())

    def __format__(self, specification: str) -> str:
        return format(self.shown(), specification)

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        number = self.revealed()
        return type(number), (number,)

    def __copy__(self) -> ClockReading:
        return self

    def __deepcopy__(self, memo: object) -> ClockReading:
        return self


def revealed(value: Any) -> Any:
    return value.revealed() if issubclass(type(value), ClockReading) else value


def add_operators() -> None:
    """Give `ClockReading` the operators of a number. Subclasses replace those that reveal less."""

    def add(name: str, function: Callable[..., Any]) -> None:
        setattr(ClockReading, f"__{name}__", lambda *operands: function(*map(revealed, operands)))

    def add_binary(name: str, function: Callable[[Any, Any], Any]) -> None:
        add(name, function)
        add(f"r{name}", lambda right, left: function(left, right))

    def add_comparison(name: str, comparison: Comparison) -> None:
        setattr(ClockReading, f"__{name}__", lambda self, other: self.compare(other, comparison))

    for unary in (float, int, round, abs, operator.neg, operator.pos):
        add(unary.__name__, unary)
    for rounding in (math.trunc, math.floor, math.ceil):
        add(rounding.__name__, rounding)
    add_binary("divmod", divmod)
    arithmetic = ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow")
    for name in (*arithmetic, "and", "or", "xor", "lshift", "rshift"):
        add_binary(name, getattr(operator, f"__{name}__"))
    for name in ("lt", "le", "eq", "ne", "ge", "gt"):
        add_comparison(name, getattr(operator, name))


add_operators()


class Instant(ClockReading):
    """A point in time. `unit` is the number of nanoseconds in 1 of the program's arithmetic.

    One that was computed from a forgotten reading is only known to lie before `bound`.
    """

    __slots__ = ("bound", "is_distant", "step", "unit", "value")

    def __init__(self, clock: Source, value: int, unit: int, bound: int | None = None) -> None:
        self.clock = clock
        self.value = value
        self.unit = unit
        self.bound = bound
        self.step = clock.step  # until that ends, its distance from now is known
        self.is_distant = bound is None and value - clock.now > clock.reach
        if not self.is_distant:
            clock.latest = max(clock.latest, value if bound is None else bound)

    def compared(self) -> tuple[object, ...]:
        clock = self.clock
        if self.is_distant:
            return ("beyond the horizon",)
        bound = self.known_bound(is_fresh=False)
        distance = in_unit((self.value if bound is None else bound) - clock.now, self.unit)
        text = f"{'' if bound is None else 'before '}now{f' {distance:+}' if distance else ''}"
        text += "" if self.unit == SECOND else " (ns)"
        # A property is memoized by the attributes that it reads, without the clock.
        return (text,) if clock.phase() is None else (text, clock.phase())

    def known_bound(self, is_fresh: bool) -> int | None:
        """Return the time before which the state says that this lies; None if it says exactly."""
        oldest = self.clock.now - self.clock.memory
        if self.bound is not None:
            return max(self.bound, oldest)
        return None if is_fresh or self.value >= oldest else oldest

    def used(self) -> int | None:
        """Return `known_bound` for a computation."""
        is_fresh = self.step == self.clock.step
        if self.is_distant and not is_fresh:
            self.clock.need_reach()
        return self.known_bound(is_fresh)

    def exact(self) -> int:
        """Return the value, and have states record its distance from now."""
        if (bound := self.used()) is not None:
            self.clock.need_memory(bound - self.value)
        return self.value

    def number(self) -> Any:
        return in_unit(self.value, self.unit)

    def revealed(self) -> Any:
        self.clock.need_absolute()
        return self.number()

    def is_like(self, other: Any) -> bool:
        return type(other) is Instant and other.clock is self.clock and other.unit == self.unit

    def compare(self, other: Any, comparison: Comparison) -> Any:
        if self.is_like(other):
            if other is not self:
                self.order_against(other)
            return comparison(self.value, other.value)
        if not is_number(other):
            is_reading = issubclass(type(other), ClockReading)
            return comparison(self.revealed(), other.revealed()) if is_reading else NotImplemented
        # Programs begin with `last = 0` or `deadline = inf`.
        is_near = EARLIEST <= other * self.unit <= LATEST
        return comparison(self.revealed() if is_near else self.number(), other)

    def order_against(self, other: Instant) -> None:
        """Have states record enough to tell which of the two is earlier."""
        own, others = self.used(), other.used()
        if own is not None and others is not None:
            (self if self.value > other.value else other).exact()
        elif own is not None:
            self.clock.need_memory(own - other.value)
        elif others is not None:
            self.clock.need_memory(others - self.value)

    def __add__(self, amount: Any) -> Any:
        if type(amount) is Elapsed:
            amount = amount.revealed()
        if not is_number(amount):
            return self.revealed() + revealed(amount)
        if not abs(amount) * self.unit < LATEST**2:  # infinity, or a number that absorbs any time
            return self.number() + amount
        offset = nanoseconds(amount, self.unit)
        if offset < 0:  # so that nothing forgotten can drift below EARLIEST
            self.exact()
        bound = self.used()
        distance = (self.value if bound is None else bound) + offset - self.clock.now
        if not EARLIEST < EPOCH + distance < LATEST / 2:
            return self.revealed() + amount
        self.clock.need_resolution(offset)
        bound = None if bound is None else bound + offset
        return Instant(self.clock, self.value + offset, self.unit, bound)

    __radd__ = __add__

    def __sub__(self, other: Any) -> Any:
        if is_number(other) or type(other) is Elapsed:
            return self + -other
        if not self.is_like(other):
            return self.revealed() - revealed(other)
        difference = in_unit(self.value - other.value, self.unit)
        own, others = self.used(), other.used()
        if other is self or (own is None and others is None):
            return difference
        if own is None:
            assert others is not None
            least = in_unit(self.value - others, self.unit)
            return Elapsed(self.clock, difference, least, self.unit)
        if others is None:
            return -(other - self)
        self.exact()
        other.exact()
        return difference

    def __ceil__(self) -> Any:
        """Round up, as libraries do so that their timers fire together."""
        if self.unit != SECOND:
            return self
        self.clock.need_phase()
        return Instant(self.clock, -(-self.exact() // SECOND) * SECOND, SECOND)


class Elapsed(ClockReading):
    """A linear function of the age of a forgotten reading, such as `now - last_seen`.

    The state only has on which side of `bound` it lies. Each further `rate` nanoseconds of memory
    would move the bound by 1. So a test against a limit needs no more memory than that limit.
    """

    __slots__ = ("bound", "rate", "value")

    def __init__(self, clock: Source, value: float, bound: float, rate: float) -> None:
        self.clock = clock
        self.value = value
        self.bound = bound
        self.rate = rate  # negative if the value lies below the bound

    def compared(self) -> tuple[object, ...]:
        return (f"{'more' if self.rate > 0 else 'less'} than {self.bound}",)

    def number(self) -> Any:
        return self.value

    def revealed(self) -> Any:
        self.clock.need_memory(max(1, (self.value - self.bound) * self.rate))
        return self.value

    def compare(self, other: Any, comparison: Comparison) -> Any:
        if not is_number(other):
            is_reading = issubclass(type(other), ClockReading)
            return comparison(self.revealed(), other.revealed()) if is_reading else NotImplemented
        if math.isfinite(other) and (missing := (other - self.bound) * self.rate) > 0:
            self.clock.need_memory(missing)
            self.clock.need_resolution(missing)
        return comparison(self.value, other)

    def __add__(self, other: Any) -> Any:
        if type(other) is Instant:
            return other + self
        if not is_number(other) or not math.isfinite(other):
            return self.revealed() + revealed(other)
        return Elapsed(self.clock, self.value + other, self.bound + other, self.rate)

    def __mul__(self, other: Any) -> Any:
        if not is_number(other) or not other or not math.isfinite(other):
            return self.revealed() * revealed(other)
        return Elapsed(self.clock, self.value * other, self.bound * other, self.rate / other)

    def __truediv__(self, other: Any) -> Any:
        if not is_number(other) or not other or not math.isfinite(other):
            return self.revealed() / revealed(other)
        return Elapsed(self.clock, self.value / other, self.bound / other, self.rate * other)

    def __neg__(self) -> Any:
        return self * -1

    def __sub__(self, other: Any) -> Any:
        return self + -other

    def __rsub__(self, other: Any) -> Any:
        return -self + other

    def __abs__(self) -> Any:
        return self if self >= 0 else -self  # type: ignore[operator]

    __radd__ = __add__
    __rmul__ = __mul__


class Timestamp(float, metaclass=StandIn):
    """An absolute reading. Sums and differences are rounded like those of an `Instant`.

    Otherwise 0.1 s after `start`, `now - start >= 0.1` could be false, which no real clock allows.
    """

    __slots__ = ()
    digits = 6

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self) if module_of(caller()).startswith(CHECKER) else float

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        note_use_of_class()  # a float is pickled in another way
        return type(self), (float(self),)

    def __add__(self, other: Any) -> Any:
        if not is_number(other):
            return NotImplemented
        return type(self)(round(float(self) + other, self.digits))

    def __sub__(self, other: Any) -> Any:
        if not is_number(other):
            return NotImplemented
        difference = round(float(self) - float(other), self.digits)
        return type(self)(difference) if difference * SECOND > EARLIEST else difference

    def __rsub__(self, other: Any) -> Any:
        return round(other - float(self), self.digits) if is_number(other) else NotImplemented

    __radd__ = __add__
