"""Produce the readings that a program gets from `time.time()` and the like.

The search merges equal states, so a state should record as little about time as possible. But it
must record all that the program can notice. A node's *detail* says how much that is:

* RELATIVE: the age of each reading. All readings older than `memory` count as equal.
* PHASE: also the fraction of the current second, for code that rounds up to whole seconds.
* ABSOLUTE: the time itself. Readings are subclasses of `float` and `int`.
* PLAIN: the time itself. Readings are real numbers, whose uses cannot be seen.

Below PLAIN, a reading is a stand-in. If the program's use of it needs more detail, it calls a
`need_` method here. The search then restarts with that detail.

From ABSOLUTE on, each reading advances the clock by a microsecond, called *drift*.

A reading is exact only if nothing but the program's start and timers led to it.

Times are in nanoseconds. The wall clock starts at `EPOCH`, and the monotonic clock at `UPTIME`.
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
# How many steps may add drift while the time stands still. Without a limit, drift would make new
# states forever.
MAX_DRIFTING_STEPS = 20
# These asyncio functions read the clock only to set a timer, so the program does not learn the
# time. Each value is the number of readings from the call until the timer is set. They are ignored.
# `timeout_at` is not listed: its deadline comes from the program, so its firing reveals the time.
READINGS_OF_WAIT = {"BaseEventLoop.call_later": 2, "timeout": 3}
# These modules note when an SQL statement was compiled, only to log its age. Whether it is compiled
# depends on a cache that all programs share, so their readings must not change a clock.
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
    """Return the object that tells the running property the time, or None within a step.

    A step can run during a property, to restore a node that the property reads.
    """
    return OBSERVING.observer if CURRENT.value is None else None


def may_fill_shared_cache(frame: FrameType) -> bool:
    """Return whether `frame` is in a package whose caches all programs share, such as SQLAlchemy.

    Such a *sealed* package may read the clock only in the program that first fills a cache.
    """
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
        # How much of the time states hold. If `limits` is None, the search cannot restart, so they
        # hold the absolute time from the beginning.
        self.detail = ABSOLUTE if precision.limits is None else self.limit("level")
        if precision.has_common_clock:  # a single execution gains nothing from merging states
            self.detail = PLAIN
        self.memory = self.limit("memory")
        self.reach: float = YEAR  # readings that lie further ahead all count as equal
        self.tells_kinds = bool(self.limit("kinds"))  # whether states say which clock was read
        # Whether states hold the order in which readings were made.
        self.tells_order = bool(self.limit("order")) and self.detail < ABSOLUTE
        # These fields record the readings made so far.
        self.calls = 0  # numbers the readings, which breaks ties between equal times
        self.waiting_calls = 0  # how many readings have only turned a delay into a deadline
        self.absolute_uses = 0  # counts uses of the absolute time, as in a UUID or a file's date
        self.latest = EPOCH  # the latest of all readings and the deadlines computed from them
        self.has_given_stand_in = False  # whether code outside asyncio has got a stand-in
        self.found: set[Moment] | None = None  # collects a state's readings during `rank_readings`
        self.is_patient = False  # the setting `patient`: no delay shows on this clock
        self.dormant_functions: tuple[str, ...] = ()  # the setting `dormant_timers`
        # With the absolute time, each reading adds a microsecond to all later ones.
        self.drift = 0
        self.drifting_steps = 0  # the steps that have added drift since the time last moved
        self.has_drifted = False  # whether this step has added drift

    def may_be_read(self) -> bool:
        """Return whether the program may hold a reading of this clock.

        A common clock has been read if it has drifted. Any other clock at the detail PLAIN is
        assumed to have been read, since only a reading leads to that detail.
        """
        if self.precision.has_common_clock:
            return self.drift > 0
        return self.has_given_stand_in or not self.has_stand_ins

    def time_uses(self) -> tuple[int, ...]:
        """Return counters that grow whenever the program may learn the time from a common clock."""
        return self.drift, self.calls - self.waiting_calls, self.absolute_uses

    def phase(self) -> int | None:
        """Return the fraction of the current second at the detail PHASE, and otherwise None."""
        return self.time.now % SECOND if self.detail == PHASE else None

    def read(self, unit: int = SECOND, is_wall: bool = False, is_exact: bool = False) -> Any:
        """Return the time in seconds, or in nanoseconds if `unit` is 1.

        The detail decides whether the result is a stand-in or a real number. If `precision.number`
        is set, that function decides instead. An audit uses it to test that the program treats both
        alike.
        """
        moment = self.new_moment(is_wall, is_exact)
        if self.detail < ABSOLUTE and self.precision.number is None:
            return Instant(self, moment, self.time.now, unit)
        # `origin` is what this kind of clock shows at the start.
        number = in_unit(self.time.now + self.drift - EPOCH + moment.origin, unit)
        if self.precision.number is not None:
            return self.precision.number(number, stamp(self, moment, number, unit))
        return stamp(self, moment, number, unit) if self.has_stand_ins else number

    def new_moment(self, is_wall: bool = False, is_exact: bool = False) -> Moment:
        """Return a `Moment` for a new call of the clock, with its serial number and its era.

        The *era* changes with each input that could have come later, such as a message. So the time
        between two readings is exact only if their eras are equal. An exact reading has the era
        None.
        """
        self.calls += 1
        # Like a message, a restart or an executor job can take any time. `delays` counts both.
        era = None if is_exact or self.time.is_on_time else (self.time.era, self.time.delays)
        return Moment(self, self.calls, era, is_wall)

    def read_for(
        self, frame: FrameType, unit: int = SECOND, is_wall: bool = False, as_date: bool = False
    ) -> Any:
        """Return a reading for the code in `frame`. With `as_date`, it is a real number.

        asyncio's own code is trusted. Other code is watched from now on, and `uses` warns if it
        relies on an inexact reading.
        """
        if (observer := current_observer()) is not None:  # a property calls `loop.time()`
            return observer.read(self, unit, is_wall)
        module = module_of(frame)
        if module.startswith("logging."):  # a log record's time influences nothing
            return in_unit(EPOCH, unit)
        if module in STATEMENT_TIMERS and is_faithful():
            return in_unit(EPOCH, unit)
        if module.startswith(LIBRARY) and not as_date:
            self.waiting_calls += READINGS_OF_WAIT.get(frame.f_code.co_qualname, 0)
            return self.read(unit, is_wall)
        # A reading in one of the `dormant_timers` functions counts as exact, to avoid a warning.
        is_exact = self.time.is_on_time or self.is_dormant(frame)
        reading = self.read(unit, is_wall, is_exact)
        self.hand_out(is_wall)
        if self.detail >= ABSOLUTE and may_fill_shared_cache(frame):  # less detail has no drift
            self.precision.sealed_readings += 1
        if self.precision.has_common_clock and not self.is_patient and not is_harmless(frame):
            self.precision.reading_count += 1
        if as_date or not self.has_stand_ins:  # the uses of a real number cannot be seen
            if is_wall:
                # The verdict assumes that this clock is never set back.
                self.uses.assume_wall_clock()
            if not is_exact:
                self.uses.converted(frame, self.time.now if is_wall else None)
            return bare(revealed(reading))
        if self.detail >= ABSOLUTE and not is_exact:
            # C code can serialize this number unnoticed, so look for it in the data sent.
            self.uses.look_for_stamp(bare(reading) * unit / SECOND, frame)
        return reading

    def hand_out(self, is_wall: bool) -> None:
        """Note that code outside asyncio gets a reading, and add drift if states hold the time.

        Real clocks never stand still, so the next reading is a microsecond later. Each drift makes
        a new state, so drift stops after `MAX_DRIFTING_STEPS` steps in which the time has not
        moved.
        """
        self.expose()
        self.precision.clock_readers.add(self.name)
        if self.detail < ABSOLUTE:
            kinds = self.precision.kinds_read.setdefault(self.name, set())
            kinds.add(is_wall)
            # A variable may now hold a wall-clock or a monotonic time, so states must say which.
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
        """Return `read() + delay` and its deadline in nanoseconds, as a fast path for `call_later`.

        Return None if the caller must compute the sum itself: for an unusual delay, if states hold
        the absolute time, or in an audit.
        """
        is_ordinary = type(delay) in (int, float) and 0.001 <= delay < YEAR / SECOND
        if not is_ordinary or self.detail >= ABSOLUTE or self.precision.number is not None:
            return None
        deadline = self.time.now + nanoseconds(delay)
        self.latest = max(self.latest, self.time.now)
        return Instant(self, self.new_moment(), deadline, SECOND), deadline

    def deadline_of(self, when: Any) -> float:
        """Return the value of `now` at which a timer is due. `when` is on the monotonic clock."""
        if type(when) is Instant and when.clock is self and when.unit == SECOND:
            # `exact()` makes states hold the deadline's distance from now. A wall-clock time that
            # is passed by mistake lies decades ahead, as in a real loop.
            return when.exact() if not when.moment.is_wall else when.value + EPOCH - UPTIME
        # Infinity, NaN, or a time that no clock reaches.
        if not (seconds := bare(revealed(when))) * SECOND < LATEST:
            return math.inf
        wait = nanoseconds(seconds) - UPTIME + EPOCH - self.time.now - self.drift
        # A delay computed from readings includes some drift, so it would be no multiple of the
        # model's time step. Round it to milliseconds if the drift explains the difference.
        rounded = round(wait / MILLISECOND) * MILLISECOND
        if rounded > 0 and abs(wait - rounded) <= self.drift:
            wait = rounded
        return self.time.now + max(wait, MICROSECOND)

    def catch_up(self, deadlines: Iterable[float]) -> None:
        """Raise the drift until the clock shows these deadlines, so that no timer seems early."""
        latest = max(nanoseconds(bare(deadline)) for deadline in deadlines)
        self.drift = max(self.drift, latest - UPTIME + EPOCH - self.time.now)

    def finish_step(self, node: Node, effects: Effects) -> None:
        """End a step: count it if it added drift, and rank the readings if their order matters."""
        self.drifting_steps += self.has_drifted
        self.has_drifted = False
        if self.tells_order:
            self.rank_readings(node, effects)

    def rank_readings(self, node: Node, effects: Effects) -> None:
        """Give each reading that the node still holds a `rank`: 0 for the oldest, and so on.

        States record ranks because serial numbers grow forever, so no state would repeat. `freeze`
        is called only to walk the node's data. Each reading that it visits adds itself to `found`.
        """
        found: set[Any] = set()
        self.found = found
        try:
            # Pause the guards, which must see only the program's own calls.
            effects.unguarded(lambda: freeze(node, effects.references, lenient=True))
        finally:
            self.found = None
        for rank, moment in enumerate(sorted(found, key=lambda moment: moment.number)):
            moment.rank = rank

    def is_dormant(self, frame: FrameType) -> bool:
        """Return whether `frame` runs within a function that the setting `dormant_timers` names."""
        names = self.dormant_functions
        return bool(names) and is_any_named(running_functions(frame), names)

    @property
    def has_stand_ins(self) -> bool:
        return self.detail < PLAIN

    def expose(self) -> None:
        """Until the step ends, watch for code that recognizes a stand-in, as by `type(t)`."""
        if self.has_stand_ins:
            self.has_given_stand_in = True
            # The audit will also run this node with real floats.
            self.precision.stand_in_users.add(self.name)
            watch(self)

    # ---- remembering more ------------------------------------------------------------------------

    def limit(self, setting: ClockSetting) -> int:
        """Return the value of `setting` that this node has needed in earlier searches, or 0."""
        return (self.precision.limits or {}).get((self.name, setting), 0)

    def need(self, setting: ClockSetting, limit: int) -> None:
        """Restart the search after this step if `setting` is now lower than `limit`."""
        if not self.precision.has_common_clock:  # with a common clock, states hold everything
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
        """Have states hold how far ahead a deadline is, even if it is too distant to fire."""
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
        """Raise the detail, since code may have told a stand-in from a real number."""
        if self.detail < ABSOLUTE:
            self.need_absolute()
        else:
            self.need("level", PLAIN)

    def need_resolution(self, duration: float) -> None:
        """Make the model's time step (*tick*) a divisor of `duration`, such as the 5 in `now + 5`.

        With the setting `latency`, time passes in whole ticks. Other ticks could skip the moment at
        which the duration ends.
        """
        # Ignore durations that asyncio itself adds. They become timers, which are handled
        # separately.
        if abs(duration) <= self.time.horizon and not module_of(caller()).startswith(LIBRARY):
            self.precision.note_span(self.name, duration / SECOND)
            self.need_tick(abs(duration))

    def need_tick(self, duration: float) -> None:
        """If the model has ticks (with `latency`), have them be a divisor of this duration."""
        microseconds = round(duration / MICROSECOND)
        if self.precision.tick is not None and microseconds % self.precision.tick:
            self.precision.need_tick_dividing(microseconds)

    def inspect(self, errors: Iterable[BaseException | None]) -> None:
        """Raise the detail if one of the `errors` says that C code has rejected a stand-in."""
        if any(error is not None and names_stand_in(error) for error in errors):
            self.need_plainer()
