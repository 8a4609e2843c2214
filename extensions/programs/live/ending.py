"""Decide when to stop a run of programs that would otherwise go on for ever.

No run can show that a loop is endless: what looks like a heartbeat may give up after fifty
attempts. So each run has to stop at a `Bound`.

A bound applies to a `Stretch`, the part of a run since some moment. The run ends once the stretch
has enough steps or seconds. But it first waits until each timer has fired or been cancelled a few
times. It may also wait for a counter that nears its limit (`planned/approaches.py`). It always ends
at `last_step`.

There are three bounds. The more depends on a stretch, the larger its bound:

* QUIET counts while only loops known to be endless run, or only time passes. It ends most planned
  runs (`planned/routine.py`), and the runs of `programs/diagnosis/`.
* EXECUTION counts from the last injected delay or fault. A timer that still recurs at its end is
  taken to be endless.
* SETTLING counts while a liveness property is in doubt. A property that is still unmet in the last
  quarter is suspected to fail (`fault_free.py`).

A pending timer that has yet to get its turn extends an execution, up to 2,000 steps, or 40,000 if a
liveness property is unmet.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from sys import maxsize

from roamcheck.model.classes.live import MAX_RECORDED_INPUTS
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import LONGEST_SECONDS

from .timers import Site, Timer

HOUR = 3_600 * MICROSECONDS  # a run does not wait for the first firing of a timer further away
FURTHEST = 32 * 24 * HOUR  # the clock never jumps to a deadline later than this
MOST_STEPS = MAX_RECORDED_INPUTS - 1_000  # in a longer run, no node could be restored
ROUNDS = 2  # a timer has *repeated* once it has fired or been cancelled this often
MANY_ROUNDS = 32  # the most that a protocol is expected to count, as in "15 missed heartbeats"
LAST_QUARTER = 0.75  # what still happens after this fraction of a stretch seems endless


@dataclass
class Bound:
    steps: int  # a stretch with this many steps is long
    seconds: int  # a stretch that lasts this long is also long, if it has `least_steps` steps
    least_steps: int = 0
    last_step: int = maxsize
    reach: int = HOUR  # a timer is awaited only if due this soon after the stretch began

    def is_long(self, steps: int, seconds: float = 0) -> bool:
        return steps >= self.steps or (steps >= self.least_steps and seconds >= self.seconds)

    def is_reached(self, steps: int, seconds: float = 0, is_awaiting: bool = False) -> bool:
        return steps >= self.last_step or (self.is_long(steps, seconds) and not is_awaiting)


QUIET = Bound(steps=200, seconds=30)
EXECUTION = Bound(steps=2_000, seconds=600, least_steps=100, last_step=2_000)
SETTLING = Bound(steps=8_000, seconds=3_600, least_steps=1_000, last_step=40_000)

CALM_BOUND = (
    f"until only endless loops have run for {QUIET.seconds} s or {QUIET.steps} steps, and for at"
    f" most {EXECUTION.steps:,} steps, or {EXECUTION.least_steps} steps and"
    f" {EXECUTION.seconds // 60} minutes"
)


def quiet_bound(may_poll: bool) -> Bound:
    """Return QUIET, or a bound with more seconds if a loop may poll its clock for a deadline."""
    return Bound(QUIET.steps, EXECUTION.seconds) if may_poll else QUIET


class Stretch:
    """Counts the steps and the rounds of timers since the time `began`, in microseconds."""

    def __init__(self, began: int) -> None:
        self.began = began
        self.steps = 0
        self.rounds: Counter[tuple[str, Site]] = Counter()  # firings and cancellations by timer

    def seconds(self, now: int) -> float:
        return (now - self.began) / MICROSECONDS

    def has_repeated(self, timer: Timer) -> bool:
        return self.rounds[timer.node, timer.site] >= ROUNDS

    def awaits(self, timer: Timer, reach: int = HOUR) -> bool:
        return not self.has_repeated(timer) and timer.due <= self.began + reach

    def steps_until(self, time: int, now: int) -> float:
        """Estimate the number of steps from `now` until `time`, at the pace so far."""
        return (time - now) * self.steps / max(1, now - self.began)


def seconds_to_outlast(timer: Timer, longest_fired: int) -> float:
    """Return the seconds to wait for a timer before a liveness property is suspected to fail.

    The timer seems periodic if its node has fired a timer at least half as long (`longest_fired`).
    It then gets MANY_ROUNDS times its duration. Any other timer gets twice its duration, so that
    its effect shows.
    """
    if timer.duration >= LONGEST_SECONDS * MICROSECONDS:
        return 0
    rounds = MANY_ROUNDS if timer.duration <= 2 * longest_fired else ROUNDS
    return rounds * timer.duration / MICROSECONDS
