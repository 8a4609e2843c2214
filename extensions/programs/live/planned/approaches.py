"""Detect that a value in the user's code is nearing a limit, so that a run does not stop too early.

A value's *margin* is its distance from the limit: 3 for `len(batch) >= 10` with seven items (see
`programs/runtime/time/margins.py`). The value approaches the limit while its margin keeps reaching
a new minimum. So a count of idle seconds that each heartbeat resets approaches only until the first
heartbeat.

A run must go on while a count approaches, since only more rounds bring the count there. It need not
wait for a clock reading, since the clock can be made to jump ahead.

Times are in microseconds, and the passing of time counts as no step.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from math import ceil, isclose

from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.programs.live.ending import EXECUTION, QUIET, Stretch
from roamcheck.programs.runtime.time.dates import UNITS
from roamcheck.programs.runtime.time.margins import Limit, Margin

NOISE = 0.001  # smaller changes of a margin are ignored, since each reading moves a clock
TREND = 3  # the number of minima needed to estimate when the limit will be reached
CLOCK_TOLERANCE = 0.35  # a reading in whole seconds may be off by one in three


@dataclass
class Approach:
    first: float  # margin
    least: float
    began: int
    latest: int  # the time of the least margin
    may_be_count: bool
    minima: int = 1
    interval: int = 0  # the time between the last two minima
    trend_time: int = -1  # when `minima` reached TREND
    has_receded: bool = False
    reads_clock: bool = False  # whether a clock was read in the step of the latest minimum

    def note(self, margin: Margin, now: int, reads_clock: bool) -> None:
        self.has_receded |= margin.size > self.least + NOISE
        if margin.size >= self.least - NOISE:
            # Move `began` forward while the value has not started to change.
            if self.minima == 1 and margin.size <= self.least + NOISE:
                self.began = now
            return
        if now > self.latest:
            self.minima += 1
            self.interval = now - self.latest
            self.latest = now
        self.least = margin.size
        self.may_be_count = margin.may_be_count
        self.reads_clock = reads_clock
        if self.minima == 1:
            self.first = margin.size
        elif self.minima == TREND:
            self.trend_time = now

    def goes_on(self, now: int) -> bool:
        """Return whether the value is still approaching its limit.

        A margin that has also risen needs TREND minima, since a sawtooth can reach two minima by
        chance.
        """
        if self.minima < (TREND if self.has_receded else 2):
            return False
        return now - self.latest <= 2 * max(self.interval, self.period)

    @property
    def period(self) -> int:
        return max(1, (self.latest - self.began) // (self.minima - 1))

    @property
    def stride(self) -> float:
        return (self.first - self.least) / (self.minima - 1)

    @property
    def rounds_left(self) -> int:
        return max(1, ceil(self.least / self.stride - NOISE))

    @property
    def due(self) -> int:
        """The time of the round that reaches the limit, at the pace so far."""
        return self.latest + self.rounds_left * self.period

    @property
    def may_be_time(self) -> bool:
        """Whether the value may be a clock reading, since it moves as fast as a clock in one of
        UNITS.
        """
        rate = self.stride * MICROSECONDS / self.period
        return self.reads_clock and any(isclose(rate, u, rel_tol=CLOCK_TOLERANCE) for u in UNITS)


class Approaches:
    """Keeps an `Approach` for each limit that is met during one part of a run."""

    def __init__(self, stretch: Stretch) -> None:
        self.stretch = stretch
        self.by_limit: dict[Limit, Approach] = {}

    def note(self, margins: dict[Limit, Margin], now: int, reads_clock: bool) -> None:
        for limit, margin in margins.items():
            if limit in self.by_limit:
                self.by_limit[limit].note(margin, now, reads_clock)
            else:
                self.by_limit[limit] = Approach(
                    first=margin.size,
                    least=margin.size,
                    began=now,
                    latest=now,
                    may_be_count=margin.may_be_count,
                )

    def counts(self, now: int) -> Iterator[Approach]:
        """Yield the values that are still nearing a limit, and may be counters.

        Unlike a clock reading, a counter does not advance when the clock jumps.
        """
        for each in self.by_limit.values():
            if each.goes_on(now) and (each.may_be_count or not each.may_be_time):
                yield each

    def is_awaiting(self, now: int) -> bool:
        """Return whether the run should wait for a count that may reach its limit in the steps
        left.

        Some steps are reserved for what happens after the limit.
        """
        spare = EXECUTION.last_step - QUIET.steps - self.stretch.steps
        return any(
            each.minima <= TREND or self.stretch.steps_until(each.due, now) <= spare
            for each in self.counts(now)
        )

    def last_trend(self) -> int:
        return max((each.trend_time for each in self.by_limit.values()), default=-1)
