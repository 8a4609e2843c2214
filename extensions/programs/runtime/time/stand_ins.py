"""Objects that `time.time()` returns in place of floats, to see what a program does with the time.

If states held the absolute time, a periodic program would have infinitely many. So a state holds
only the age of each clock reading (an `Instant`). Readings older than `clock.memory` are
*forgotten*: they all count as equal.

Each operation still gives the exact result. If that result depends on more than the state holds,
the search restarts with more detailed states. That can happen when a reading is *revealed*, which
means that the program gets its plain number.

An `Instant` is not a `float`, because C code such as `json.dumps` could then read it unnoticed.
Once states hold the absolute time, readings are subclasses of `float` and `int` (`Followed`).

The simulated clock stands still between timers, unlike a real one. That has two effects:

* On a real clock, `now - sent > 5` is true after `sleep(5)`. Here the later reading wins such a
  tie. Adding a tiny delay instead would make every round of a loop a new state.
* A real message may arrive at any moment. A number that depends on that moment is inexact, and its
  `Slack` says how it could differ. `clock.uses` warns if the program relies on it.

`clock.time.now` is in nanoseconds, and starts at `EPOCH`. A clock's *origin* is what it shows then.
Every reading lies between half of its origin and `LATEST`. Uses of a reading by the checker itself
do not count.
"""

from __future__ import annotations

import math
import operator
import sys
from collections.abc import Callable
from copy import deepcopy
from typing import Any, NamedTuple, Protocol, override

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.class_node import CURRENT
from roamcheck.programs.kinds import is_program_class

from .timeline import EPOCH, LATEST, MICROSECOND, SECOND, UPTIME, Timeline
from .uses import LIBRARY, Uses, caller, is_harmless, module_of

# These modules do the same with a reading as with a float, or nothing that matters.
INDIFFERENT = (*LIBRARY, "abc.", "copy.", "logging.", "importlib.", "_frozen_importlib")
GLOBALS = globals()
Comparison = Callable[[Any, Any], bool]


class Source(Protocol):
    """The clock that makes readings. Each `need_` method asks for states with more detail."""

    time: Timeline
    memory: int  # the greatest age of a reading that states tell apart
    reach: float  # readings that lie further ahead are not compared

    latest: int  # the latest time of any `Instant` so far
    uses: Uses
    tells_kinds: bool  # whether states say which readings are of the wall clock
    found: set[Moment] | None  # set only while the readings in a state are being collected

    def phase(self) -> int | None: ...  # the fraction of the current second, if states hold it
    def new_moment(self, is_wall: bool) -> Moment: ...
    def need_memory(self, more: float) -> None: ...  # raise `memory` by `more` nanoseconds
    def need_order(self) -> None: ...  # hold which reading was made first
    def need_reach(self) -> None: ...  # hold distances beyond `reach`
    def need_phase(self) -> None: ...  # hold the fraction of the current second
    def need_absolute(self) -> None: ...  # hold the time itself
    def need_plainer(self) -> None: ...  # hand out readings that are more like real numbers
    def need_resolution(self, duration: float) -> None: ...  # make the tick divide `duration`


def nanoseconds(amount: float, unit: int = SECOND) -> int:
    """Convert an amount in `unit` to nanoseconds.

    Seconds are rounded to microseconds, the precision that a float timestamp can still hold.
    """
    return round(amount * 1_000_000) * MICROSECOND if unit == SECOND else round(amount)


def in_unit(value: int, unit: int) -> Any:
    """Convert nanoseconds to what the program counts in: seconds, or nanoseconds."""
    return value / SECOND if unit == SECOND else value


def is_number(value: object) -> bool:
    return issubclass(type(value), int | float)  # `isinstance` would ask for `__class__`


def sign(number: float) -> int:
    return (number > 0) - (number < 0)


class Slack(NamedTuple):
    """How a number that is computed from readings may differ from its value on a real clock."""

    lean: int  # 1 if the real value is slightly greater, -1 if slightly less, or else 0
    direction: int  # the sign of its change if time passed between timers; 0 if it is exact
    start: float  # the number's value if no time had passed at all

    def may_cross(self, limit: float) -> bool:
        """Return whether the number could pass `limit` if more time went by between timers."""
        return math.isfinite(limit) and (limit - self.start) * self.direction > 1e-9

    def scaled(self, factor: float) -> Slack:
        """Return the slack of the number times `factor`. A negative factor flips both signs."""
        turn = sign(factor)
        return Slack(self.lean * turn, self.direction * turn, self.start * factor if turn else 0)

    def shifted(self, amount: float) -> Slack:
        return self._replace(start=self.start + amount)


UNKNOWN = Slack(0, 1, -math.inf)  # the slack of a number that may cross any limit
EXACT = Slack(0, 0, 0)


def decide(clock: Source, value: float, slack: Slack, limit: float, comparison: Comparison) -> bool:
    """Return the result of comparing `value`, which is computed from readings, with `limit`.

    If the two are equal, `slack.lean` breaks the tie. The outcome is reported to `clock.uses`,
    which warns if the passing of time could have changed it.
    """
    outcome = comparison(slack.lean, 0) if value == limit else comparison(value, limit)
    # The last argument is how far the value must still move to change the outcome.
    clock.uses.compared(outcome, slack.may_cross(limit), (limit - value) * (slack.lean or 1))
    return outcome


class Moment:
    """One call of a clock. The reading `t` and a sum such as `t + 5` share the same `Moment`."""

    __slots__ = ("era", "is_wall", "number", "rank", "step", "time")

    def __init__(self, clock: Source, number: int, era: object, is_wall: bool) -> None:
        self.time = clock.time.now
        self.step = clock.time.step  # identifies the step that made this call
        self.number = number  # a serial number, in the order of the calls
        # Calls have the same era if only timers lie between them, so that the time between them is
        # exact. None is the era of the program's start.
        self.era = era
        self.is_wall = is_wall
        self.rank = 0  # its order among the state's readings, once that order has mattered

    @property
    def origin(self) -> int:
        """What this kind of clock shows when the program first starts, in nanoseconds."""
        return EPOCH if self.is_wall else UPTIME


def gap(clock: Source, one: Moment, other: Moment, difference: float, unit: int) -> Slack:
    """Return how the time between two clock calls could differ on a real clock.

    `difference` is the simulated value of `one - other`. The real value is slightly greater if
    `one` is the later call, and slightly less if it is the earlier. If the calls have different
    eras, an input such as a message lies between them. Any amount of extra time may then have
    passed.
    """
    if one.is_wall and other.is_wall and one is not other:
        clock.uses.assume_wall_clock()  # the verdict assumes that this clock is never set back
    direction = sign(one.number - other.number)
    if one.era == other.era:
        return Slack(direction, 0, 0)
    return Slack(direction, direction, difference - in_unit(one.time - other.time, unit))


def note_use_of_class() -> None:
    """Switch to more realistic readings if a program inspects a reading's class, which is not
    `float`.
    """
    # `CURRENT` has the running step, if any. Frame 2 is the caller of the special method.
    program = getattr(CURRENT.value, "node", None)
    loop = getattr(program, "_loop", None) if is_program_class(type(program)) else None
    if loop is not None and not module_of(sys._getframe(2)).startswith(INDIFFERENT):
        loop.clock.readings.need_plainer()


class StandIn(type):
    """The metaclass of readings, which reports code that inspects a reading's class.

    A call such as `map(type, ...)` can get the class unnoticed. So the class itself reports being
    compared, hashed, printed or asked for an attribute.
    """

    @override
    def __eq__(cls, other: object) -> bool:
        note_use_of_class()
        return cls is other

    @override
    def __hash__(cls) -> int:
        note_use_of_class()
        return type.__hash__(cls)

    @override
    def __repr__(cls) -> str:
        note_use_of_class()
        return type.__repr__(cls)

    @override
    def __getattribute__(cls, name: str) -> Any:
        note_use_of_class()
        return type.__getattribute__(cls, name)


class ClockReading(metaclass=StandIn):
    """The base class of objects that pose as numbers. States record only part of their value."""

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
        """Return the plain number, and count it as revealed unless the caller is the checker."""
        return self.number() if module_of(caller()).startswith(roles.MACHINERY) else self.revealed()

    @property  # type: ignore[misc]
    @override
    def __class__(self) -> type:
        # Code that asks for the class may treat a stand-in differently, so reveal the number.
        if module_of(caller()).startswith((*roles.MACHINERY, "asyncio.")):
            return type(self)
        return type(self.revealed())

    @override
    def __getattribute__(self, name: str) -> Any:
        """Look up `name` on the plain number, unless the caller is the checker or `copy`.

        This hides the stand-in's own attributes, so that a program's `getattr(t, "value", t)`
        returns `t`, as it does for a float.
        """
        frame = sys._getframe(1)
        is_own = frame.f_globals is GLOBALS or name == "__class__"
        if is_own or module_of(frame).startswith((*roles.MACHINERY, "copy.")):
            return object.__getattribute__(self, name)
        getattr(self.number(), name)  # if this raises AttributeError, nothing is revealed
        return getattr(self.revealed(), name)

    @override
    def __hash__(self) -> int:
        """Return 0, and reveal the number, since it may be used as a key.

        Nothing is revealed if asyncio hashes a timer by its deadline, which tells the program
        nothing.
        """
        frame = caller()
        is_of_timer = frame.f_code.co_qualname == "TimerHandle.__hash__"
        if not is_of_timer:
            self.shown()  # called only to reveal it
        return 0

    def __bool__(self) -> bool:
        return bool(self.compare(0, operator.ne))

    def __index__(self) -> int:
        return int(self.revealed())

    @override
    def __repr__(self) -> str:
        return repr(self.shown())

    @override
    def __format__(self, specification: str) -> str:
        return format(self.shown(), specification)

    @override
    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        number = self.revealed()
        return type(number), (number,)

    def __copy__(self) -> ClockReading:
        return self

    def __deepcopy__(self, memo: object) -> ClockReading:
        return self


def revealed(value: Any) -> Any:
    """Return a reading as a plain number, which states must then hold; else the value itself."""
    return value.revealed() if issubclass(type(value), ClockReading) else value


def add_operators() -> None:
    """Give `ClockReading` the operators of a number, which Python looks up only on the class.

    Comparisons call `compare`. The other operators reveal their operands and work on the plain
    numbers, which is always sound. Subclasses override the operators that can reveal less.
    """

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
    """A point in time, which states hold as its distance from now.

    `value` is in nanoseconds, and `unit` is the program's unit, such as `SECOND`. If the instant
    was computed from a forgotten reading, states know only that it lies before `bound`.
    """

    __slots__ = ("bound", "is_distant", "moment", "step", "unit", "value")

    def __init__(
        self, clock: Source, moment: Moment, value: int, unit: int, bound: int | None = None
    ) -> None:
        self.clock = clock
        self.moment = moment
        self.value = value
        self.unit = unit
        self.bound = bound
        self.step = clock.time.step  # during this step, the instant's distance from now is known
        # States do not hold the distance to a time beyond `clock.reach`, such as a deadline that
        # never comes.
        self.is_distant = is_distant = bound is None and value - clock.time.now > clock.reach
        # An idle program's clock keeps ticking until `latest` is older than `memory`.
        if not is_distant:
            clock.latest = max(clock.latest, value if bound is None else bound)

    def compared(self) -> tuple[object, ...]:
        """Return what a state holds of this, such as "now -2.0" or "before now -5.0"."""
        clock = self.clock
        if self.is_distant:
            return ("beyond the horizon",)
        bound = self.known_bound(is_fresh=False)
        distance = in_unit((self.value if bound is None else bound) - clock.time.now, self.unit)
        text = f"{'' if bound is None else 'before '}now{f' {distance:+}' if distance else ''}"
        text += "" if self.unit == SECOND else " (ns)"
        text += " (wall clock)" if self.moment.is_wall and clock.tells_kinds else ""
        # If the order of readings has mattered, the clock collects them in `found` to rank them.
        if bound is None and clock.found is not None:
            clock.found.add(self.moment)
        if bound is None and self.moment.rank:
            text += f" (reading {self.moment.rank})"
        # Add the fraction of the current second, if states hold it. A property's result may depend
        # on that fraction, and the property's cache key has only the attributes that it reads.
        return (text,) if clock.phase() is None else (text, clock.phase())

    def known_bound(self, is_fresh: bool) -> int | None:
        """Return the upper bound that states hold for this time, or None if they hold it exactly.

        `is_fresh` says that the instant was computed in the running step, so it cannot have been
        forgotten yet.
        """
        oldest = self.clock.time.now - self.clock.memory
        if self.bound is not None:
            return max(self.bound, oldest)
        return None if is_fresh or self.value >= oldest else oldest

    def used(self) -> int | None:
        """Return the upper bound that states hold for this time, or None if they hold it exactly.

        States omit the distance to a time beyond `clock.reach`. So if such an instant is from an
        earlier step, ask them to hold its distance.
        """
        is_fresh = self.step == self.clock.time.step
        if self.is_distant and not is_fresh:
            self.clock.need_reach()
        return self.known_bound(is_fresh)

    def exact(self) -> int:
        """Return the value, and have states record its distance from now."""
        if (bound := self.used()) is not None:
            self.clock.need_memory(bound - self.value)
        return self.value

    @override
    def number(self) -> Any:
        return in_unit(self.value - EPOCH + self.moment.origin, self.unit)

    @override
    def revealed(self) -> Any:
        self.clock.need_absolute()
        return self.number()

    def is_like(self, other: Any) -> bool:
        return type(other) is Instant and other.clock is self.clock and other.unit == self.unit

    @override
    def compare(self, other: Any, comparison: Comparison) -> Any:
        """Compare with any value, and have states hold as much of the time as the outcome needs.

        The absolute time is needed only for a plain number that could be a time, or for a reading
        of another class, clock or unit.
        """
        if self.is_like(other):
            return self.compare_instant(other, comparison)
        if not is_number(other):
            is_reading = issubclass(type(other), ClockReading)
            return comparison(self.revealed(), other.revealed()) if is_reading else NotImplemented
        # A number far from any real time, as in `last = 0` or `deadline = inf`, reveals nothing.
        other = bare(other)
        is_near = self.moment.origin / 2 <= other * self.unit <= LATEST
        return comparison(self.revealed() if is_near else self.number(), other)

    def compare_instant(self, other: Instant, comparison: Comparison) -> bool:
        """Compare two readings of one node. That needs their order, but no absolute time."""
        if self.moment.is_wall != other.moment.is_wall and not (
            self.is_distant or other.is_distant
        ):
            return comparison(self.number(), other.number())  # the two clocks are decades apart
        if other is not self:
            self.order_against(other)
        difference = self.minus(other)
        if module_of(caller()).startswith(
            roles.MACHINERY
        ):  # timers with one deadline keep their order
            return comparison(difference, 0)
        if not difference:  # a tie goes to the later call
            self.order_calls(other)
        slack = gap(self.clock, self.moment, other.moment, difference, self.unit)
        return decide(self.clock, difference, slack, 0, comparison)

    def minus(self, other: Instant) -> Any:
        """Return the plain difference, without asking states to hold anything for it."""
        origins = self.moment.origin - other.moment.origin
        return in_unit(self.value - other.value + origins, self.unit)

    def order_calls(self, other: Instant) -> None:
        """Have states record which of the two was read first, unless one was read in this step."""
        steps = self.moment.step, other.moment.step
        if self.moment is not other.moment and self.clock.time.step not in steps:
            self.clock.need_order()

    def order_against(self, other: Instant) -> None:
        """Have states record enough to tell which of the two instants is earlier.

        For a forgotten instant, states know only an upper bound. So `memory` may have to grow until
        that bound is no later than the other instant. `need_memory` ignores an amount of zero or
        less.
        """
        own, others = self.used(), other.used()
        if own is not None and others is not None:
            (self if self.value > other.value else other).exact()
        elif own is not None:
            self.clock.need_memory(own - other.value)
        elif others is not None:
            self.clock.need_memory(others - self.value)

    def __add__(self, amount: Any) -> Any:
        """Return a shifted `Instant`, as for `now + 5`, or a plain number if the sum is no time."""
        if type(amount) is Elapsed:
            amount = amount.revealed()
        if not is_number(amount):
            return self.revealed() + revealed(amount)
        amount = bare(amount)
        if not abs(amount) * self.unit < LATEST**2:  # infinity, or a number that absorbs any time
            return self.number() + amount
        offset = nanoseconds(amount, self.unit)
        if offset < 0:  # repeated subtractions could push a forgotten time out of range
            self.exact()
        bound = self.used()
        distance = (self.value if bound is None else bound) + offset - self.clock.time.now
        # `compare` relies on every `Instant` lying in this range.
        if not -self.moment.origin / 2 < distance < LATEST / 2:
            return self.revealed() + amount
        self.clock.need_resolution(offset)  # or else the model's ticks could skip that time
        bound = None if bound is None else bound + offset
        return Instant(self.clock, self.moment, self.value + offset, self.unit, bound)

    __radd__ = __add__

    def __sub__(self, other: Any) -> Any:
        """Subtract a number or a reading. Return an `Elapsed` if just one reading is forgotten."""
        if is_number(other) or type(other) is Elapsed:
            return self + -other
        if not self.is_like(other):
            return self.revealed() - revealed(other)
        difference = self.minus(other)
        own, others = self.used(), other.used()
        if other is self:
            return difference
        if own is not None and others is None:  # only `self` is forgotten, so swap the operands
            return -(other - self)
        slack = gap(self.clock, self.moment, other.moment, difference, self.unit)
        if own is None and others is not None:
            # `other` lies before its bound, so states know that the difference exceeds `least`.
            least = in_unit(
                self.value - others + self.moment.origin - other.moment.origin, self.unit
            )
            return Elapsed(self.clock, difference, least, self.unit, slack)
        # Neither or both are forgotten. States must then determine the whole difference.
        self.exact()
        other.exact()
        self.order_calls(other)
        return duration(self.clock, difference, slack)

    def __ceil__(self) -> Any:
        """Round up to a whole second, as libraries do so that their timers fire together."""
        if self.unit != SECOND:  # nanoseconds are whole already
            return self
        self.clock.need_phase()  # the result depends on the fraction of the current second
        return Instant(self.clock, self.moment, -(-self.exact() // SECOND) * SECOND, SECOND)


class CommonInstant(Instant):
    """A time on the clock that all programs share, which only a property can read.

    A state holds each program's readings by their distance from now. When this instant is compared
    with a reading, it is converted to that reading's clock. So `a.until < now < b.until` needs no
    absolute time.
    """

    __slots__ = ()

    @classmethod
    def of(cls, value: Any) -> Any:
        """Convert an `Instant` to a `CommonInstant`. Return any other value unchanged."""
        if type(value) is not Instant:
            return value
        return cls(value.clock, value.moment, value.value, value.unit)

    def operands(self, other: Any) -> tuple[Instant, Any]:
        """Return the pair (`self`, `other`), with each `CommonInstant` made an ordinary `Instant`.

        If `other` is an `Instant`, `self` is converted to its clock.
        """
        if type(other) is CommonInstant:
            return self.operands(None)[0], other.operands(None)[0]
        clock = other.clock if type(other) is Instant else self.clock
        # The result counts as a new reading of `clock`, and keeps its distance from now.
        moment = self.moment if clock is self.clock else clock.new_moment(self.moment.is_wall)
        value = self.value - self.clock.time.now + clock.time.now
        return Instant(clock, moment, value, self.unit), other

    @override
    def compare(self, other: Any, comparison: Comparison) -> Any:
        own, other = self.operands(other)
        return own.compare(other, comparison)

    @override
    def __add__(self, amount: Any) -> Any:
        return self.of(super().__add__(amount))

    __radd__ = __add__

    @override
    def __sub__(self, other: Any) -> Any:
        own, other = self.operands(other)
        return self.of(own - other)

    def __rsub__(self, other: Any) -> Any:
        own, other = self.operands(other)
        return other - own


class Elapsed(ClockReading):
    """A number such as `now - last_seen`, where `last_seen` is too old for states to hold exactly.

    States record only a `bound`, such as "more than 5 s". That is enough to decide `now - last_seen
    > 5`. `rate` is the extra `clock.memory`, in nanoseconds, that would move the bound by 1.
    """

    __slots__ = ("bound", "rate", "slack", "value")

    def __init__(
        self, clock: Source, value: float, bound: float, rate: float, slack: Slack
    ) -> None:
        self.slack = slack
        self.clock = clock
        self.value = value
        self.bound = bound
        self.rate = rate  # negative if the value lies below the bound

    def compared(self) -> tuple[object, ...]:
        return (f"{'more' if self.rate > 0 else 'less'} than {self.bound}",)

    @override
    def number(self) -> Any:
        return self.value

    @override
    def revealed(self) -> Any:
        self.clock.need_memory(max(1, (self.value - self.bound) * self.rate))
        return self.value

    @override
    def compare(self, other: Any, comparison: Comparison) -> Any:
        """Compare with a number. If `bound` does not settle the outcome, ask for more memory."""
        if not is_number(other):
            is_reading = issubclass(type(other), ClockReading)
            return comparison(self.revealed(), other.revealed()) if is_reading else NotImplemented
        other = bare(other)
        if math.isfinite(other) and (missing := (other - self.bound) * self.rate) > 0:
            self.clock.need_memory(missing)
            self.clock.need_resolution(missing)
        return decide(self.clock, self.value, self.slack, other, comparison)

    def __add__(self, other: Any) -> Any:
        """Add a finite number to both the value and its bound. Other operands reveal the value."""
        if type(other) is Instant:
            return other + self
        if not is_number(other) or not math.isfinite(other):
            return self.revealed() + revealed(other)
        other = bare(other)
        slack = self.slack.shifted(other)
        return Elapsed(self.clock, self.value + other, self.bound + other, self.rate, slack)

    def __mul__(self, other: Any) -> Any:
        """Multiply both the value and its bound, as in `elapsed * 1000`, which reveals nothing.

        A negative factor flips the sign of `rate`, and so the side of the bound. Zero, infinity or
        another reading would leave no useful bound, so then the number is revealed.
        """
        if not is_number(other) or not other or not math.isfinite(other):
            return self.revealed() * revealed(other)
        other = bare(other)
        slack = self.slack.scaled(other)
        return Elapsed(self.clock, self.value * other, self.bound * other, self.rate / other, slack)

    def __truediv__(self, other: Any) -> Any:
        """Divide both the value and its bound. Zero, infinity or a reading reveals the value."""
        if not is_number(other) or not other or not math.isfinite(other):
            return self.revealed() / revealed(other)
        other = bare(other)
        slack = self.slack.scaled(1 / other)
        return Elapsed(self.clock, self.value / other, self.bound / other, self.rate * other, slack)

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


class Followed(metaclass=StandIn):
    """A real `float` or `int` whose value is in the state, and which reports how it is used."""

    _clock: Source
    _slack: Slack

    def _compare(self, other: Any, comparison: Comparison) -> bool:
        raise NotImplementedError

    def _is_inexact(self) -> bool:
        """Return whether the value would differ if time passed between timers."""
        return bool(self._slack.direction)

    def _number(self) -> Any:
        """Return the plain number, shifted by a tiny amount towards the value on a real clock."""
        value = bare(self)
        return value + self._slack.lean * (1 if type(value) is int else 1e-9)

    def _converted(self) -> Any:
        """Return the plain number. If it is inexact, tell `clock.uses` that tracking ends here."""
        if self._is_inexact():
            self._clock.uses.converted(caller(), bare(self))
        return self._number()

    def _apply(self, function: Callable[..., Any], *operands: Any) -> Any:
        """Return `function(*operands)` for a non-linear operation, where `self` is an operand.

        If an operand is inexact, the result could really be anything. A numeric result is then
        tracked as a `Duration`. Any other result, such as a tuple, is reported at once for a
        warning.
        """
        followed = [each for each in operands if issubclass(type(each), Followed)]
        result = function(*(each._number() if is_followed(each) else each for each in operands))
        if not any(each._is_inexact() for each in followed):
            return result
        if is_number(result):
            return duration(self._clock, result, UNKNOWN)
        self._clock.uses.converted(caller(), None)
        return result

    @property  # type: ignore[misc]
    @override
    def __class__(self) -> type:
        return type(self) if module_of(caller()).startswith(roles.MACHINERY) else type(bare(self))

    @override
    def __hash__(self) -> int:
        return hash(bare(self))

    def __bool__(self) -> bool:
        return self._compare(0, operator.ne)

    def __int__(self) -> int:
        return int(self._converted())

    def __float__(self) -> float:
        self._converted()
        return float(bare(self))

    @override
    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        note_use_of_class()  # a real float's pickle differs, which the program could notice
        return type(bare(self)), (self._converted(),)

    def __copy__(self) -> Followed:
        return self

    def __deepcopy__(self, memo: dict[Any, Any]) -> Any:
        """Return this immutable number itself, or a plain one for `with_plain_numbers`."""
        if REPLACED not in memo:
            return self
        memo[REPLACED] = True
        return self._converted()


REPLACED = "replaced"  # a key in the memo of a deep copy that is to have plain numbers


def with_plain_numbers(value: Any) -> Any:
    """Return `value`, or a copy with plain numbers if it contains `Followed` numbers.

    A `Followed` number refers to its clock, so it must not leave its program.
    `Followed.__deepcopy__` sees `REPLACED` in the memo, returns a plain number, and sets that entry
    to True.
    """
    memo: dict[Any, Any] = {REPLACED: False}
    try:
        copy = deepcopy(value, memo)
    except Exception:  # the caller will report what it cannot send
        return value
    return copy if memo[REPLACED] else value


def is_followed(value: object) -> bool:
    return issubclass(type(value), Followed)


def bare(value: Any) -> Any:
    """Return a `Followed` number as a plain one, reporting no use; else the value itself."""
    if not is_followed(value):
        return value
    return float.__float__(value) if issubclass(type(value), float) else int.__int__(value)


def add_followed_operators() -> None:
    """Give `Followed` the operators of a number, each of which reports its use.

    The inherited operators of `float` and `int` would return plain results unnoticed. Subclasses
    define `+` and `-`, for which they can compute the slack.
    """

    def add(name: str, method: Callable[..., Any]) -> None:
        """Define an operator that returns `NotImplemented` if the other operand is no number."""

        def checked(self: Any, other: Any) -> Any:
            return method(self, other) if is_number(other) else NotImplemented

        setattr(Followed, f"__{name}__", checked)

    def add_binary(name: str, function: Callable[[Any, Any], Any]) -> None:
        add(name, lambda self, other: self._apply(function, self, other))
        add(f"r{name}", lambda self, other: self._apply(function, other, self))

    def add_comparison(name: str, comparison: Comparison) -> None:
        add(name, lambda self, other: self._compare(other, comparison))

    def add_rounding(function: Callable[..., Any]) -> None:
        name = f"__{function.__name__}__"
        setattr(Followed, name, lambda self, *digits: self._apply(function, self, *digits))

    for name in ("mul", "truediv", "floordiv", "mod", "pow"):
        add_binary(name, getattr(operator, name))
    add_binary("divmod", divmod)
    for name in ("lt", "le", "eq", "ne", "ge", "gt"):
        add_comparison(name, getattr(operator, name))
    for rounding in (round, math.trunc, math.floor, math.ceil):
        add_rounding(rounding)


add_followed_operators()


class Duration(Followed):
    """A number computed from the time between two readings, such as `now - sent`."""

    def _compared(self) -> tuple[object, ...]:
        return bare(self), self._slack.lean

    @override
    def _compare(self, other: Any, comparison: Comparison) -> bool:
        """Compare with a number. For two durations, compare their difference with zero."""
        if issubclass(type(other), Duration):
            difference = bare(self) - bare(other)
            return decide(self._clock, difference, self._sum(other, -1), 0, comparison)
        return decide(self._clock, bare(self), self._slack, bare(other), comparison)

    def _sum(self, other: Any, factor: int) -> Slack:
        """Return the slack of `self + factor * other`.

        An exact `other` only shifts the slack. If `other` is inexact, the sum may cross any limit.
        """
        own = self._slack
        if not issubclass(type(other), Duration):
            return own.shifted(factor * other)
        others = other._slack.scaled(factor)
        lean = sign(own.lean + others.lean)
        if not others.direction:
            return own.shifted(factor * bare(other))._replace(lean=lean)
        return UNKNOWN._replace(lean=lean)

    def __add__(self, other: Any) -> Any:
        if not is_number(other) or issubclass(type(other), Stamp):
            return NotImplemented
        return duration(self._clock, bare(self) + bare(other), self._sum(other, 1))

    def __mul__(self, other: Any) -> Any:
        if not is_number(other) or is_followed(other):
            return super().__mul__(other)  # type: ignore[misc]
        return duration(self._clock, bare(self) * other, self._slack.scaled(other))

    def __truediv__(self, other: Any) -> Any:
        if not is_number(other) or is_followed(other):
            return super().__truediv__(other)  # type: ignore[misc]
        return duration(self._clock, bare(self) / other, self._slack.scaled(1 / other))

    def __neg__(self) -> Any:
        return self * -1

    def __sub__(self, other: Any) -> Any:
        return self + -other if is_number(other) else NotImplemented

    def __rsub__(self, other: Any) -> Any:
        return -self + other

    def __abs__(self) -> Any:
        return self if self._number() >= 0 else -self

    @override
    def __format__(self, specification: str) -> str:
        """Format as a number. If it is inexact, sending that text will give a warning."""
        text = format(bare(self), specification)
        if self._is_inexact():
            self._clock.uses.look_for_duration(text.strip())
        return text

    __radd__ = __add__
    __rmul__ = __mul__


class FloatDuration(Duration, float):
    pass


class IntDuration(Duration, int):
    pass


def duration(clock: Source, value: float, slack: Slack) -> Any:
    """Return a `Duration`, or the plain value if a real clock would give just the same.

    If the value is inexact, the step's outgoing data is searched for its digits, to warn if it is
    sent.
    """
    if not (slack.lean or slack.direction) or not math.isfinite(value):
        return value
    result = IntDuration(value) if type(value) is int else FloatDuration(value)
    result._clock = clock
    result._slack = slack
    if slack.direction:
        # C code formats a float unnoticed, so search sent data for its two usual spellings.
        for shown in (value, round(value, 3)):
            clock.uses.look_for_duration(repr(shown))
    return result


class Stamp(Followed):
    """A reading that is a real number, used once states hold the absolute time.

    Sums and differences are rounded to microseconds. Otherwise `now - start >= 0.1` could be false
    0.1 s after `start`, which no real clock allows.
    """

    _slack = EXACT
    _moment: Moment
    _unit: int

    def _compared(self) -> tuple[object, ...]:
        return (bare(self),)

    @override
    def _is_inexact(self) -> bool:
        return self._moment.era is not None

    @override
    def _number(self) -> Any:
        if self._moment.is_wall and not is_harmless(caller()):
            self._clock.uses.assume_wall_clock()  # the result may be compared unnoticed
        return bare(self)

    def _minus(self, other: Any) -> tuple[Any, Slack]:
        """Return `self - other`, rounded to six decimals, and the slack of that difference."""
        difference = round(bare(self) - bare(other), 6)
        if type(other) is type(self):
            return difference, gap(self._clock, self._moment, other._moment, difference, self._unit)
        # If the two are years apart, as with `last = 0`, no delay could matter.
        if not abs(difference) * self._unit < UPTIME / 2:
            return difference, EXACT
        # `other` is near this reading, so it is a timestamp from a message or a file. Calling
        # `_number` makes the verdict assume that the wall clock is never set back.
        self._number()
        return difference, UNKNOWN if self._is_inexact() else EXACT

    @override
    def _compare(self, other: Any, comparison: Comparison) -> bool:
        if module_of(caller()).startswith(roles.MACHINERY):
            return comparison(bare(self), bare(other))
        return decide(self._clock, *self._minus(other), 0, comparison)

    def __add__(self, other: Any) -> Any:
        if not is_number(other):
            return NotImplemented
        return stamp(self._clock, self._moment, round(bare(self) + bare(other), 6), self._unit)

    def __sub__(self, other: Any) -> Any:
        """Give an earlier `Stamp` for `now - 5`, and a `Duration` for `now - then`.

        A plain number counts as a time if it is large enough to be a reading.
        """
        if not is_number(other):
            return NotImplemented
        if type(other) is not type(self) and bare(other) * self._unit < UPTIME / 2:
            return self + -bare(other)
        return duration(self._clock, *self._minus(other))

    def __rsub__(self, other: Any) -> Any:
        """Give the `Duration` for `deadline - now`, where the deadline is a plain number."""
        if not is_number(other):
            return NotImplemented
        difference, slack = self._minus(other)
        return duration(self._clock, -difference, slack.scaled(-1))

    def __neg__(self) -> Any:
        return self._apply(operator.neg, self)

    __radd__ = __add__


class Timestamp(Stamp, float):
    pass


class IntTimestamp(Stamp, int):
    pass


def stamp(clock: Source, moment: Moment, value: float, unit: int) -> Any:
    """Return an absolute time as a number that remembers which call of the clock it is from."""
    result = IntTimestamp(value) if type(value) is int else Timestamp(value)
    result._clock = clock
    result._moment = moment
    result._unit = unit
    return result


STAND_INS = (Instant, Elapsed, Timestamp, IntTimestamp, FloatDuration, IntDuration)
