"""Solve constraints of the form `time[b] >= time[a] + gap`, to give a trace's steps real times.

A constraint may also add a multiple of the unknown period with which the trace's cycle repeats. For
a given period, Bellman-Ford finds the earliest integer solution, or a cycle of constraints that
contradict each other. Summing that cycle's constraints shows which longer period, if any, would
remove the contradiction.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple


class Constraint(NamedTuple):
    """`time[later] >= time[earlier] + gap + periods * period`."""

    earlier: int
    later: int
    gap: int
    periods: int = 0
    reason: Any = None


class Solution(NamedTuple):
    times: list[int]
    period: int


def solve_differences(
    count: int, constraints: Sequence[Constraint], unit: int
) -> Solution | list[Constraint]:
    """Return the earliest `count` times for the shortest period, or conflicting constraints.

    The period is a positive multiple of `unit`.
    """
    # Sort the constraints so that one pass of Bellman-Ford follows a whole chain of them, forward
    # or backward.
    forward = sorted((c for c in constraints if c.earlier <= c.later), key=lambda c: c.earlier)
    backward = sorted((c for c in constraints if c.earlier > c.later), key=lambda c: -c.earlier)
    period = unit
    raised_by: list[Constraint] = []
    while True:
        times, cycle = earliest_times(count, forward + backward, period)
        if not cycle:
            return Solution(times, period)
        periods = sum(constraint.periods for constraint in cycle)
        if periods >= 0:  # a longer period does not help
            return cycle + raised_by if periods else cycle
        gap = sum(constraint.gap for constraint in cycle)
        period = -(gap // (periods * unit)) * unit  # gap / -periods, rounded up
        raised_by = cycle


def earliest_times(
    count: int, constraints: Sequence[Constraint], period: int
) -> tuple[list[int], list[Constraint]]:
    """Return (earliest times, []), or else invalid times and a cycle of conflicting constraints."""
    times = [0] * count
    causes: dict[int, Constraint] = {}  # for each time, the constraint that last raised it
    while True:
        is_stable = True
        for constraint in constraints:
            bound = times[constraint.earlier] + constraint.gap + constraint.periods * period
            if bound > times[constraint.later]:
                times[constraint.later] = bound
                causes[constraint.later] = constraint
                is_stable = False
        if is_stable:
            return times, []
        if cycle := find_cycle(causes):
            return times, cycle


def find_cycle(causes: dict[int, Constraint]) -> list[Constraint]:
    """Return a cycle of constraints in `causes`, which proves a contradiction, or else []."""
    reached_from: dict[int, int] = {}
    for start in causes:
        index = start
        while index in causes and index not in reached_from:
            reached_from[index] = start
            index = causes[index].earlier
        if reached_from.get(index) == start:
            cycle = [causes[index]]
            while cycle[-1].earlier != index:
                cycle.append(causes[cycle[-1].earlier])
            return cycle
    return []
