"""Choose which lengths to try when the search delays an input of an asyncio program.

There are three rules:

* A late message may start a timer, such as a lease. Try each delay that makes this timer fire just
  after an older timer.
* A token may expire by `time.monotonic()`, with no timer, and the checker cannot watch that
  comparison. So if a program reads its clock after a delay, try the longest delay before the next
  timer fires. That finds any bug that appears from some length on.
* Some bugs need a length within a window, as when a server frees a lease after 3 s but its holder
  uses it for 5 s. The window usually begins where the programs change their reaction: what they
  send and await right after the delay. So if two lengths get different reactions, bisect the span
  between them.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterator, Sequence
from typing import NamedTuple

from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.programs.live.events import Event, Rank
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.live.timers import Timer
from roamcheck.programs.runtime.precision import Precision
from roamcheck.programs.segments import Segment

from .plans import Plan, Span, Trial, checksum

REACTION_STEPS = 20
# Bisection ends when two lengths differ by at most this fraction, or by at most LEAST_WIDTH.
RESOLUTION = 0.02
LEAST_WIDTH = MICROSECONDS // 100
# How often a bisection may go on in both halves. The limit is needed if messages contain the time
# in a form that TIMESTAMPS misses, since every length then has a different reaction.
MAX_FORKS = 2
# Matches timestamps, and long tokens that may contain a timestamp.
TIMESTAMPS = re.compile(rb"\d+(?:[.:]\d+)+|\d{4,}|[\w+/-]{24,}")


class Lengthening(NamedTuple):
    """The longer lengths that could be tried next for the last delay in `plan`.

    `position` is the number of steps that the run had taken when the delay ended.
    """

    plan: Plan
    position: int
    began: int
    ended: int
    by_timer: int | None
    by_clock: int | None


class Reactions:
    """Records what is pending in each state of an execution, and when a clock was last read."""

    def __init__(self, schedule: Schedule) -> None:
        self.schedule = schedule
        objects = schedule.executor.objects
        assert objects is not None
        assert isinstance(objects.classes.precision, Precision)
        self.precision = objects.classes.precision
        self.reading_count = self.precision.reading_count
        self.last_reading = 0  # the number of the last step that read a clock
        self.pending: list[Sequence[Event]] = [schedule.events]
        self.waits: set[int] = set()  # the step counts after which time passed
        self.set_at = dict.fromkeys(schedule.timers, 0)  # by timer, the step that set it
        self.fired: list[Timer] = []

    def note(self, event: Event) -> None:
        if event.rank is Rank.TIME:
            self.waits.add(len(self.pending) - 1)
        elif self.precision.reading_count > self.reading_count or self.precision.is_observed:
            self.last_reading = len(self.pending)
        self.reading_count = self.precision.reading_count
        timers = self.schedule.timers
        for timer in timers:
            self.set_at.setdefault(timer, len(self.pending))
        self.fired += [timer for timer in timers.ended if timer.due <= self.schedule.now]
        self.pending.append(self.schedule.events)

    @property
    def has_just_read(self) -> bool:
        return self.last_reading == len(self.pending) - 1 or self.precision.is_observed

    def trial(self, plan: Plan, position: int) -> Trial:
        earlier = {event.serial for event in self.pending[position]}
        reaction: set[Hashable] = set()
        for index in range(position, min(position + REACTION_STEPS, len(self.pending) - 1)):
            if index in self.waits:
                break
            caused = (event for event in self.pending[index + 1] if event.serial not in earlier)
            reaction.update(timeless(event) for event in caused if event.rank < Rank.TIME)
        return Trial(plan.length, checksum(*sorted(map(repr, reaction))))

    def longer(self, lengthening: Lengthening) -> Plan | None:
        """Return a copy of the plan with a longer last delay, or None. Call this after the run."""
        plan, position, _, _, by_timer, by_clock = lengthening
        shifted = [length for length in self.shifts(lengthening) if length > plan.length]
        if by_clock is not None and self.last_reading > position:
            return plan.with_length(min([by_clock, *shifted]), Span(self.trial(plan, position)))
        return None if by_timer is None else plan.with_length(min([by_timer, *shifted]))

    def shifts(self, lengthening: Lengthening) -> Iterator[int]:
        """Yield the delay lengths that change the order of two timers.

        The late input may start a timer. Each length makes that timer fire just after an older one.
        """
        _, position, began, ended, *_ = lengthening
        older = [timer for timer in self.fired if self.set_at[timer] <= position]
        for timer in self.fired:
            if self.is_shifted(timer, lengthening):
                yield from (ended - began + other.due - timer.due + MARGIN for other in older)

    def is_shifted(self, timer: Timer, lengthening: Lengthening) -> bool:
        plan, position, _, ended, *_ = lengthening
        is_started = self.set_at[timer] > position and timer.due - timer.duration == ended
        return is_started and timer.site not in plan.habits.beats

    def awaited(self, lengthening: Lengthening) -> list[Timer]:
        """Return the pending timers whose firing may reveal more delay lengths for `shifts`."""
        pending = [*self.schedule.timers]
        timers = [*self.fired, *pending]
        shifted = [timer for timer in timers if self.is_shifted(timer, lengthening)]
        older = [timer for timer in timers if self.set_at[timer] <= lengthening.position]
        return [timer for timer in pending if timer in shifted + older] if shifted and older else []

    def awaits_reading(self, lengthening: Lengthening) -> bool:
        """Return whether a clock reading later in this run would make a longer delay worth
        trying.
        """
        return lengthening.by_clock is not None and self.last_reading <= lengthening.position

    def bisections(self, plan: Plan, position: int) -> Iterator[Plan]:
        """Yield the plans that continue the bisection of the plan's span.

        The plan's own length splits the span in two. A half whose ends have different reactions
        gets a plan with its middle length.
        """
        if (span := plan.span) is None:
            return
        own = self.trial(plan, position)
        halves = [(span.shorter, own), (own, span.longer or own)]
        changing = [(low, high) for low, high in halves if low.reaction != high.reaction]
        forks = span.forks + (len(changing) == len(halves))
        for low, high in changing:
            width = high.length - low.length
            if forks <= MAX_FORKS and width > max(LEAST_WIDTH, RESOLUTION * high.length):
                # A round length takes few steps of the model, and reads well.
                middle = round(low.length + width // 2, 2 - len(str(width)))
                yield plan.with_length(middle, Span(low, high, forks))


def timeless(event: Event, times: re.Pattern[bytes] = TIMESTAMPS) -> Hashable:
    """Return a key that identifies an event, ignoring any timestamps in its message."""
    if not isinstance(event.message, Segment):
        return event.source
    return event.source, event.message.kind, times.sub(b"", event.message.data)
