"""Skip redundant executions in the search by deviations.

At the highest level, two kinds of plan are skipped:

* A longer delay that shows nothing new. For example, a client may be in the same state after each
  attempt to reconnect. A plan's `Fork` is the state from which it prolongs a delay. The plan is
  skipped if an earlier plan waited at least as long from an equal state.
* An *echo*, which is the same deviation in a later round of a polling loop. The first round is
  tried first. If its executions soon become periodic, the echoes are skipped.

Both rules treat states at different times as equal. That is wrong if a program reads its clock
after a deviation. In that case, the affected plans are run after all.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from math import inf

from roamcheck.programs.live.planned.plans import Echo, Fork, Plan

from .outcomes import PlanOutcome


class Repetitions:
    """Filters redundant plans out of the highest level, `limit`.

    Plans of lower levels are all run, since even equivalent ones propose different further plans.
    """

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.is_time_used = False
        self.least_elapsed: dict[Hashable, int] = {}  # the least `Fork.elapsed` seen, by fork
        # For plans in a loop's first round, the times at which each fork has been seen.
        self.fork_times: defaultdict[Hashable, list[int]] = defaultdict(list)
        self.steady_since: dict[int, float] = {}  # when executions become periodic, by echo family
        self.echoes: list[Plan] = []
        self.shifted: list[Plan] = []  # skipped plans that repeat another at a different time

    def sift(self, outcome: PlanOutcome) -> list[Plan]:
        """Record an execution's outcome, and return the plans it proposes that must run now."""
        self.is_time_used |= outcome.uses_time
        if (echo := outcome.plan.echo) is not None:
            since = inf if outcome.steady_since is None else outcome.steady_since
            self.steady_since[echo.family] = max(since, self.steady_since.get(echo.family, 0))
        return self.needed(outcome.branches)

    def remaining(self) -> list[Plan]:
        """Return the postponed plans that must run after all. Called once no other plan is left."""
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
        """Return whether to run a plan now. A plan that may be needed later is put aside."""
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
        # A plan in a loop's first round is skipped less readily. Its outcome decides whether later
        # rounds must be tried.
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
    """Return a key for what the plan does after `fork`.

    Two plans behave alike from there if their keys and their states are equal.
    """
    return fork.held, plan.length - fork.elapsed, plan.cost, plan.habits
