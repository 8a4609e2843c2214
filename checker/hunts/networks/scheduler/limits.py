"""Set the most steps that a random run may take, and how long its properties must hold."""

from __future__ import annotations

from typing import NamedTuple

from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.runs import MAX_STEPS

MAX_TIMED_STEPS = 100_000  # high, since beacons use most steps while the run awaits convergence
MAX_STEPS_PER_NODE = 5_000  # raises the limit for large networks, so they get as many periods
MOST_EXTRA_FACTOR = 3  # a wait for `time_limit` may take this many times the usual limit on top
STEP_MARGIN = 1.2  # the rate of steps varies


class ShrinkLimits(NamedTuple):
    """Shorter waits for the runs that shrink a known failure, in place of the usual waits."""

    hold: int  # a run passes once its properties have held for this many microseconds
    # A run fails if a property stays false for this many spans (of 8 or more timer rounds), even
    # before its deadline.
    spans: int | None = None


class Limits(NamedTuple):
    steps: int
    is_stated: bool = False  # whether `--steps` set it; if not, long pauses raise the limit
    rounds: int = USUAL_ROUNDS  # the rounds of timers for which liveness properties must hold
    patience: ShrinkLimits | None = None

    def extra_steps(self, time_left: float, steps_per_time: float) -> int:
        """Return the steps to add so that a run can wait for the rest of a stated `time_limit`.

        Return 0 if the user has set the steps, or if the wait would be too costly.
        """
        needed = int(time_left * steps_per_time * STEP_MARGIN)
        is_cheap = needed <= MOST_EXTRA_FACTOR * self.steps
        return needed if is_cheap and not self.is_stated and self.patience is None else 0


def default_steps(running: RunningNetwork) -> int:
    if running.layout.clock is None:
        return MAX_STEPS
    steps = max(MAX_TIMED_STEPS, MAX_STEPS_PER_NODE * len(running.layout.nodes))
    if running.monitors.needs_rest:  # only this limit ends a run that is never quiescent
        steps //= MAX_TIMED_STEPS // MAX_STEPS
    return steps
