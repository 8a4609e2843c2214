"""Decide when each message arrives and each timer fires, in a test run with simulated time.

Each time lies within the range that the model declares. A *notice* is the event in which a node
learns that a link has failed.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from functools import lru_cache
from math import inf
from random import Random
from typing import Any

from roamcheck.checker.hunts.networks.execution.actions import Key
from roamcheck.checker.hunts.networks.runs import CRASH_IN_HANDLER, MESSAGE_FAULTS, GraphStep
from roamcheck.checker.hunts.networks.sparse.tagged_clock import TaggedClock, TimeWindow
from roamcheck.model.compiler.faults.common_clock import MARGIN

# A time, the rank among the events of that time, and the choices of the step.
Moment = tuple[int, float, tuple[int, ...]]
Range = tuple[int, int]  # a timer's shortest and longest duration
# The fewest and most periods of the peer's timer by which a notice is postponed. A protocol usually
# gives up on its peer after 3 to 50 ticks.
UNAWARE_PERIODS = 5, 64
VARYING_SHARE = 0.25  # the fraction of runs whose delays stay random to the end


class MaximalDelays:
    """A schedule without randomness, in which every event takes the longest allowed time.

    Fixed times let an endless run return to an earlier state, so that its cycle can be detected.
    Ties go to the event that started first. Work that has no time limit is done at once.
    """

    regular_from: float = 0  # from this time on, every event has its maximal delay

    def moment(self, key: Key, window: TimeWindow, earliest: int) -> Moment:
        return max(earliest, window.latest), inf, ()

    def later_notice(self, window: TimeWindow, periods: Sequence[int]) -> int | None:
        """Return the time to which to postpone a notice, or None.

        `periods` are the durations of the peer's timers.
        """
        return None

    def note_end_of_faults(self) -> None:
        """Note that the moves are over."""

    def stop_drawing(self) -> None:
        """Give even timers with jitter their maximal delay, so that a state can repeat."""


class Drawn(MaximalDelays):
    """A schedule of random times.

    In most runs, messages stop getting random delays soon after the last move.
    """

    def __init__(self, clock: TaggedClock, rng: Random) -> None:
        self.clock = clock
        self.rng = rng
        self.style = rng.choice(("extremes", "by link", "uniform", "mixed", "prompt"))
        self.shares: dict[Any, float] = {}  # each channel's fixed fraction of the delay range
        self.steady_from = inf
        self.is_drawing = True
        self.lateness = 0.0  # for how many timer periods work without a time limit may wait
        self.puts_off_notices = False
        # With drift, each node's timers always take their shortest or always their longest
        # duration. Independent draws would average out.
        self.has_drift = False
        self.is_slow = defaultdict[str, bool](lambda: rng.random() < 0.5)  # by node
        self.drifting: set[Range] = set()  # the ranges of the timers that have drifted
        self.is_fault_free = False
        self.prompt_until = 0  # a message that can arrive before this time takes its least delay

    def stop_drawing(self) -> None:
        self.is_drawing = False

    def note_end_of_faults(self) -> None:
        self.is_fault_free = True
        if self.rng.random() >= VARYING_SHARE:
            self.steady_from = self.clock.layout.now + self.period() + self.crossing_time()

    def moment(self, key: Key, window: TimeWindow, earliest: int) -> Moment:
        width = window.latest - earliest
        is_timer = window.timer is not None
        is_steady = earliest >= self.steady_from and not (is_timer and width > 0)
        if is_steady or not self.is_drawing:
            return super().moment(key, window, earliest)
        if not window.tag:
            earliest += self.unbounded_delay()
        elif width > 0 and is_timer and self.has_drift and self.drifts(window):
            earliest += width * self.is_slow[window.slot]
        elif width > 0 and (is_timer or earliest >= self.prompt_until):
            share = self.rng.random()
            if self.style == "extremes" or (self.style == "mixed" and self.rng.random() < 0.5):
                share = round(share)
            elif self.style == "prompt" and not is_timer:  # a few slow messages get overtaken
                share = 0 if self.rng.random() < 0.7 else share
            elif self.style == "by link" and not is_timer:
                share = self.shares.setdefault(window.slot, share)
            earliest += width if share == 1 else rounded(share * width, width)
        if earliest >= self.regular_from:
            self.regular_from = earliest + 1
        return earliest, self.rng.random(), ()

    def drifts(self, timer: TimeWindow) -> bool:
        """Return whether the timer drifts: always takes its shortest, or its longest, duration.

        If so, record its range in `drifting`. After the last move, a timer with a wide range is
        random again, since the protocol may need that jitter to break a tie.
        """
        bounds = timer.duration - (timer.latest - timer.earliest), timer.duration
        if not bounds[0] or (self.is_fault_free and not is_narrow(bounds)):  # at 0, time would stop
            return False
        self.drifting.add(bounds)
        return True

    def unbounded_delay(self) -> int:
        """Draw a delay for which the model sets no limit, as for noticing a failed link."""
        rng = self.rng
        if self.lateness and rng.random() < 0.5:
            period = self.period()
            return rounded(rng.random() * self.lateness * period, period)
        return self.gap() if rng.random() < 1 / 3 else 0

    def later_notice(self, window: TimeWindow, periods: Sequence[int]) -> int | None:
        """Return a later time for a due notice, so that the peer's timers fire first, or None.

        The notice's first delay was drawn when the link failed, before the peer started any timer.
        """
        fewest, most = UNAWARE_PERIODS
        now = self.clock.layout.now
        unmet = sorted({each for each in periods if now - window.earliest < fewest * each})
        if not (self.puts_off_notices and unmet):
            return None
        period = self.rng.choice(unmet)
        time: int = now + rounded(period * fewest * (most / fewest) ** self.rng.random(), period)
        self.regular_from = max(self.regular_from, time + 1)
        return time

    def crossing_time(self) -> int:
        return self.clock.latency[1] * len(self.clock.layout.nodes)

    def period(self) -> int:
        """Draw a timer's duration, mostly favouring frequent timers over, say, an hour's lease."""
        durations = self.clock.durations or [self.crossing_time()]
        return self.rng.choice(durations if self.rng.random() < 0.8 else sorted({*durations}))

    def gap(self) -> int:
        """Draw a pause that is roughly as long as the latency or as a timer."""
        scale = self.clock.latency[1] if self.rng.random() < 1 / 3 else self.period()
        return rounded(self.rng.random() * self.rng.choice((1, 2, 4)) * scale, scale)


def is_narrow(bounds: Range) -> bool:
    """Return whether a timer's range is under 10% wide, like the error of an oscillator."""
    low, high = bounds
    return 10 * (high - low) < high


def rounded(time: float, scale: int) -> int:
    unit = rounding_unit(scale)
    return int(time) // unit * unit


@lru_cache
def rounding_unit(scale: int) -> int:
    """Return the unit that rounds times near `scale` to two significant digits.

    More digits would lengthen traces: a delay of 23 units takes 2 + 3 wait steps.
    """
    unit: int = 10 ** max(0, len(str(scale)) - 2)
    return max(unit, MARGIN) if scale > MARGIN else unit


class Scripted(MaximalDelays):
    """Reuses the times of an earlier run. An event with no match has its maximal delay."""

    def __init__(self, steps: Sequence[GraphStep]) -> None:
        self.moments: dict[Key, list[Moment]] = {}
        for rank, step in enumerate(steps):
            if step.is_queued_loss:  # such a loss was not a scheduled event
                continue
            action = (
                "deliver"
                if step.action in MESSAGE_FAULTS
                else step.action.removeprefix(CRASH_IN_HANDLER)
            )
            moments = self.moments.setdefault((action, step.nodes, step.detail), [])
            moments.append((step.time, rank, step.choices))
        self.regular_from = steps[-1].time if steps else 0

    def moment(self, key: Key, window: TimeWindow, earliest: int) -> Moment:
        moments = self.moments.get(key, [])
        index = bisect_left(moments, (earliest,))
        if index == len(moments) or (window.tag and moments[index][0] > window.latest):
            return super().moment(key, window, earliest)
        # Keep a timer's recorded time for reuse if it lies in the future, since the timer may be
        # restarted.
        is_kept = window.timer is not None and moments[index][0] > earliest
        return moments[index] if is_kept else moments.pop(index)
