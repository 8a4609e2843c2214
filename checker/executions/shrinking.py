"""Shrink a counterexample by delta debugging, step replacement and local breadth-first search.

Every candidate is a real run of the model that violates the same property. The result need not be
minimal, and may violate the property for a different reason than the original.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import combinations
from random import Random

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.interface import StepKind
from roamcheck.nodes.errors import RebuildModel

from .lazy_graph import HandlerRaised, LazyGraph, StateNode
from .paths import EXCEPTION, SampledRun

STEP_BUDGET = 200_000  # candidate steps executed per counterexample
RANDOM_EDIT_BUDGET = 100_000  # steps executed for random edits, once STEP_BUDGET is spent
BFS_BUDGET = 4_000  # states expanded to find shortcuts, per counterexample


def shrink(
    graph: LazyGraph,
    property_index: int,
    counterexample: Counterexample,
    bfs_budget: int = BFS_BUDGET,
    is_real: Callable[[Counterexample], bool] = lambda _: True,
    on_pause: Callable[[], None] = lambda: None,
) -> Counterexample:
    """Return a counterexample to the same property that is no longer than the original.

    Each pass greedily accepts its first improvement. The search for shortcuts expands at most
    `bfs_budget` states. If that covers the model, the result is a shortest counterexample.

    If the model rounds durations, `is_real` says whether a path is possible with exact durations. A
    real path is never replaced by an unreal path. `on_pause` is called between candidates. After an
    interrupt, the shortest path so far is returned.
    """
    try:
        shrinker = _Shrinker(graph, property_index, counterexample, bfs_budget, is_real, on_pause)
    except _StopShrinking:  # the counterexample cannot be executed on this graph
        return counterexample
    with shrinking():
        shrinker.minimize()
    return shrinker.best.counterexample(property_index)


class _StopShrinking(Exception):
    """A budget is exhausted, or the counterexample cannot be executed on the graph."""


class _Shrinker:
    """Holds the shortest failing run so far. Each pass returns whether it shortened that run.

    A run fails if it violates the property with index `property_index`. `step_budget` is the number
    of steps that may still be executed, and `bfs_budget` the number of states that may still be
    expanded.
    """

    def __init__(
        self,
        graph: LazyGraph,
        property_index: int,
        counterexample: Counterexample,
        bfs_budget: int,
        is_real: Callable[[Counterexample], bool],
        on_pause: Callable[[], None],
    ) -> None:
        self.graph = graph
        self.property_index = property_index
        self.step_budget = STEP_BUDGET
        self.bfs_budget = bfs_budget
        self.is_real = is_real
        self.on_pause = on_pause
        self.has_real_run = False
        best = self.execute(
            counterexample.initial, counterexample.steps, len(counterexample.steps), settle=False
        )
        if best is None:  # a simulated execution may leave the state constraint
            raise _StopShrinking
        self.best = best

    def minimize(self) -> None:
        try:
            while (
                self.delete_chunk()
                or self.replace_step()
                or self.delete_pair()
                or self.find_shortcut()
            ):
                pass
        except _StopShrinking:
            # The passes ran out of budget. Try random edits, but only on a user's network.
            if not self.graph.model.is_scenario:
                with suppress(_StopShrinking):
                    self.edit_randomly()

    def pause(self) -> None:
        self.on_pause()
        check_interrupt()

    def execute(
        self, initial: int, steps: Iterable[int], max_steps: int, settle: bool
    ) -> SampledRun | None:
        """Execute `steps`, skipping disabled ones; return the run if it fails within `max_steps`.

        `initial` is the index of the initial state. With `settle`, keep taking the first enabled
        protocol step afterwards, since the violation may show only once messages are delivered.
        """
        run = SampledRun(self.graph, (self.property_index,), initial)
        try:
            for step in steps:
                if run.violations or len(run.steps) >= max_steps:
                    break
                run.follow(step)
                self.step_budget -= 1
            while (
                settle
                and len(run.steps) < max_steps
                and (choice := self.next_protocol_step(run)) is not None
            ):
                run.take(*choice)
                self.step_budget -= 1
            if self.property_index == EXCEPTION:
                run.choices()  # records an exception in the last state
            if run.violations and self.step_budget >= 0:
                is_real = self.is_real(run.counterexample(self.property_index))
                if self.has_real_run and not is_real:
                    return None
                self.has_real_run = is_real  # every caller adopts a failing run
        except RebuildModel:  # a candidate is not worth rebuilding the model
            return None
        if self.step_budget < 0:
            raise _StopShrinking
        return run if run.violations else None

    def next_protocol_step(self, run: SampledRun) -> tuple[int, StateNode] | None:
        """Return the first enabled protocol step and its target, if any."""
        steps = self.graph.model.steps
        return next(
            (choice for choice in run.choices() if steps[choice[0]].kind is StepKind.PROTOCOL), None
        )

    def accept_if_shorter(self, steps: Sequence[int]) -> bool:
        """Adopt `steps`, possibly extended by protocol steps, if that fails sooner."""
        for settle in (False, True):
            self.pause()
            run = self.execute(self.best.initial, steps, len(self.best.steps) - 1, settle)
            if run is not None:
                self.best = run
                return True
        return False

    def edit_randomly(self) -> None:
        """Leave a local minimum by seeded random edits that do not make the run longer."""
        random = Random(0)
        self.step_budget = RANDOM_EDIT_BUDGET
        while self.best.steps:
            self.pause()
            steps = [*self.best.steps]
            self.step_budget -= 1  # `execute` ends the loop when this runs out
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
                    if others := self._successors(self.best.nodes[position]):
                        steps.insert(position, random.choice(others)[0])
                    del steps[random.randrange(len(steps))]
            self.best = (
                self.execute(self.best.initial, steps, len(self.best.steps), settle=True)
                or self.best
            )

    def delete_chunk(self) -> bool:
        """Try deleting a block of half the steps, then a quarter, down to a single step.

        Unlike `halving.blocks`, this tries each block size at every offset.
        """
        steps = self.best.steps
        size = len(steps) // 2
        while size:
            if any(
                self.accept_if_shorter([*steps[:k], *steps[k + size :]])
                for k in range(len(steps) - size, -1, -1)
            ):
                return True
            size //= 2
        return False

    def delete_pair(self) -> bool:
        """Try deleting each pair of steps."""
        steps = self.best.steps
        return any(
            self.accept_if_shorter([*steps[:a], *steps[a + 1 : b], *steps[b + 1 :]])
            for a, b in combinations(range(len(steps)), 2)
        )

    def replace_step(self) -> bool:
        """Try inserting or substituting another enabled step at each position."""
        best = self.best
        for position in range(len(best.steps) - 1, -1, -1):
            others = [
                s for s, _ in self._successors(best.nodes[position]) if s != best.steps[position]
            ]
            for other in others:
                if any(
                    self.accept_if_shorter([*best.steps[:position], other, *best.steps[rest:]])
                    # Resuming the old steps at `position` inserts `other`. Resuming one later
                    # replaces a step.
                    for rest in (position, position + 1)
                ):
                    return True
        return False

    def find_shortcut(self) -> bool:
        """Search breadth-first for a shorter suffix, from each position in reverse order."""
        # A suffix of one step cannot be shortened, so begin with the last two.
        return any(
            self._shortcut_from(position) for position in range(len(self.best.steps) - 2, -1, -1)
        )

    def _shortcut_from(self, position: int) -> bool:
        """Try replacing the steps from `position` on by the shortest path to a violation."""
        start = self.best.nodes[position]
        # The new suffix must be at least one step shorter than the current one.
        limit = len(self.best.steps) - position - 1
        # For each state reached: its predecessor, and the step from there.
        parents: dict[StateNode, tuple[StateNode, int] | None] = {start: None}
        layer = [start]
        for _ in range(limit):
            next_layer = []
            for node in layer:
                self.bfs_budget -= 1
                self.pause()
                if self.bfs_budget < 0:
                    raise _StopShrinking
                for step, target in self._successors(node):
                    if target not in parents:
                        parents[target] = node, step
                        next_layer.append(target)
                        if self._violates(target, node):
                            return self.accept_if_shorter(
                                [*self.best.steps[:position], *_path_to(parents, target)]
                            )
            layer = next_layer
        return False

    def _violates(self, node: StateNode, before: StateNode) -> bool:
        """Return whether `node`, a successor of `before`, violates the property or raises."""
        try:
            if self.property_index == EXCEPTION:
                self.graph.successors(node)  # raises HandlerRaised if a step from `node` fails
            return self.property_index in self.graph.violations(node, before)
        except (HandlerRaised, RebuildModel) as error:
            # If the model would need a rebuild instead, save that cost and report no violation.
            return isinstance(error, HandlerRaised)

    def _successors(self, node: StateNode) -> list[tuple[int, StateNode]]:
        try:
            return self.graph.choices(node)
        except HandlerRaised, RebuildModel:
            return []


def _path_to(parents: dict[StateNode, tuple[StateNode, int] | None], node: StateNode) -> list[int]:
    """Return the steps from the root to `node`. `parents` maps a node to (predecessor, step)."""
    steps = []
    while (edge := parents[node]) is not None:
        node, step = edge
        steps.append(step)
    return steps[::-1]
