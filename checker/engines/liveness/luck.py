"""Decide which steps of a cycle need luck, so that liveness is judged with probability 1.

If a random draw is repeated forever in one state, each of its results happens, with probability 1.
So a cycle counts only within an *end component*: a strongly connected set of edges in which a
scheduler can stay whatever is drawn (de Alfaro, 1997). It is not enough that each result occurs
somewhere in the set, since two coins could alternate heads–heads with tails–tails.

Every search for fair SCCs drops the edges that `Luck.is_needed` names, and splits the rest again.
A result that a bound prunes counts as staying: otherwise a broken random walk would pass.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Hashable
from typing import Any

from roamcheck.checker.verdicts.verdict import Reliance
from roamcheck.model.interface import Model, StepContext
from roamcheck.nodes.choice_trees import Chooser, Tree, riskless


class DrawingSteps:
    """The steps of a model that may be the outcomes of a draw, and their trees of choices."""

    def __init__(self, model: Model) -> None:
        self.marks = {i: step.draws for i, step in enumerate(model.steps) if step.draws}
        firsts: dict[Hashable, int] = {}
        # By step: the first step of its action.
        self.action = {i: firsts.setdefault(mark.tree, i) for i, mark in self.marks.items()}
        self.trees: list[Tree] = []
        self.numbers: dict[Tree, int] = {}

    def tree_number(self, step: int, context: StepContext) -> int:
        """Return the index in `trees` for an enabled step's input."""
        tree = self.marks[step].tree(context)
        if tree not in self.numbers:
            self.numbers[tree] = len(self.trees)
            self.trees.append(tree)
        return self.numbers[tree]


class Luck:
    """What one search for end components expects of the draws.

    The choices from `fair` upwards are left to chance. A step into one of the states `dead_ends`
    counts as pruned.
    """

    def __init__(
        self, steps: DrawingSteps, fair: Chooser = Chooser.PARTLY_TRIED_DRAW, dead_ends: Any = None
    ) -> None:
        self.steps = steps
        self.fair = fair
        self.dead_ends = dead_ends
        self.was_needed = False  # by any step so far
        self.riskless: dict[tuple[int, frozenset[int]], Container[int]] = {}

    def is_needed(self, step: int, tree: int, exits: frozenset[int]) -> bool:
        """Return whether a scheduler that allows `step` risks one of the steps `exits`.

        These are the steps of the same action that leave the component. `tree` is the action's
        `tree_number` in the state.
        """
        marks = self.steps.marks
        if (allowed := self.riskless.get((tree, exits))) is None:
            outcomes = {marks[each].outcome for each in exits}
            allowed = riskless(self.steps.trees[tree], outcomes, self.fair) or ()
            self.riskless[tree, exits] = allowed
        is_needed = marks[step].outcome not in allowed
        self.was_needed |= is_needed
        return is_needed


def reliance_on(luck: Luck, has_cycle: Callable[[Luck | None], bool]) -> Reliance:
    """Return on which draws it rests that a search with `luck` has found no cycle.

    `has_cycle` repeats that search. With None, the scheduler decides every draw.
    """
    if not luck.was_needed or not has_cycle(None):
        return Reliance.NONE
    if has_cycle(Luck(luck.steps, Chooser.DRAW)):
        return Reliance.PARTLY_TRIED_DRAWS
    return Reliance.DRAWS
