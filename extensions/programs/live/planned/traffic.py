"""Find out which rounds of an endless loop send new messages, and so are worth testing.

A worker that polls a queue sets the same timer forever, but its ninth job may be the one that
matters. So the search injects delays and faults in every round up to the last new message. One run
of full length shows when that message comes.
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
        self.shapes: dict[Hashable, int] = {}  # when each message first came, ignoring its numbers

    def note(self) -> list[int]:
        """Record the pending messages and jobs, and return how often each has been seen so far."""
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
        """Return the time of the last new message, or -1 if new messages seem never to stop.

        They seem so if one came in the run's second half. Sequence numbers would make every message
        new, so a second try ignores the numbers in messages.
        """
        middle = (self.began + self.schedule.now) // 2
        exact = max(map(min, self.times.values()), default=-1)
        by_shape = max(self.shapes.values(), default=-1)
        return next((time for time in (exact, by_shape) if time < middle), -1)
