"""Leave out the plans of the last level whose executions could only repeat others.

Each crash is tried at every point, with every ending, and for every length of the outage. But the
client's reconnection loop is soon in the same state after most of those, and in each of its rounds.
So a longer delay or outage is left out if another has gone on from the same `Fork`, and had no less
of its time left. A loop that counts its attempts has a new state in each round, and gets them all.

The same deviation in a later round of a waiting run is an *echo*; see `live/planned/cycles.py`.
Echoes wait until the first round's executions have shown how soon they are steady. A delay in the
first round need not outlast more rounds once its state recurs, since an echo's does just that.

States at two times are alike only while no program uses the time. If one does after a deviation,
all plans that were left out on that ground are run after all.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from math import inf

from roamcheck.programs.live.planned.plans import Echo, Fork, Plan

from .outcomes import PlanOutcome


class Repetitions:
    """Serves the level `limit`. A plan of a lower one has further branches, which differ."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.is_time_used = False
        self.least_elapsed: dict[Hashable, int] = {}  # by the fork of a plan
        self.fork_times: defaultdict[Hashable, list[int]] = defaultdict(list)  # in first rounds
        self.steady_since: dict[int, float] = {}  # by family
        self.echoes: list[Plan] = []
        self.shifted: list[Plan] = []  # that repeat another at a different time

    def sift(self, outcome: PlanOutcome) -> list[Plan]:
        """Return the branches of an execution that are needed now."""
        self.is_time_used |= outcome.uses_time
        if (echo := outcome.plan.echo) is not None:
            since = inf if outcome.steady_since is None else outcome.steady_since
            self.steady_since[echo.family] = max(since, self.steady_since.get(echo.family, 0))
        return self.needed(outcome.branches)

    def remaining(self) -> list[Plan]:
        """Once all others have been run, return the plans that have turned out to be needed."""
        plans: list[Plan] = []
        for plan in self.echoes:
            echo = plan.echo
            assert echo is not None
            is_repeated = self.steady_since[echo.family] + echo.shift <= echo.last
            (self.shifted if is_repeated else plans).append(plan)
        self.echoes = []
        if self.is_time_used:
            plans += self.shifted
            self.shifted = []
        return self.needed(plan._replace(echo=None) for plan in plans)

    def needed(self, plans: Iterable[Plan]) -> list[Plan]:
        return [plan for plan in plans if plan.level != self.limit or self.admit(plan)]

    def admit(self, plan: Plan) -> bool:
        """Return whether to run a plan now. If not, keep it for as long as it may be needed."""
        if plan.echo is not None and plan.echo.shift:
            self.echoes.append(plan)
            return False
        if plan.fork is None:
            return True
        state, _, elapsed = plan.fork
        keys: list[Hashable] = [(future_of(plan, plan.fork), state.exact)]
        if state.pattern is not None and not self.is_time_used:
            keys.append((future_of(plan, plan.fork), state.timeless))
        is_known = [self.least_elapsed.get(key, inf) <= elapsed for key in keys]
        for key in keys:
            self.least_elapsed[key] = min(elapsed, self.least_elapsed.get(key, elapsed))
        # The first round is run in any case, since it decides on the echoes.
        if plan.echo is not None:
            return self.admit_in_first_round(plan, plan.fork, plan.echo)
        if any(is_known) and not is_known[0]:
            self.shifted.append(plan)
        return not any(is_known)

    def admit_in_first_round(self, plan: Plan, fork: Fork, echo: Echo) -> bool:
        now = fork.state.now
        if self.is_time_used or (rhythm := fork.state.rhythm(echo.cycle)) is None:
            return True
        times = self.fork_times[echo.family, future_of(plan, fork), rhythm, now % echo.cycle.period]
        if any(0 <= now - time <= echo.last - echo.first for time in times):
            self.shifted.append(plan)
            return False
        times.append(now)
        return True


def future_of(plan: Plan, fork: Fork) -> Hashable:
    """Return what decides how a plan goes on from its fork, besides the state."""
    return fork.held, plan.length - fork.elapsed, plan.cost, plan.habits
