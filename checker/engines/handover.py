"""Decide when the memoized search hands over to the compiled engine, which starts afresh.

The decision compares estimated seconds, derived from counts and not from a clock. Only their ratios
matter, so the constants need not fit the machine.
"""

from __future__ import annotations

from itertools import pairwise
from typing import NamedTuple

from .compiled import cache
from .compiled.estimate import estimate_total_states
from .memoized.engine import MemoizedSearch

LOAD_SECONDS, COMPILE_SECONDS = 0.6, 20.0
# What the kernels save per state, per transition, and per edge of a liveness check.
STATE_SECONDS, TRANSITION_SECONDS, EDGE_SECONDS = 5e-6, 1.8e-6, 4e-6
ORBIT_SECONDS = 10e-6  # per transition under symmetry reduction
# What they add per BFS level and per evaluated step, and the cost of repeating an evaluation.
LEVEL_SECONDS, MISS_SECONDS, REPEAT_SECONDS = 150e-6, 10e-6, 20e-6
VALUE_SECONDS, REPEAT_VALUE_SECONDS = 30e-6, 60e-6  # the same for an interned value
MAX_EXTRAPOLATION = 12  # times the states so far
MILESTONE_RATIO = 1.25
# A frontier above this share of all states predicts a much larger model. That is tested at the
# given fraction of a fixed hand-over point.
LARGE_FRONTIER_RATIO, EARLY_DECISION_RATIO = 0.45, 0.3
STATE_BYTES, SLOT_BYTES, MAX_BYTES = 150, 8, 256 << 20


class Work(NamedTuple):
    """The work counters of a memoized search."""

    states: int = 0
    transitions: int = 0
    edges: int = 0
    levels: int = 0
    evaluations: int = 0
    values: int = 0
    orbits: int = 0

    @classmethod
    def of(cls, search: MemoizedSearch) -> Work:
        sizes = len(search.states), sum(search.fired), len(search.graph.steps), len(search.levels)
        orbits = 0 if search.canonical is None else sum(search.fired)
        return cls(*sizes, sum(search.evaluated), len(search.values), orbits)

    def saving(self) -> float:
        """Return the seconds that loaded kernels would save on this work; it may be negative."""
        return (
            self.states * STATE_SECONDS
            + self.transitions * TRANSITION_SECONDS
            + self.edges * EDGE_SECONDS
            + self.orbits * ORBIT_SECONDS
            - self.levels * LEVEL_SECONDS
            - self.evaluations * MISS_SECONDS
            - self.values * VALUE_SECONDS
        )

    def repetition(self) -> float:
        """Return the seconds that the compiled engine needs to repeat this work."""
        tables = self.evaluations * REPEAT_SECONDS + self.values * REPEAT_VALUE_SECONDS
        return tables + self.levels * LEVEL_SECONDS


class Handover:
    """The milestone callback of one search. With `always_compiles`, compiling counts as free."""

    def __init__(self, always_compiles: bool = False) -> None:
        self.always_compiles = always_compiles
        self.previous = Work()
        self.avoided_compiling = False

    def __call__(self, search: MemoizedSearch) -> int | None:
        """Return the number of states at which to decide again, or None to hand over now."""
        return None if self.is_worthwhile(search) else int(MILESTONE_RATIO * len(search.states)) + 1

    def is_worthwhile(self, search: MemoizedSearch) -> bool:
        work, previous = Work.of(search), self.previous
        self.previous = work
        rate = (work.saving() - previous.saving()) / (work.states - previous.states)
        if rate > 0 and work.states * state_bytes(search) > MAX_BYTES:
            return True
        gain = rate * remaining_states(search) + work.edges * EDGE_SECONDS
        gain -= LOAD_SECONDS + work.repetition()
        if gain <= 0:
            return False
        if self.always_compiles or cache.seems_complete():
            return True
        self.avoided_compiling = gain + cache.lost_seconds() < COMPILE_SECONDS
        return not self.avoided_compiling

    def finish(self, search: MemoizedSearch) -> None:
        """Record what an empty cache has cost, so that repeated searches eventually compile."""
        if self.avoided_compiling and not search.hands_over:
            cache.add_lost_seconds(Work.of(search).saving() - LOAD_SECONDS)


def state_bytes(search: MemoizedSearch) -> int:
    """Estimate the memory that each state of the search takes."""
    return STATE_BYTES + SLOT_BYTES * len(search.value_ids)


def hand_over_by(search: MemoizedSearch, limit: int) -> None:
    """Make the search hand over at `limit` states, or earlier if it will clearly get there."""

    def decide(search: MemoizedSearch) -> int | None:
        states = len(search.states)
        is_wide = states - search.origin[-1] >= LARGE_FRONTIER_RATIO * states
        return None if states >= limit or (is_wide and cache.seems_complete()) else limit

    if search.max_states is None or search.max_states > limit:
        search.milestone, search.on_milestone = int(EARLY_DECISION_RATIO * limit), decide


def remaining_states(search: MemoizedSearch) -> float:
    """Estimate how many more states the search will find within its limits."""
    states = len(search.states)
    sizes = [end - start for start, end in pairwise(search.levels)]
    total = estimate_total_states(sizes)
    if total is None:  # the growth is not slowing down; is it exponential?
        total = states * (MAX_EXTRAPOLATION if sizes[-1] * 10 > states else 2)
    total = min(max(total, states + states // 4), MAX_EXTRAPOLATION * states)
    return min(total, search.max_states or total) - states
