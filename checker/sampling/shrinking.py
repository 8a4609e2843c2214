"""Makes a counterexample shorter: steps are left out, exchanged, or gone round, as long as the same
property fails at the end.

Whatever is tried is a run of the model.  Nothing promises that the result is the shortest, or
that it tells the same story.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import combinations
from random import Random

from roamcheck.checker.verdict import Counterexample
from roamcheck.model.interface import StepKind
from roamcheck.spec.errors import (
    RebuildModel,
)

from .lazy_graph import Graph, Node, Raised
from .sampler import EXCEPTION, Run

EFFORT = 200_000  # steps of runs that are tried for one counterexample
WANDER_EFFORT = 100_000  # likewise, for random edits in a large network
AROUND = 4_000  # states that are looked at for ways round, for one counterexample


def shrink(graph: Graph, of: int, found: Counterexample, around: int = AROUND) -> Counterexample:
    """A counterexample to the same property, no longer than the one given.

    Of each pass the first run that is shorter is taken.  `around` states are looked at for ways
    round; where a model has no more, the result is the shortest of all.
    """
    try:
        shrinker = _Shrinker(graph, of, found, around)
    except _Weary:
        return found
    try:
        while (
            shrinker.leave_out()
            or shrinker.exchange()
            or shrinker.leave_out_two()
            or shrinker.go_round()
        ):
            pass
    except _Weary:
        if not graph.model.declares_quiescence:
            with suppress(_Weary):
                shrinker.wander()
    return shrinker.best.counterexample(of)


class _Weary(Exception):
    """As much has been tried as is worth it."""


class _Shrinker:
    """The best run so far, and what may still be tried."""

    def __init__(self, graph: Graph, of: int, found: Counterexample, around: int) -> None:
        self.graph, self.of = graph, of
        self.effort, self.around = EFFORT, around
        best = self.play(found.initial, found.steps, len(found.steps), settle=False)
        if best is None:  # a simulated execution may leave the state constraint
            raise _Weary
        self.best = best

    def play(self, initial: int, steps: Iterable[int], longest: int, settle: bool) -> Run | None:
        """Take the steps that are enabled, then, to `settle`, protocol steps as they come;
        the run, if it is no longer and the property fails.
        """
        run = Run(self.graph, (self.of,), initial)
        try:
            for step in steps:
                if run.breaches or len(run.steps) >= longest:
                    break
                run.follow(step)
                self.effort -= 1
            while settle and len(run.steps) < longest and (onward := self.owed(run)) is not None:
                run.take(*onward)
                self.effort -= 1
            if self.of == EXCEPTION:
                run.choices()  # records an exception in the last state
        except RebuildModel:  # not worth repeating the search for
            return None
        if self.effort < 0:
            raise _Weary
        return run if run.breaches else None

    def owed(self, run: Run) -> tuple[int, Node] | None:
        """The first protocol step with which the run can go on."""
        steps = self.graph.model.steps
        return next(
            (choice for choice in run.choices() if steps[choice[0]].kind is StepKind.PROTOCOL), None
        )

    def better(self, steps: Sequence[int]) -> bool:
        """Take the run of these steps, with or without what settles it, if it is shorter."""
        for settle in (False, True):
            run = self.play(self.best.initial, steps, len(self.best.steps) - 1, settle)
            if run is not None:
                self.best = run
                return True
        return False

    def wander(self) -> None:
        """Leave a local minimum by seeded random edits that do not make the run longer."""
        random, self.effort = Random(0), WANDER_EFFORT
        while self.best.steps:
            steps, self.effort = [*self.best.steps], self.effort - 1
            position = random.randrange(len(steps))
            match random.randrange(3):
                case 0:  # reorder
                    steps.insert(random.randrange(len(steps)), steps.pop(position))
                case 1:  # drop a few steps that the run repeats, such as an earlier round
                    rate = random.random()
                    steps = [
                        s
                        for i, s in enumerate(steps)
                        if s not in steps[i + 1 :] or random.random() > rate
                    ]
                    del steps[position : position + random.randrange(2)]
                case _:  # drop one step, and take another one anywhere
                    other, _ = random.choice(self.graph.choices(self.best.nodes[position]))
                    steps.insert(position, other)
                    del steps[random.randrange(len(steps))]
            self.best = self.play(self.best.initial, steps, len(self.best.steps), True) or self.best

    def leave_out(self) -> bool:
        """Leave out half of the steps, a quarter, …, one."""
        steps = self.best.steps
        size = len(steps) // 2
        while size:
            if any(
                self.better([*steps[:k], *steps[k + size :]])
                for k in range(len(steps) - size, -1, -1)
            ):
                return True
            size //= 2
        return False

    def leave_out_two(self) -> bool:
        """Leave out any two steps."""
        steps = self.best.steps
        return any(
            self.better([*steps[:a], *steps[a + 1 : b], *steps[b + 1 :]])
            for a, b in combinations(range(len(steps)), 2)
        )

    def exchange(self) -> bool:
        """Take another step at one place, and then those that
        followed, as far as they are enabled.
        """
        best = self.best
        for place in range(len(best.steps) - 1, -1, -1):
            others = [s for s, _ in self._out(best.nodes[place]) if s != best.steps[place]]
            for other in others:
                if any(
                    self.better([*best.steps[:place], other, *best.steps[rest:]])
                    for rest in (place, place + 1)
                ):
                    return True
        return False

    def go_round(self) -> bool:
        """From some place on, find the shortest way to a breach, breadth first:
        from the last place, then from those before.
        """
        return any(self._go_round(place) for place in range(len(self.best.steps) - 2, -1, -1))

    def _go_round(self, place: int) -> bool:
        start, limit = self.best.nodes[place], len(self.best.steps) - place - 1
        before: dict[Node, tuple[Node, int] | None] = {start: None}
        layer = [start]
        for _ in range(limit):
            following = []
            for node in layer:
                self.around -= 1
                if self.around < 0:
                    raise _Weary
                for step, target in self._out(node):
                    if target not in before:
                        before[target] = node, step
                        following.append(target)
                        if self._violates(target, node):
                            return self.better([*self.best.steps[:place], *_way(before, target)])
            layer = following
        return False

    def _violates(self, node: Node, before: Node) -> bool:
        try:
            if self.of == EXCEPTION:
                self.graph.out(node)
            return self.of in self.graph.breaches(node, before)
        except (Raised, RebuildModel) as error:
            return isinstance(error, Raised)

    def _out(self, node: Node) -> list[tuple[int, Node]]:
        try:
            return self.graph.choices(node)
        except (Raised, RebuildModel):
            return []


def _way(before: dict[Node, tuple[Node, int] | None], node: Node) -> list[int]:
    steps = []
    while (arrival := before[node]) is not None:
        node, step = arrival
        steps.append(step)
    return steps[::-1]
