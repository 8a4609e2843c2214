"""The one rule that ends a run which never comes to rest.

A heartbeat looks like a loop that gives up after fifty attempts, until that one gives up. So no run
shows that a loop is endless, and each has to stop at a *bound*:

    A stretch of a run is *long* once it has many steps, or has lasted for a long time. The run
    ends when the stretch is long and no timer is *awaited*, or else at the stretch's last step.

A timer is awaited until it has had its rounds. A gate also awaits a count that nears its limit
(`planned/approaches.py`). The more depends on a stretch, the larger its bound:

* QUIET: only loops that are known to be endless have run, or only time has passed. That ends most
  planned executions (`planned/routine.py`), and a run of the diagnosis.
* EXECUTION: since the last deviation. A timer that still recurs then counts as endless.
* SETTLING: since a liveness property is in doubt. If it is still unmet in the last quarter, it is
  suspected (`calm.py`), in a planned execution as in a random run.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from sys import maxsize

from roamcheck.model.classes.live import MAX_RECORDED_INPUTS
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import LONGEST_SECONDS

from .timers import Site, Timer

HOUR = 3_600 * MICROSECONDS  # a timer that is further away is not awaited for its first round
FURTHEST = 32 * 24 * HOUR  # to which the clock jumps for a deadline
MOST_STEPS = MAX_RECORDED_INPUTS - 1_000  # of a whole run; beyond, no node could be restored
ROUNDS = 2  # after which a timer has *repeated*
MANY_ROUNDS = 32  # that a protocol may count, as in "give up after 15 missed heartbeats"
LAST_QUARTER = 0.75  # what still happens after this share of a stretch shows no sign of ending


@dataclass
class Bound:
    steps: int  # that make a stretch long
    seconds: int  # that do so too, if it has the `least_steps`
    least_steps: int = 0
    last_step: int = maxsize
    reach: int = HOUR  # within which a timer is awaited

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
    """A loop that reads its clock may watch a deadline, as of a lease, so it gets more time."""
    return Bound(QUIET.steps, EXECUTION.seconds) if may_poll else QUIET


class Stretch:
    """Counts the steps and the rounds of timers since the time `began`, in microseconds."""

    def __init__(self, began: int) -> None:
        self.began = began
        self.steps = 0
        self.rounds: Counter[tuple[str, Site]] = Counter()  # how often it fired or was cancelled

    def seconds(self, now: int) -> float:
        return (now - self.began) / MICROSECONDS

    def has_repeated(self, timer: Timer) -> bool:
        return self.rounds[timer.node, timer.site] >= ROUNDS

    def awaits(self, timer: Timer, reach: int = HOUR) -> bool:
        return not self.has_repeated(timer) and timer.due <= self.began + reach

    def steps_until(self, time: int, now: int) -> float:
        """Estimate the further steps, at the pace so far."""
        return (time - now) * self.steps / max(1, now - self.began)


def seconds_to_outlast(timer: Timer, longest_fired: int) -> float:
    """Return for how long a timer is awaited before a liveness property is suspected.

    It is taken to recur if its node has fired one of at least half its duration. Any other gets a
    second round's time, so that its effect shows.
    """
    if timer.duration >= LONGEST_SECONDS * MICROSECONDS:
        return 0
    rounds = MANY_ROUNDS if timer.duration <= 2 * longest_fired else ROUNDS
    return rounds * timer.duration / MICROSECONDS
