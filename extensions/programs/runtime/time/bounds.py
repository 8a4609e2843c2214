"""Keep a program's timers from firing if the settings `clock_limit` or `dormant_timers` say so.

Background work, such as a loop that counts its rounds, makes new states forever. Silencing its
timers lets the search end. A silenced timer never fires, but stays in the state until it is
cancelled.

The search then misses some executions, so the verdict says if a timer was silenced. It also finds
executions that are impossible in real time, so a trace says if it relies on a silenced timer.
"""

from __future__ import annotations

import math

from roamcheck.programs.runtime.frames import is_any_named
from roamcheck.programs.runtime.settings import NO_BOUNDS

from .timers import Timer


class ClockBounds:
    def __init__(self) -> None:
        self.settings = NO_BOUNDS
        self.end = math.inf  # the time at which `clock_limit` stops the clock
        self.late: list[Timer] = []  # the timers with a deadline after `end`
        self.dormant: list[Timer] = []  # the timers set within a function in `dormant_timers`
        self.overtaken: Timer | None = None  # the first dormant timer that became due, for a trace

    def silence(self, timers: list[Timer]) -> list[Timer]:
        """Move the timers that are cut off to `dormant` or `late`, and return the others.

        A timer's `functions` are those that were on the stack when it was set.
        """
        allowed = []
        self.late = [timer for timer in self.late if not timer.handle.cancelled()]
        self.dormant = [timer for timer in self.dormant if not timer.handle.cancelled()]
        for timer in timers:
            if is_any_named(timer.functions, self.settings.dormant_timers):
                self.dormant.append(timer)
            elif timer.deadline > self.end:
                self.late.append(timer)
            else:
                allowed.append(timer)
        return allowed

    def note_overtaken(self, now: int) -> None:
        """Remember the first dormant timer that would really have fired by now."""
        if self.dormant and self.overtaken is None:
            self.overtaken = next((t for t in self.dormant if t.deadline <= now), None)

    def compared(self, now: int) -> tuple[object, ...]:
        """Return this object's part of the state. It omits the deadlines of silenced timers."""
        silent = [tuple(timer.handle for timer in each) for each in (self.late, self.dormant)]
        return self.settings, None if self.end == math.inf else self.end - now, *silent
