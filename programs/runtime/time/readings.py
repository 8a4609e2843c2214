"""Hand out readings, and learn what they reveal.

Two states may count as equal only if the program cannot tell them apart by its readings. How much
of the time a state holds for that is the node's *level*:

    RELATIVE  the age of each reading, up to `memory`; older ones are *forgotten*, and all equal
    PHASE     also the fraction of the current second, for code that rounds up to whole seconds
    ABSOLUTE  the time itself; readings are subclasses of `float` and `int`
    PLAIN     the same, but readings are real numbers, whose uses cannot be seen

Below PLAIN a reading is a stand-in, which calls a `need_` method here if it is used in a way that
the state does not determine. The need is noted in `precision`, which all copies of all nodes share,
and the search starts again. So the level and the memory are fixed within one search, and only grow
from one to the next. Times and durations are in nanoseconds.

`time.now` starts at `EPOCH`, as does the wall clock. The monotonic clock then shows `UPTIME`. An
`Instant` is the stand-in below ABSOLUTE, and `stamp` makes the one at that level.
`bare(revealed(t))` turns either into a real number. A reading is *exact* if only the start and
timers have led to it (`time.is_on_time`). After a message, a real clock could show any later time.
"""

from __future__ import annotations

import math
import sys
import threading
from collections.abc import Callable, Iterable
from types import FrameType
from typing import Any, Protocol

from roamcheck.nodes.class_node import CURRENT, Effects, Node
from roamcheck.nodes.guards.reachability import is_sealed
from roamcheck.nodes.learned import ClockSetting
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.programs.runtime.fidelity import is_faithful
from roamcheck.programs.runtime.frames import is_any_named, running_functions
from roamcheck.programs.runtime.precision import Precision

from .detection import names_stand_in, watch
from .stand_ins import Instant, Moment, bare, in_unit, nanoseconds, revealed, stamp
from .timeline import EPOCH, LATEST, MICROSECOND, SECOND, UPTIME, YEAR, Timeline
from .uses import LIBRARY, Uses, caller, is_harmless, module_of, place_of

RELATIVE, PHASE, ABSOLUTE, PLAIN = range(4)
MILLISECOND = 1_000 * MICROSECOND
# Steps that read the absolute time while no timer fires. Later ones would make states forever.
MAX_DRIFTING_STEPS = 20
# These functions of asyncio turn a delay into a deadline. Each has the number of readings that
# it takes from there to the timer. A deadline that the program supplies, as to `timeout_at`, has
# readings beyond these, and rightly so: when it comes due reveals the time.
READINGS_OF_WAIT = {"BaseEventLoop.call_later": 2, "timeout": 3}
# These note when a statement was compiled, only to log its age. Whether it is compiled depends on a
# cache that all programs share, so such a reading must leave no mark on a clock.
STATEMENT_TIMERS = ("sqlalchemy.sql.compiler.", "sqlalchemy.engine.default.")


class Observer(Protocol):
    """Tells the time to one call of a property; see `observation.py`."""

    def call(self, path: str, real: Callable[..., Any], *arguments: Any) -> Any: ...
    def date(self) -> float | None: ...
    def loop(self) -> object: ...
    def read(self, clock: Readings, unit: int, is_wall: bool) -> Any: ...


class Observing(threading.local):
    observer: Observer | None = None


OBSERVING = Observing()


def current_observer() -> Observer | None:
    """Return the observer of the running property, unless a step is restoring a node for it."""
    return OBSERVING.observer if CURRENT.value is None else None


def may_fill_shared_cache(frame: FrameType) -> bool:
    """Return whether a sealed package reads the clock here, which it may do only on first use."""
    effects: Any = CURRENT.value
    if effects is None or is_harmless(frame):
        return False
    return is_sealed(frame.f_globals.get("__name__"), effects.references.sealed)


class Readings:
    def __init__(self, name: str, precision: Precision, time: Timeline) -> None:
        self.name = name
        self.precision = precision
        self.time = time
        self.uses = Uses(name, precision)  # warns of code that relies on an inexact reading
        # What states hold. Without `limits` the search cannot restart, so they hold the time at
        # once.
        self.level = ABSOLUTE if precision.limits is None else self.limit("level")
        if precision.has_common_clock:  # single executions gain nothing from equal states
            self.level = PLAIN
        self.memory = self.limit("memory")
        self.reach: float = YEAR  # readings that lie further ahead all count as equal
        self.tells_kinds = bool(self.limit("kinds"))  # wall clock or monotonic
        self.tells_order = bool(self.limit("order")) and self.level < ABSOLUTE  # of the calls
        # What has been handed out.
        self.calls = 0  # numbers the readings, which breaks ties between equal times
        self.waiting_calls = 0  # those of them that have only served to wait for some duration
        self.absolute_uses = 0  # of the time without a reading, as in a UUID or a file's date
        self.latest = EPOCH  # of the readings, and the deadlines computed from them
        self.is_exposed = False  # whether code outside asyncio has got a stand-in
        self.found: set[Moment] | None = None  # during `rank_readings`
        self.is_patient = False  # if so, the user has said that no delay shows on this clock
        self.dormant_functions: tuple[str, ...] = ()  # the setting `dormant_timers`
        # With the absolute time, each reading adds a microsecond to all later ones.
        self.drift = 0
        self.drifting_steps = 0  # since the time has moved
        self.has_drifted = False  # in this step

    def may_be_read(self) -> bool:
        """Return whether the program may hold a reading. At PLAIN, some execution has made one.

        On a common clock, that level says nothing. There, the first reading begins the drift.
        """
        if self.precision.has_common_clock:
            return self.drift > 0
        return self.is_exposed or not self.has_stand_ins

    def time_uses(self) -> tuple[int, ...]:
        """On a common clock, return counts that change when the program may learn the time."""
        return self.drift, self.calls - self.waiting_calls, self.absolute_uses

    def phase(self) -> int | None:
        """Return the fraction of the current second, if states hold just that of the time."""
        return self.time.now % SECOND if self.level == PHASE else None

    def read(self, unit: int = SECOND, is_wall: bool = False, is_exact: bool = False) -> Any:
        """Return the time in seconds, or with a `unit` of 1 in nanoseconds.

        The level decides its type. An audit sets `precision.number` to choose between the real
        number and its stand-in, and so tests that the program treats both alike.
        """
        moment = self.new_moment(is_wall, is_exact)
        if self.level < ABSOLUTE and self.precision.number is None:
            return Instant(self, moment, self.time.now, unit)
        # `origin` is what this kind of clock shows at the start.
        number = in_unit(self.time.now + self.drift - EPOCH + moment.origin, unit)
        if self.precision.number is not None:
            return self.precision.number(number, stamp(self, moment, number, unit))
        return stamp(self, moment, number, unit) if self.has_stand_ins else number

    def new_moment(self, is_wall: bool = False, is_exact: bool = False) -> Moment:
        """Record one call of the clock: its number, and its era unless its time is exact.

        The era changes with each input that could have come later, such as a message. So the time
        between two readings is exact only if their eras are equal.
        """
        self.calls += 1
        # `delays` counts restarts and executor jobs, which may also take any time.
        era = None if is_exact or self.time.is_on_time else (self.time.era, self.time.delays)
        return Moment(self, self.calls, era, is_wall)

    def read_for(
        self, frame: FrameType, unit: int = SECOND, is_wall: bool = False, as_date: bool = False
    ) -> Any:
        """Return the time to the code in this frame. For a date, it is a plain number.

        What asyncio does with a reading is known. Any other code is watched from now on, and `uses`
        warns if it relies on a time that could really have been later.
        """
        if (observer := current_observer()) is not None:  # a property calls `loop.time()`
            return observer.read(self, unit, is_wall)
        module = module_of(frame)
        if module.startswith("logging."):  # a record's time influences nothing
            return in_unit(EPOCH, unit)
        if module in STATEMENT_TIMERS and is_faithful():
            return in_unit(EPOCH, unit)
        if module.startswith(LIBRARY) and not as_date:
            self.waiting_calls += READINGS_OF_WAIT.get(frame.f_code.co_qualname, 0)
            return self.read(unit, is_wall)
        # Code whose timers the user has silenced needs no warning either.
        is_exact = self.time.is_on_time or self.is_dormant(frame)
        reading = self.read(unit, is_wall, is_exact)
        self.hand_out(is_wall)
        if self.level >= ABSOLUTE and may_fill_shared_cache(frame):  # lower levels have no drift
            self.precision.sealed_readings += 1
        if self.precision.has_common_clock and not self.is_patient and not is_harmless(frame):
            self.precision.reading_count += 1
        if as_date or not self.has_stand_ins:  # what becomes of it cannot be seen
            if is_wall:
                self.uses.assume_wall_clock()  # the verdict says that it is never set back
            if not is_exact:
                self.uses.converted(frame, self.time.now if is_wall else None)
            return bare(revealed(reading))
        if self.level >= ABSOLUTE and not is_exact:
            # C code can read a subclass of float unnoticed, so sent data is searched for this
            # value.
            self.uses.look_for_stamp(bare(reading) * unit / SECOND, frame)
        return reading

    def hand_out(self, is_wall: bool) -> None:
        """Note that code outside asyncio gets a reading.

        Real clocks never stand still. With the absolute time, the next reading is therefore a
        microsecond later, but only for some steps, since each such drift makes a new state.
        """
        self.expose()
        self.precision.clock_readers.add(self.name)
        if self.level < ABSOLUTE:
            kinds = self.precision.kinds_read.setdefault(self.name, set())
            kinds.add(is_wall)
            # One variable may now hold a time of either clock, so states must say of which.
            if len(kinds) == 2:
                self.need("kinds", 1)
        elif self.drifting_steps < MAX_DRIFTING_STEPS:
            self.drift += MICROSECOND
            self.has_drifted = True
        else:
            text = (
                f"after {MAX_DRIFTING_STEPS} steps without a timer, the clock of {{}} stands still"
            )
            self.precision.assume(self.name, text)

    def reading_after(self, delay: Any) -> tuple[Any, int] | None:
        """Return `read() + delay` and its deadline, if that is an ordinary time in the future.

        This is a fast path for `call_later`. None sends the caller the general way, as is needed
        for an unusual delay, with the absolute time, and in an audit.
        """
        is_ordinary = type(delay) in (int, float) and 0.001 <= delay < YEAR / SECOND
        if not is_ordinary or self.level >= ABSOLUTE or self.precision.number is not None:
            return None
        deadline = self.time.now + nanoseconds(delay)
        self.latest = max(self.latest, self.time.now)
        return Instant(self, self.new_moment(), deadline, SECOND), deadline

    def deadline_of(self, when: Any) -> float:
        """Return the value of `now` at which a timer is due. `when` is on the monotonic clock."""
        if type(when) is Instant and when.clock is self and when.unit == SECOND:
            # `exact` has states hold its distance from now. A time of the wall clock that is passed
            # by mistake lies decades ahead, as in a real loop.
            return when.exact() if not when.moment.is_wall else when.value + EPOCH - UPTIME
        # Infinity, NaN, or a time that no clock reaches.
        if not (seconds := bare(revealed(when))) * SECOND < LATEST:
            return math.inf
        wait = nanoseconds(seconds) - UPTIME + EPOCH - self.time.now - self.drift
        # A wait that is computed from readings has some of their drift, which no tick would divide.
        rounded = round(wait / MILLISECOND) * MILLISECOND
        if rounded > 0 and abs(wait - rounded) <= self.drift:
            wait = rounded
        return self.time.now + max(wait, MICROSECOND)

    def catch_up(self, deadlines: Iterable[float]) -> None:
        """Drift up to these monotonic times, so that no timer with a rounded wait seems early."""
        latest = max(nanoseconds(bare(deadline)) for deadline in deadlines)
        self.drift = max(self.drift, latest - UPTIME + EPOCH - self.time.now)

    def finish_step(self, node: Node, effects: Effects) -> None:
        """Bring what a state holds of the readings up to date, before the node is compared."""
        self.drifting_steps += self.has_drifted
        self.has_drifted = False
        if self.tells_order:
            self.rank_readings(node, effects)

    def rank_readings(self, node: Node, effects: Effects) -> None:
        """Number the readings that the state still has, in the order in which they were made.

        Ranks repeat, unlike the count of calls. Freezing visits all of the node, and each reading
        that it meets adds itself to `found`.
        """
        found: set[Any] = set()
        self.found = found
        try:
            # The frozen copy is not needed. The guards, which watch the program's calls, are
            # paused.
            effects.unguarded(lambda: freeze(node, effects.references, lenient=True))
        finally:
            self.found = None
        for rank, moment in enumerate(sorted(found, key=lambda moment: moment.number)):
            moment.rank = rank

    def is_dormant(self, frame: FrameType) -> bool:
        """Return whether this code is housekeeping whose timers the user has silenced."""
        names = self.dormant_functions
        return bool(names) and is_any_named(running_functions(frame), names)

    @property
    def has_stand_ins(self) -> bool:
        return self.level < PLAIN

    def expose(self) -> None:
        """Until the step ends, watch for code that recognizes a stand-in, as by `type(t)`."""
        if self.has_stand_ins:
            self.is_exposed = True
            self.precision.exposed.add(self.name)  # the audit then also tries real floats
            watch(self)

    # ---- remembering more ------------------------------------------------------------------------

    def limit(self, setting: ClockSetting) -> int:
        """Return how much of something this node has needed in earlier searches; at first 0."""
        return (self.precision.limits or {}).get((self.name, setting), 0)

    def need(self, setting: ClockSetting, limit: int) -> None:
        """Have the search start again after this step, if its limit is lower than this."""
        if not self.precision.has_common_clock:  # or else states hold everything
            self.precision.need((self.name, setting), limit)

    def need_memory(self, more: float) -> None:
        """Have states hold the ages of readings for `more` nanoseconds longer."""
        if more > 0:
            # Doubling keeps the number of restarts logarithmic.
            memory = max(self.memory + math.ceil(round(more, 3)), 2 * self.memory, 1)
            self.need("memory", memory)

    def need_order(self) -> None:
        """Have states hold which of two readings of the same time was made first."""
        self.need("order", 1)

    def need_reach(self) -> None:
        """Have states hold how far ahead a deadline is, even beyond the horizon."""
        self.need("reach", 1)

    def need_phase(self) -> None:
        """Have states hold the fraction of the current second."""
        self.need("level", PHASE)

    def need_absolute(self) -> None:
        """Have states hold the time itself. That is costly, so remember which line to blame."""
        self.need("level", ABSOLUTE)
        self.absolute_uses += 1
        if self.name not in self.precision.reasons:
            self.precision.reasons[self.name] = place_of(sys._getframe(1))

    def need_plainer(self) -> None:
        """Have readings be more like real floats, since code may have told them apart."""
        if self.level < ABSOLUTE:
            self.need_absolute()
        else:
            self.need("level", PLAIN)

    def need_resolution(self, duration: float) -> None:
        """Have the model's ticks divide a duration that the program adds or compares.

        With `latency`, time passes in whole ticks, which could otherwise skip the deciding moment.
        """
        # What asyncio adds becomes a timer, and counts as one.
        may_matter = self.precision.tick is not None and abs(duration) <= self.time.horizon
        if may_matter and not module_of(caller()).startswith(LIBRARY):
            self.need_tick(abs(duration))

    def need_tick(self, duration: float) -> None:
        """If the model has ticks (with `latency`), have them be a divisor of this duration."""
        microseconds = round(duration / MICROSECOND)
        if self.precision.tick is not None and microseconds % self.precision.tick:
            self.precision.need_tick_dividing(microseconds)

    def inspect(self, errors: Iterable[BaseException | None]) -> None:
        """Use plainer numbers if an error says that some C code did not accept a reading."""
        if any(error is not None and names_stand_in(error) for error in errors):
            self.need_plainer()
