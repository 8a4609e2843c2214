"""Tell the rounds of an endless loop that bring new work from those that only repeat.

A worker that polls a queue sets the same timer forever, but its ninth job may be the one that
matters. So a round counts as a repetition only if its messages have been seen before, and if no
round with *news* is still to come. The execution that runs up to the bound shows when the last is.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Hashable

from roamcheck.programs.live.events import Rank
from roamcheck.programs.live.schedule import Schedule

from .lengths import TIMESTAMPS, timeless

NUMBERS = re.compile(TIMESTAMPS.pattern + rb"|\d+")


class Traffic:
    """Records when each message or job has been pending, from some moment on."""

    def __init__(self, schedule: Schedule, heeds_numbers: bool) -> None:
        self.ignored = TIMESTAMPS if heeds_numbers else NUMBERS
        self.schedule = schedule
        self.began = schedule.now
        self.times: defaultdict[Hashable, set[int]] = defaultdict(set)
        self.shapes: dict[Hashable, int] = {}  # the first time of each, whatever its numbers are

    def note(self) -> list[int]:
        """Record what is pending, and return at how many times each of those has been."""
        now = self.schedule.now
        counts = []
        for event in self.schedule.events:
            if event.rank in (Rank.JOB, Rank.MESSAGE):
                times = self.times[timeless(event, self.ignored)]
                if not times:
                    self.shapes.setdefault(timeless(event, NUMBERS), now)
                times.add(now)
                counts.append(len(times))
        return counts

    def last_news(self) -> int:
        """Return the time of the last new message, or -1 if the second half still has some.

        If messages are numbered, all are new. Then only those count that differ in more than that.
        """
        middle = (self.began + self.schedule.now) // 2
        exact = max(map(min, self.times.values()), default=-1)
        by_shape = max(self.shapes.values(), default=-1)
        return next((time for time in (exact, by_shape) if time < middle), -1)
