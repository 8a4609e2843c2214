"""Order the search: first the execution with no delay or fault, then all with one, and so on.

Each execution proposes further plans, its *branches*, so plans form a tree. Level 2 of a cluster
has millions, too many to keep. So this is iterative deepening: each level walks the tree from its
root, and repeats the few executions of lower levels to get their branches again.

A rebuild of the model or Ctrl-C may interrupt any execution. So a plan stays on the stack until its
outcome has been processed.
"""

from __future__ import annotations

from collections import Counter

from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.programs.live.planned.plans import TOLERANCE, End, Plan

from .outcomes import PlanOutcome
from .repetitions import Repetitions


class DeviationSearch:
    """Proposes the plans of the levels up to `limit`, and sums up their outcomes."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.root = Plan()
        self.stack = [self.root]  # the last one is next
        self.level = 0
        self.completed_level = -1
        self.done: Counter[int] = Counter()  # executions, by level
        self.known = Counter({0: 1})  # the number of plans proposed so far, by level
        self.known_at_first = 1  # `known[level]` when the current level began
        self.endings: Counter[End] = Counter()
        self.bounds: set[str] = set()  # the model's bounds that have cut an execution off
        self.tried: set[tuple[int, int]] = set()
        self.doubts: dict[str, str] = {}  # why a property cannot pass, by its name
        # A plan that fails is run again, with the failed properties in `ignored`, to see what
        # follows. `counted` keeps its first outcome, so that the plan is counted only once.
        self.counted: PlanOutcome | None = None
        self.ignored: set[str] = set()
        self.repetitions = Repetitions(limit)

    @property
    def is_finished(self) -> bool:
        return not self.stack

    def times_tried(self) -> list[tuple[float, float]]:
        """Return the time intervals in which a first deviation has been tried, in seconds."""
        merged: list[list[int]] = []
        for first, last in sorted(self.tried):
            if merged and first <= merged[-1][1]:
                merged[-1][1] = max(last, merged[-1][1])
            else:
                merged.append([first, last])
        return [(first / MICROSECONDS, last / MICROSECONDS) for first, last in merged]

    def count(self, outcome: PlanOutcome) -> bool:
        """Count an execution of the top plan. Return False if it adds nothing to the counts."""
        if outcome.plan.level < self.level:
            return False
        if outcome.end is End.IMPOSSIBLE:
            self.known[self.level] -= 1
            return False
        if self.counted is None:
            self.done[self.level] += 1
        elif self.counted.end is End.FAILURE:
            self.endings[End.FAILURE] -= 1
        else:
            return False
        self.counted = outcome
        self.endings[outcome.end] += 1
        return True

    def accept(self, outcome: PlanOutcome) -> None:
        """Record the outcome of the plan on top of the stack, and replace the plan by its branches.

        Any failures of its execution must have been processed already.
        """
        self.doubts = outcome.doubts | self.doubts
        self.bounds.update(outcome.bounds)
        self.tried.update(outcome.tried)
        is_last_level = self.level == self.limit
        self.branch(self.repetitions.sift(outcome) if is_last_level else outcome.branches)

    def branch(self, branches: list[Plan]) -> None:
        """Replace the plan on top of the stack by its branches, up to the current level.

        If no plan is left, begin the next level.
        """
        plan = self.stack.pop()
        self.counted = None
        self.ignored = set()
        if not plan.moves:
            self.root = plan  # keep what its execution has learned, such as endless timers
        if plan.level == self.level:
            self.known.update(each.level for each in branches)
        push(self.stack, branches, self.level)
        if not self.stack:
            self.stack = sorted(self.repetitions.remaining(), key=urgency)
            self.known[self.level] += len(self.stack)
        if not self.stack:
            self.known[self.level] = self.done[self.level]
            higher = [level for level in self.known if level > self.level]
            self.completed_level = min(higher) - 1 if higher else self.limit
            if higher:
                self.level = min(higher)
                self.known_at_first = self.known[self.level]
                self.stack = [self.root]


def push(stack: list[Plan], branches: list[Plan], level: int) -> None:
    """Push the branches whose level is at most `level`, and sort the stack by `urgency`."""
    if needed := [each for each in reversed(branches) if each.level <= level]:
        stack += needed
        stack.sort(key=urgency)


def urgency(plan: Plan) -> tuple[int, bool]:
    """Return a plan's sort key. The plan with the greatest key runs next.

    Plans with more deviations go first, which keeps the stack small. Short delays break ties.
    """
    return plan.cost, sum(plan.delays) <= MICROSECONDS + TOLERANCE
