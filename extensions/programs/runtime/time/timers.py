"""Store the timers that a checked asyncio program has set, in place of asyncio's heap.

The layout of a heap depends on its history, and a heap keeps cancelled timers. Both would make
equivalent states differ. So timers are kept in lists, in order of creation. Cancelled timers are
dropped at the end of each step.

The *horizon* is the user's setting for the longest timer that fires. `precision` collects the
warnings and assumptions of the verdict, and `name` is the node's name.
"""

from __future__ import annotations

import math
import sys
from asyncio import TimerHandle
from typing import NamedTuple

from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.runtime.frames import running_functions
from roamcheck.programs.runtime.precision import Precision

from .timeline import SECOND, YEAR, Timeline
from .uses import place_of


class Timer(NamedTuple):
    deadline: int  # in nanoseconds, like `duration`
    handle: TimerHandle
    era: int  # identifies the message or other input that set it, directly or through other timers
    place: str  # the file and line that set it
    duration: int
    functions: tuple[str, ...]  # the functions on the stack when it was set, innermost first
    is_on_time: bool  # whether only the start and timers led to it, so that its deadline is exact


class Timers:
    def __init__(self, name: str, precision: Precision, time: Timeline) -> None:
        self.name = name
        self.precision = precision
        self.time = time
        self.due: list[TimerHandle] = []  # these run in the loop's next iteration
        self.pending: list[Timer] = []  # these wait for their deadlines
        self.distant: list[TimerHandle] = []  # beyond the horizon or a year: these never fire
        self.beyond_horizon: list[Timer] = []  # the distant timers that the horizon has silenced

    def add_timer(self, handle: TimerHandle, deadline: float) -> None:
        """Add a timer for a future deadline. Beyond the horizon or a year, it never fires.

        The functions on the stack are noted, since `dormant_timers` selects timers by their names.
        """
        functions = running_functions(sys._getframe(1))
        # Record these functions, to detect a name in `dormant_timers` that matches none.
        self.precision.timer_functions.setdefault(self.name, set()).update(functions)
        if YEAR < deadline - self.time.now < math.inf and self.time.horizon > YEAR:
            self.precision.assume(self.name, "a timer of {} that is over a year away never fires")
        if deadline - self.time.now > min(self.time.horizon, YEAR):
            self.distant.append(handle)
            if deadline == math.inf or self.time.horizon > YEAR:
                return
            timers = self.beyond_horizon
        else:
            self.precision.note_span(self.name, (deadline - self.time.now) / SECOND)
            timers = self.pending
        timers.append(
            Timer(
                deadline=int(deadline),
                handle=handle,
                era=self.time.era,
                place=place_of(sys._getframe(1)),
                duration=int(deadline) - self.time.now,
                functions=functions,
                is_on_time=self.time.is_on_time,
            )
        )

    def next_timer(self) -> Timer | None:
        return min(self.pending, key=lambda timer: timer.deadline, default=None)

    def has_due(self) -> bool:
        return not all(map(TimerHandle.cancelled, self.due))

    def apply_horizon(self) -> None:
        """Move the timers beyond the horizon to `distant`, once `__init__` has set the horizon."""
        last = self.time.now + self.time.horizon
        silenced = [timer for timer in self.pending if timer.deadline > last]
        self.beyond_horizon += silenced
        self.distant += [timer.handle for timer in silenced]
        self.pending = [timer for timer in self.pending if timer.deadline <= last]

    def release(self, last: int) -> None:
        """Move the timers with a deadline up to `last` from `pending` to `due`.

        The current time counts as exact only if all their deadlines are exact.
        """
        reached = [timer for timer in self.pending if timer.deadline <= last]
        reached.sort(key=lambda timer: timer.deadline)
        self.time.is_on_time = all(timer.is_on_time for timer in reached)
        self.due += [timer.handle for timer in reached]
        self.pending = [timer for timer in self.pending if timer.deadline > last]

    def drop_cancelled(self) -> None:
        self.due = [handle for handle in self.due if not handle.cancelled()]
        self.pending = [timer for timer in self.pending if not timer.handle.cancelled()]
        self.distant = [handle for handle in self.distant if not handle.cancelled()]
        self.beyond_horizon = [each for each in self.beyond_horizon if not each.handle.cancelled()]

    def warn_of_order(self) -> None:
        """Warn if a later arrival of some input could have swapped two timers.

        Say a 5 s timer is running, and a message sets a 1 s timer. In the model, the 1 s timer
        always fires first. In reality it would not, if the message came after 4.5 s.
        """
        for early in self.pending:
            for late in self.pending:
                # `early` stems from a later input, and yet fires first.
                if early.era > late.era and early.deadline < late.deadline:
                    self.precision.coarse.add(self.name)
                    warning = CodedWarning(
                        Code.COARSE_CLOCK,
                        f"{self.name}'s timer at {early.place} fires before the one at"
                        f" {late.place} only because no time passes between timers; set tick to"
                        " explore both orders",
                    )
                    self.precision.warnings.setdefault("order", warning)
                    return
