"""A program's clock and timers.

Without `latency`, the program moves its own clock: to the next deadline, or by one `tick`. With it,
the model's ticks move all clocks together, and a timeout only releases the timers that are due.
`clock_readings.py` explains how much of the time is part of a state.

Housekeeping, such as a loop that counts its rounds, makes new states forever. So `Bounds` can
silence timers. That leaves out executions, and adds some that real time forbids, so the clock tells
the verdict if it has cut anything off, and a trace if it relies on the silence.
"""

from __future__ import annotations

import math
import sys
from asyncio import TimerHandle
from collections.abc import Iterable, Iterator
from types import FrameType
from typing import Any, NamedTuple

from roamcheck.nodes.class_node import Effects, Node
from roamcheck.nodes.learned import ClockSetting
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.timing import CLOCK, PATIENT_CLOCK, PAUSED, RESUMING, Precision

from .clock_readings import (
    EPOCH,
    LATEST,
    MICROSECOND,
    SECOND,
    UPTIME,
    YEAR,
    Instant,
    Moment,
    bare,
    in_unit,
    nanoseconds,
    revealed,
    stamp,
)
from .clock_uses import LIBRARY, Uses, caller, module_of, place_of
from .detection import names_stand_in, watch
from .frames import is_any_named, running_functions
from .settings import NO_BOUNDS, Bounds

# How much of the current time a state has. At the last level, readings are of type `float` itself.
RELATIVE, PHASE, ABSOLUTE, PLAIN = range(4)
MILLISECOND = 1_000 * MICROSECOND
# Steps that read the absolute time while no timer fires. Later ones would make states forever.
MAX_DRIFTING_STEPS = 20
LONG = 50  # steps of one node, after which its time may never stop


class Timer(NamedTuple):
    deadline: int
    handle: TimerHandle
    # For a warning only. Without ticks, the time that passes between two eras is not explored.
    era: int
    place: str
    duration: int
    functions: tuple[str, ...]  # that were running when it was set, the innermost first
    is_on_time: bool  # as the clock was then


class Clock:
    """The time of one node. It survives a crash, since a durable attribute may hold a reading."""

    def __init__(self, name: str, precision: Precision) -> None:
        self.name = name
        self.precision = precision
        self.level = ABSOLUTE if precision.limits is None else self.limit("level")
        self.memory = self.limit("memory")
        self.now = EPOCH
        self.step = 0
        self.tick: int | None = None
        self.horizon = math.inf
        self.reach: float = YEAR
        self.uses = Uses(name, precision)
        self.calls = 0
        self.delays = 0  # restarts and jobs, which take any time but begin no era
        self.tells_kinds = bool(self.limit("kinds"))
        self.tells_order = bool(self.limit("order")) and self.level < ABSOLUTE
        self.found: set[Moment] | None = None
        # With the absolute time, each reading adds a microsecond to all later ones.
        self.drift = 0
        self.drifting_steps = 0  # since `now` has moved
        self.has_drifted = False  # in this step
        self.latest = EPOCH
        self.is_still = False  # whether the last step has only aged readings that were forgotten
        self.is_patient = False
        self.is_exposed = False  # whether code outside asyncio has got a reading
        self.last_run = EPOCH  # of the loop
        self.awaited: Timer | None = None  # the `deciding_timer` when this step began
        self.era = self.eras = 0
        self.due: list[TimerHandle] = []  # these run in the loop's next iteration
        self.pending: list[Timer] = []  # in order of creation
        self.distant: list[TimerHandle] = []  # beyond the horizon
        self.bounds = NO_BOUNDS
        self.end = math.inf
        self.late: list[Timer] = []  # beyond the end
        self.dormant: list[Timer] = []
        self.overtaken: Timer | None = None  # for a trace: the first dormant one that became due
        # Whether only the start and timers have led to this step, so that `now` is the real time.
        self.is_on_time = True

    def configure(
        self, tick: float | None, horizon: float | None, patient: bool, bounds: Bounds
    ) -> None:
        self.step += 1
        self.bounds = bounds
        if bounds.clock_limit is not None and bounds.clock_limit * SECOND < LATEST:
            self.end = EPOCH + nanoseconds(bounds.clock_limit)
        self.is_still = False
        self.is_patient = patient and not self.is_timed
        if patient and self.is_timed:
            self.precision.warnings.setdefault(
                "patient", f"{self.name}.patient has no effect: with latency, durations decide"
            )
        self.tick = None if tick is None else max(MICROSECOND, nanoseconds(tick))
        self.horizon = math.inf if horizon in (None, math.inf) else nanoseconds(horizon or 0)
        self.reach = math.inf if self.limit("reach") else min(self.horizon, YEAR)
        self.uses.has_tick = self.tick is not None
        if self.tick is not None:
            self.need_tick(self.tick)
        # `__init__` may have set timers.
        self.distant += [t.handle for t in self.pending if t.deadline - self.now > self.horizon]
        self.pending = [t for t in self.pending if t.deadline - self.now <= self.horizon]

    def compared(self) -> tuple[object, ...]:
        time = self.now if self.level >= ABSOLUTE else self.phase()
        idle = self.now - self.last_run if self.may_stop else None
        if self.tick is not None and not self.is_timed and self.level < ABSOLUTE:
            idle = self.idle_time_left()
        pending = [(timer.deadline - self.now, timer.handle) for timer in self.pending]
        parts: tuple[object, ...] = time, idle, tuple(self.due), tuple(pending), tuple(self.distant)
        if self.drift:
            parts += self.drift, self.drifting_steps
        if self.bounds == NO_BOUNDS:
            return parts
        silent = [tuple(timer.handle for timer in each) for each in (self.late, self.dormant)]
        # If these were left out, one state could hide the warning that another is due.
        on_time = self.is_on_time, *(timer.is_on_time for timer in self.pending)
        may_warn = self.tick is None and not self.is_timed
        time_left = None if self.end == math.inf else self.end - self.now
        return *parts, self.bounds, time_left, *silent, may_warn and on_time

    def may_be_read(self) -> bool:
        return self.is_exposed or not self.has_stand_ins

    def phase(self) -> int | None:
        return self.now % SECOND if self.level == PHASE else None

    @property
    def is_timed(self) -> bool:
        return self.precision.tick is not None

    # ---- readings --------------------------------------------------------------------------------

    def read(self, unit: int = SECOND, is_wall: bool = False, is_exact: bool = False) -> Any:
        """Return the time in seconds, or with a `unit` of 1 in nanoseconds."""
        moment = self.new_moment(is_wall, is_exact)
        if self.level < ABSOLUTE and self.precision.number is None:
            return Instant(self, moment, self.now, unit)
        number = in_unit(self.now + self.drift - EPOCH + moment.origin, unit)
        if self.precision.number is not None:
            return self.precision.number(number, stamp(self, moment, number, unit))
        return stamp(self, moment, number, unit) if self.has_stand_ins else number

    def new_moment(self, is_wall: bool = False, is_exact: bool = False) -> Moment:
        self.calls += 1
        era = None if is_exact or self.is_on_time else (self.era, self.delays)
        return Moment(self, self.calls, era, is_wall)

    def read_for(
        self, frame: FrameType, unit: int = SECOND, is_wall: bool = False, as_date: bool = False
    ) -> Any:
        """Return the time to the code in this frame. For a date, it is a plain number."""
        module = module_of(frame)
        if module.startswith("logging."):  # a record's time influences nothing
            return in_unit(EPOCH, unit)
        if module.startswith(LIBRARY) and not as_date:
            return self.read(unit, is_wall)
        is_exact = self.is_on_time or self.is_dormant(frame)
        reading = self.read(unit, is_wall, is_exact)
        self.hand_out(is_wall)
        if as_date or not self.has_stand_ins:  # what becomes of it cannot be seen
            if is_wall:
                self.uses.assume_wall_clock()
            if not is_exact:
                self.uses.converted(frame)
            return bare(revealed(reading))
        if self.level >= ABSOLUTE and not is_exact:
            self.uses.look_for_stamp(bare(reading) * unit / SECOND, frame)
        return reading

    def hand_out(self, is_wall: bool) -> None:
        """Note that code outside asyncio gets a reading."""
        self.expose()
        if self.level < ABSOLUTE:
            kinds = self.precision.kinds_read.setdefault(self.name, set())
            kinds.add(is_wall)
            if len(kinds) == 2:  # one variable may then hold either
                self.need("kinds", 1)
        elif self.drifting_steps < MAX_DRIFTING_STEPS:
            self.drift += MICROSECOND
            self.has_drifted = True
        else:
            text = (
                f"after {MAX_DRIFTING_STEPS} steps without a timer, the clock of {{}} stands still"
            )
            self.precision.assume(self.name, text)

    def rank_readings(self, node: Node, effects: Effects) -> None:
        """Number the readings that the state still has, in the order in which they were made."""
        found: set[Any] = set()
        self.found = found
        try:
            effects.unguarded(lambda: freeze(node, effects.references, lenient=True))
        finally:
            self.found = None
        for rank, moment in enumerate(sorted(found, key=lambda moment: moment.number)):
            moment.rank = rank

    def is_dormant(self, frame: FrameType) -> bool:
        names = self.bounds.dormant_timers
        return bool(names) and is_any_named(running_functions(frame), names)

    @property
    def has_stand_ins(self) -> bool:
        return self.level < PLAIN

    def expose(self) -> None:
        """Prepare for code that may tell a reading from a real number."""
        if self.has_stand_ins:
            self.is_exposed = True
            self.precision.exposed.add(self.name)
            watch(self)

    # ---- remembering more ------------------------------------------------------------------------

    def limit(self, setting: ClockSetting) -> int:
        return (self.precision.limits or {}).get((self.name, setting), 0)

    def need(self, setting: ClockSetting, limit: int) -> None:
        self.precision.need((self.name, setting), limit)

    def need_memory(self, more: float) -> None:
        if more > 0:
            # Doubling keeps the number of restarts logarithmic.
            memory = max(self.memory + math.ceil(round(more, 3)), 2 * self.memory, 1)
            self.need("memory", memory)

    def need_order(self) -> None:
        self.need("order", 1)

    def need_reach(self) -> None:
        self.need("reach", 1)

    def need_phase(self) -> None:
        self.need("level", PHASE)

    def need_absolute(self) -> None:
        self.need("level", ABSOLUTE)
        if self.name not in self.precision.reasons:
            self.precision.reasons[self.name] = place_of(sys._getframe(1))

    def need_plainer(self) -> None:
        """Have readings be more like real floats, since code may have told them apart."""
        if self.level < ABSOLUTE:
            self.need_absolute()
        else:
            self.need("level", PLAIN)

    def need_resolution(self, duration: float) -> None:
        """Have the model's ticks divide a duration that the program adds or compares."""
        # What asyncio adds becomes a timer, and counts as one.
        may_matter = self.is_timed and abs(duration) <= self.horizon
        if may_matter and not module_of(caller()).startswith(LIBRARY):
            self.need_tick(abs(duration))

    def need_tick(self, duration: float) -> None:
        microseconds = round(duration / MICROSECOND)
        if self.precision.tick is not None and microseconds % self.precision.tick:
            self.precision.need_tick_dividing(microseconds)

    def inspect(self, errors: Iterable[BaseException | None]) -> None:
        """Use plainer numbers if an error says that some C code did not accept a reading."""
        if any(error is not None and names_stand_in(error) for error in errors):
            self.need_plainer()

    # ---- timers ----------------------------------------------------------------------------------

    def schedule(self, handle: TimerHandle) -> None:
        when: Any = handle.when()
        now = self.read()
        if when <= now:
            self.due.append(handle)
            self.due.sort(key=TimerHandle.when)  # stable: ties run in order of creation
        else:
            self.add_timer(handle, self.deadline_of(when))

    def reading_after(self, delay: Any) -> tuple[Any, int] | None:
        """Return `read() + delay` and its deadline, if that is an ordinary time in the future."""
        is_ordinary = type(delay) in (int, float) and 0.001 <= delay < YEAR / SECOND
        if not is_ordinary or self.level >= ABSOLUTE or self.precision.number is not None:
            return None
        deadline = self.now + nanoseconds(delay)
        self.latest = max(self.latest, self.now)
        return Instant(self, self.new_moment(), deadline, SECOND), deadline

    def add_timer(self, handle: TimerHandle, deadline: float) -> None:
        functions = running_functions(sys._getframe(1))
        self.precision.timer_functions.setdefault(self.name, set()).update(functions)
        if YEAR < deadline - self.now < math.inf and self.horizon > YEAR:
            self.precision.assume(self.name, "a timer of {} that is over a year away never fires")
        if deadline - self.now > min(self.horizon, YEAR):
            self.distant.append(handle)
        else:
            self.pending.append(
                Timer(
                    deadline=int(deadline),
                    handle=handle,
                    era=self.era,
                    place=place_of(sys._getframe(1)),
                    duration=int(deadline) - self.now,
                    functions=functions,
                    is_on_time=self.is_on_time,
                )
            )

    def deadline_of(self, when: Any) -> float:
        """Return the value of `now` at which a timer is due. `when` is on the monotonic clock."""
        if type(when) is Instant and when.clock is self and when.unit == SECOND:
            return when.exact() if not when.moment.is_wall else when.value + EPOCH - UPTIME
        if not (seconds := bare(revealed(when))) * SECOND < LATEST:
            return math.inf
        wait = nanoseconds(seconds) - UPTIME + EPOCH - self.now - self.drift
        # A wait that is computed from readings has some of their drift, which no tick would divide.
        rounded = round(wait / MILLISECOND) * MILLISECOND
        if rounded > 0 and abs(wait - rounded) <= self.drift:
            wait = rounded
        return self.now + max(wait, MICROSECOND)

    def next_timer(self) -> Timer | None:
        return min(self.pending, key=lambda timer: timer.deadline, default=None)

    def has_due(self) -> bool:
        return not all(map(TimerHandle.cancelled, self.due))

    def forget_timers(self) -> None:
        self.due = []
        self.pending = []
        self.distant = []
        self.late = []
        self.dormant = []
        self.is_on_time = not self.step  # a restart may come at any time
        self.delays += 1

    # ---- bounds ----------------------------------------------------------------------------------

    def silence_timers(self) -> None:
        """Set aside the timers that the bounds cut off. None can fire in the step that sets it."""
        pending = self.pending
        self.pending = []
        self.late = [timer for timer in self.late if not timer.handle.cancelled()]
        self.dormant = [timer for timer in self.dormant if not timer.handle.cancelled()]
        for timer in pending:
            if is_any_named(timer.functions, self.bounds.dormant_timers):
                self.dormant.append(timer)
            elif timer.deadline > self.end:
                self.late.append(timer)
            else:
                self.pending.append(timer)
        for setting, _ in self.silenced():
            self.precision.cuts.add(f"{setting} of {self.name}")

    def silenced(self) -> Iterator[tuple[str, Timer | None]]:
        """Yield each setting that holds the clock back now, with its first timer if it has one."""
        if self.late or self.has_ended():
            yield "clock_limit", min(self.late, key=lambda timer: timer.deadline, default=None)
        if self.dormant:
            yield "dormant_timers", self.dormant[0]

    def has_ended(self) -> bool:
        """Return whether the limit stops a tick that would make a difference."""
        tick = (self.precision.tick or 0) * MICROSECOND or self.tick
        if tick is None or self.pending or self.now + tick <= self.end:
            return False
        return bool(self.late) or self.level >= ABSOLUTE or self.idle_time_left() > 0

    # ---- the passing of time ---------------------------------------------------------------------

    @property
    def may_stop(self) -> bool:
        """Whether only the horizon keeps an idle clock from making new states forever."""
        is_running = self.is_timed or self.tick is not None
        return is_running and self.level >= ABSOLUTE and self.horizon < math.inf

    def idle_time_left(self) -> int:
        """Return for how long ticks make a difference to a state without the absolute time."""
        end = self.latest + self.memory + 1  # then every reading is forgotten
        if self.level == PHASE:
            end = max(end, self.last_run + math.lcm(self.tick or SECOND, SECOND))
        return max(0, end - self.now)

    def is_ticking(self) -> bool:
        """Return whether `tick` keeps the clock going. It ends, so that the node can terminate."""
        if self.tick is None or self.is_timed:
            return False
        if self.has_ended():
            return False
        if self.pending or self.late:
            return True
        return self.idle_time_left() > 0 if self.level < ABSOLUTE else not self.has_stopped()

    def ignores_ticks(self) -> bool:
        """Return whether the next tick of a timed model would leave the state as it is."""
        if self.now + (self.precision.tick or 0) * MICROSECOND > self.end:
            return True
        if self.level >= ABSOLUTE:
            return self.has_stopped()
        is_waiting = self.pending or self.end < math.inf or self.idle_time_left()
        return self.level == RELATIVE and not is_waiting

    def has_stopped(self) -> bool:
        if not self.may_stop or self.pending or self.now - self.last_run <= self.horizon:
            return False
        self.precision.warnings.setdefault(
            "stopped",
            f"the clock of {self.name} stopped whenever the node had been idle for longer than its"
            " horizon; raise horizon to explore longer waits",
        )
        return True

    def elapse(self, duration: int) -> None:
        """Let time pass, without firing a timer."""
        self.is_still = not self.pending and self.now > self.latest + self.memory
        self.is_still |= not self.pending and self.level >= ABSOLUTE
        if self.now + duration > self.end or self.has_stopped():
            return
        self.now += duration
        self.drifting_steps = 0
        if self.dormant and self.overtaken is None:
            self.overtaken = next((t for t in self.dormant if t.deadline <= self.now), None)
        may_go_on = self.step > LONG or (not self.pending and not self.may_stop)
        if self.level >= ABSOLUTE and may_go_on and self.end == math.inf:
            self.precision.endless.add(self.name)

    def advance(self) -> None:
        """Handle a timeout: move the clock, unless the model does, and release what is due."""
        first = self.next_timer()
        if not self.is_timed:
            wait = math.inf if first is None else first.deadline - self.now
            self.elapse(int(min(wait, self.tick or math.inf)))
        if first is not None and first.deadline <= self.now:
            self.era = first.era
            self.is_on_time = all(t.is_on_time for t in self.pending if t.deadline <= self.now)
            self.due += [timer.handle for timer in self.pending if timer.deadline <= self.now]
            self.pending = [timer for timer in self.pending if timer.deadline > self.now]
            if self.drift:  # no reading may show that a timer whose wait was rounded is early
                latest = max(nanoseconds(bare(handle.when())) for handle in self.due)
                self.drift = max(self.drift, latest - UPTIME + EPOCH - self.now)

    def pass_tick(self, microseconds: int) -> None:
        """Handle a tick of a timed model."""
        self.elapse(microseconds * MICROSECOND)
        self.step += 1
        if self.end < math.inf:
            self.silence_timers()

    # ---- steps -----------------------------------------------------------------------------------

    def begin_step(self, effects: Effects) -> None:
        self.is_still = False
        self.awaited = self.deciding_timer()
        if effects.event not in ("start", "timeout"):  # it could come at any time
            self.era = self.eras = self.eras + 1

    def begin_iteration(self) -> list[TimerHandle]:
        """Return the timers that the loop runs next."""
        self.is_still = False
        self.last_run = self.now
        due = self.due
        self.due = []
        return due

    def deciding_timer(self) -> Timer | None:
        """Return the timer whose end restarts the node's own timer.

        In a timed model that is the next one. Otherwise a restart only lifts the obligation to fire
        in the end. That is right for timeouts that are renewed forever, unless an older one waits.
        """
        if self.is_timed:
            return self.next_timer()
        return self.pending[0] if self.pending and self.tick is None else None

    def finish_step(self, node: Node, effects: Effects, resume: str | None) -> None:
        """Set the node's timers. `resume` is the one that continues a loop that is not idle."""
        self.step += 1
        self.due = [handle for handle in self.due if not handle.cancelled()]
        self.pending = [timer for timer in self.pending if not timer.handle.cancelled()]
        self.distant = [handle for handle in self.distant if not handle.cancelled()]
        if self.bounds != NO_BOUNDS:
            self.silence_timers()
        self.is_on_time &= resume == PAUSED  # a pause takes no time
        for name in RESUMING:
            if name != resume:
                Node.cancel_timer(node, name)
            elif name not in effects.timers:
                Node.set_timer(node, name)
        self.set_clock_timer(node, effects)
        self.awaited = None
        self.drifting_steps += self.has_drifted
        self.has_drifted = False
        if self.tells_order:
            self.rank_readings(node, effects)
        if self.tick is None and not self.is_timed and "order" not in self.precision.warnings:
            self.warn_of_order()

    def set_clock_timer(self, node: Node, effects: Effects) -> None:
        name = PATIENT_CLOCK if self.is_patient else CLOCK
        timer = self.deciding_timer()
        if self.is_timed and timer is not None:
            has_moved = self.awaited is None or self.awaited.deadline != timer.deadline
            if has_moved or name not in effects.timers:
                Node.set_timer(node, name, (timer.deadline - self.now) / SECOND)
        elif self.is_timed or (timer is None and not self.is_ticking()):
            Node.cancel_timer(node, name)
        elif timer is not self.awaited or name not in effects.timers:
            Node.set_timer(node, name)

    def warn_of_order(self) -> None:
        """Warn if a later arrival of some input could have swapped two timers."""
        for early in self.pending:
            for late in self.pending:
                if early.era > late.era and early.deadline < late.deadline:
                    self.precision.warnings["order"] = (
                        f"{self.name}'s timer at {early.place} fires before the one at"
                        f" {late.place} only because no time passes between timers; set tick to"
                        " explore both orders"
                    )
                    return
