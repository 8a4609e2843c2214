"""Compute bounds on the probability that a property is violated, from a partly explored graph.

The lower bound assumes that no unexplored state leads to a violation, and the upper bound that all
do. An `Objective` expresses a property as sets of states to reach or to avoid.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import Mask
from roamcheck.model.interface import Property

from .graph import UNEXPLORED, DecisionProcess, LossGraph
from .interval import Interval
from .iteration import Poll
from .objectives import Objective, Objectives
from .reachability import Reachability, SolveInterrupted
from .result import PropertyProbability

type Solve = Callable[[Sequence[float], Poll], Interval]
ZERO = Interval(0.0, 0.0)


class Estimates:
    """Computes probabilities on one graph, and caches the work that properties and rates share."""

    def __init__(self, graph: LossGraph, observe: Poll) -> None:
        self.graph = graph
        self.observe = observe
        # These two are keyed by which rates are exactly 0 or 1, since those rates remove edges.
        self.shapes: dict[Hashable, Objectives] = {}
        self.objectives: dict[tuple[Hashable, str], Objective] = {}
        # Keyed by the process and the sets of states, since many properties differ only in name.
        self.problems: dict[Hashable, Reachability] = {}
        self.solved: dict[tuple[Solve, Sequence[float]], Interval] = {}
        self.interrupted = False

    def shape(self, rates: Sequence[float]) -> Hashable:
        """Build the process for these loss rates if it is new, and return its key in `shapes`."""
        key = tuple(rate if rate in (0, 1) else None for rate in rates)
        if key not in self.shapes:
            self.shapes[key] = Objectives(self.graph.process.without_impossible_outcomes(rates))
        return key

    def objective(self, prop: Property, rates: Sequence[float]) -> Objective:
        shape = self.shape(rates)
        if (shape, prop.name) not in self.objectives:
            self.objectives[shape, prop.name] = self.shapes[shape].of(prop)
        return self.objectives[shape, prop.name]

    def reach(
        self, process: DecisionProcess, goal: Mask, avoided: Mask | None = None
    ) -> Reachability:
        """Return the problem of reaching `goal` without passing through `avoided`."""
        if avoided is None:
            avoided = np.zeros_like(goal)
        key = id(process), np.packbits([goal, avoided]).tobytes()
        if key not in self.problems:
            allowed = process.choices_in(~avoided)
            self.problems[key] = Reachability(process.mdp, process.initial, goal, allowed)
        return self.problems[key]

    def bound(self, solve: Solve, rates: Sequence[float]) -> Interval:
        """Return `solve(rates)`, cached. After Ctrl-C, return wider bounds that come quickly."""
        if (solve, rates) not in self.solved:
            try:
                self.solved[solve, rates] = solve(rates, self.poll)
            except SolveInterrupted as interrupt:
                self.interrupted = True
                self.solved[solve, rates] = interrupt.interval
        return self.solved[solve, rates]

    def poll(self) -> None:
        if self.interrupted:
            raise KeyboardInterrupt
        self.observe()

    def greatest(self, process: DecisionProcess, goal: Mask, rates: Sequence[float]) -> Interval:
        return self.bound(self.reach(process, goal).greatest_hit, rates) if goal.any() else ZERO

    def unexplored(self, rates: Sequence[float]) -> float:
        """Return a bound on how much any probability can change if the search goes on."""
        process = self.shapes[self.shape(rates)].process
        return self.greatest(process, self.graph.only(UNEXPLORED), rates).upper

    def may_wait_forever(self) -> bool:
        """Return whether the protocol can run forever while some of the scenario's moves never
        happen.
        """
        shapes = self.shapes.values() if self.graph.model.semantics.has_move_budget else ()
        return any(each.components_avoiding(each.spent).states.any() for each in shapes)

    def probability(self, prop: Property, rates: Sequence[float]) -> PropertyProbability:
        objective = self.objective(prop, rates)
        process = objective.process
        unknown = objective.unknown
        is_bounded = unknown.any()
        greatest = self.greatest(process, objective.bad, rates)
        if is_bounded:
            upper = self.greatest(process, objective.bad | unknown, rates).upper
            greatest = Interval(greatest.lower, upper)
        if not greatest.upper:
            return PropertyProbability(ZERO, ZERO)
        problem = self.reach(process, objective.good, objective.broken)
        least = self.bound(problem.least_miss, rates)
        lower = least.lower if greatest.lower else 0.0
        if is_bounded and lower:
            problem = self.reach(process, objective.good | unknown, objective.broken)
            lower = self.bound(problem.least_miss, rates).lower
        # Cap the least probability at the greatest. The least may be too high, since it wrongly
        # counts an execution in which time stops as a violation.
        least = Interval(min(lower, greatest.lower), min(least.upper, greatest.upper))
        return PropertyProbability(least, greatest)
