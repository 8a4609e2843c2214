"""Tell a value that nears a limit from one that merely changes.

A value *approaches* its limit while its margin (`runtime/time/margins.py`) keeps setting new lows.
So a count of idle seconds that each heartbeat resets approaches only until the first heartbeat.

An execution is not calm while a count approaches, since only more rounds can bring it there. It
need not wait for a clock reading, which a jump brings there too.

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

NOISE = 0.001  # each reading moves a clock a little
TREND = 3  # lows, from which the rest of the way is estimated
CLOCK_TOLERANCE = 0.35  # a reading in whole seconds may be off by one in three


@dataclass
class Approach:
    first: float  # margin
    least: float
    began: int
    latest: int  # the time of the least margin
    may_be_count: bool
    lows: int = 1
    interval: int = 0  # between the last two
    trend_time: int = -1  # when it had enough of them for a TREND
    has_receded: bool = False
    reads_clock: bool = False  # whether the step of the latest low did

    def note(self, margin: Margin, now: int, reads_clock: bool) -> None:
        self.has_receded |= margin.size > self.least + NOISE
        if margin.size >= self.least - NOISE:
            # A count may stand still for long before it sets out.
            if self.lows == 1 and margin.size <= self.least + NOISE:
                self.began = now
            return
        if now > self.latest:
            self.lows += 1
            self.interval = now - self.latest
            self.latest = now
        self.least = margin.size
        self.may_be_count = margin.may_be_count
        self.reads_clock = reads_clock
        if self.lows == 1:
            self.first = margin.size
        elif self.lows == TREND:
            self.trend_time = now

    def goes_on(self, now: int) -> bool:
        """The second low of a sawtooth may only show that the watch began within a tooth."""
        if self.lows < (TREND if self.has_receded else 2):
            return False
        return now - self.latest <= 2 * max(self.interval, self.period)

    @property
    def period(self) -> int:
        return max(1, (self.latest - self.began) // (self.lows - 1))

    @property
    def stride(self) -> float:
        return (self.first - self.least) / (self.lows - 1)

    @property
    def rounds_left(self) -> int:
        return max(1, ceil(self.least / self.stride - NOISE))

    @property
    def due(self) -> int:
        """The time of the round that reaches the limit, at the pace so far."""
        return self.latest + self.rounds_left * self.period

    @property
    def may_be_time(self) -> bool:
        """Whether the margin shrinks as fast as a clock advances, in one of the usual units."""
        rate = self.stride * MICROSECONDS / self.period
        return self.reads_clock and any(isclose(rate, u, rel_tol=CLOCK_TOLERANCE) for u in UNITS)


class Approaches:
    """Follows the margins of one stretch."""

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
        """Yield those that go on, and that a jump might not advance."""
        for each in self.by_limit.values():
            if each.goes_on(now) and (each.may_be_count or not each.may_be_time):
                yield each

    def is_awaiting(self, now: int) -> bool:
        """Return whether a count may reach its limit, with steps to spare for what follows."""
        spare = EXECUTION.last_step - QUIET.steps - self.stretch.steps
        return any(
            each.lows <= TREND or self.stretch.steps_until(each.due, now) <= spare
            for each in self.counts(now)
        )

    def last_trend(self) -> int:
        return max((each.trend_time for each in self.by_limit.values()), default=-1)
