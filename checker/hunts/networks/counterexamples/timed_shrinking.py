"""Shrink a failing run with simulated time, which can cost as much as a hundred untimed runs.

Each smaller candidate run must be executed to see whether it still fails. Three shortcuts save
time:

* Graphs of few nodes are tried first.
* A candidate counts as passing once the property has held for longer than it ever did in the
  failing run.
* A candidate counts as failing if the property is still false after one *span* (eight or more
  rounds of timers), even if the deadline is far later.

The last shortcut can mistake a slow run for a failing one. So the shrunk run is repeated under the
real limits. If it no longer fails, shrinking starts again with longer waits.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from random import Random

from roamcheck.checker.graphs.adjacency import dead_ends
from roamcheck.checker.graphs.edits import merged_into, unrenamed
from roamcheck.checker.graphs.topology import restricted
from roamcheck.checker.hunts.networks.runs import FastRun
from roamcheck.checker.hunts.networks.scheduler.fast_hunter import FastHunter
from roamcheck.checker.hunts.networks.scheduler.limits import ShrinkLimits
from roamcheck.model.compiler.durations import MICROSECONDS

from .shrinking import NETWORK_EDITS, Script, Shrinker, drop_moves

FEW_NODES = 6  # most failures need no more, and such runs are cheap
QUICK_SPANS = (1, 4)  # the spans to wait; 4 is tried if 1 has mistaken a slow run for a failure
MERGERS = 24  # the number of candidates that `around_moves` tries
NEW_SCHEDULES = 3  # fewer than for untimed runs, since each schedule costs more
# In steps, as `cost` counts them.
SMALL_BUDGET = 20_000
LARGE_BUDGET = 100_000
MOST_COST = 1_000  # the most that a large run is charged, or a few would use up the budget


class TimedShrinker(Shrinker):
    schedules = NEW_SCHEDULES

    def __init__(self, hunter: FastHunter, run: FastRun, fewest_nodes: int) -> None:
        super().__init__(hunter, run, fewest_nodes)
        timing = run.timing
        assert timing is not None
        self.hunter = hunter
        duration = timing.end - timing.fault_free_start
        respite = timing.respites.get(self.failure.property)
        self.hold = 2 * (duration if respite is None else respite) + min(2 * timing.round, duration)
        self.hold += min(timing.periods, default=timing.round)
        is_late = respite is not None and run.loop is None
        self.quick_spans = [n for n in QUICK_SPANS if is_late and 2 * n * timing.span < duration]

    def result(self) -> FastRun:
        best = super().result()
        if not self.quick_spans:
            return best
        # Shrinking was interrupted while it used shortened waits, so `best` is unverified.
        self.failure = self.original.failures[0]
        return self.verified() or self.original

    def minimize(self) -> None:
        while self.quick_spans:
            self.failure = replace(self.failure, is_suspected=True)
            self.reduce(self.quick_spans[0])
            self.failure = self.original.failures[0]
            if verified := self.verified():
                self.best = verified
                self.quick_spans.clear()
                self.reach_cycle_sooner()
                return
            self.best = self.original
            del self.quick_spans[0]
        self.reduce(None)

    def reach_cycle_sooner(self) -> None:
        """Shorten the part of the run between its last move and its final cycle.

        Random delays keep states from repeating, so switch to fixed delays after the last move. The
        failure may need some random delays, so each new try switches twice as late. That takes few
        tries, so no budget applies.
        """
        run = self.best
        if run.loop is None or self.is_small_enough():
            return
        fault_free_start = max(self.move_positions(), default=-1) + 1
        drawn = 0
        while fault_free_start + drawn < run.loop and self.best is run:
            script = Script(run.graph, run.steps[: fault_free_start + drawn])
            candidate = next(self.runs_of(script, 0))
            if candidate.loop is not None:
                self.adopt(candidate)
            drawn = 2 * drawn or len(run.graph)

    def use(self, spans: int | None) -> None:
        self.runner = self.hunter.looking_for(self.failure.property, ShrinkLimits(self.hold, spans))

    def verified(self) -> FastRun | None:
        best = self.best
        if best is self.original or not best.failures[0].is_suspected:
            return best
        self.use(None)
        runner = self.runner
        followed = runner.follow(best.graph, best.steps, None)
        # Also try new random schedules. The failure may need delays that keep varying after the
        # recorded steps end.
        drawn = (runner.improvise(best.graph, best.steps, n, None) for n in range(8))
        return next(filter(self.is_alike, chain([followed], drawn)), None)

    def reduce(self, spans: int | None) -> None:
        self.use(spans)
        if self.best.length > MOST_COST:  # shorten a long run first, to make candidates cheaper
            self.reach_cycle_sooner()
        self.budget = SMALL_BUDGET
        self.try_edit(around_moves)
        if len(self.best.graph) > FEW_NODES:
            self.hunt(range(max(self.fewest_nodes, 3), FEW_NODES + 1), SMALL_BUDGET)
        self.shorten_pauses()
        self.budget = LARGE_BUDGET
        self.enough_nodes = FEW_NODES
        self.apply([*NETWORK_EDITS[:2], sooner, around_moves, *NETWORK_EDITS[2:]])
        self.edit_network()
        self.enough_nodes = 0
        self.edit_small()
        if self.hunt(range(self.fewest_nodes, len(self.best.graph))[-1:], SMALL_BUDGET // 4):
            self.edit_small()

    def edit_small(self) -> None:
        self.budget = SMALL_BUDGET
        self.apply([drop_moves, sooner])
        self.edit_network()
        was_cut_short = self.budget <= 0
        length = self.best.length
        self.reach_cycle_sooner()
        self.shorten_pauses()
        self.budget = SMALL_BUDGET // 4
        self.apply([sooner])
        # If the budget ran out but the run is now much shorter, try again. The same budget buys
        # five edits at 4,000 steps, but hundreds at 70.
        if was_cut_short and 2 * self.best.length < length:
            self.edit_small()

    def cost(self, run: FastRun) -> int:
        cost = super().cost(run)
        return min(cost, MOST_COST) if self.enough_nodes else cost

    def importance(self) -> dict[str, int]:
        """Rank each node by how late it takes part in a move. Shrinking deletes low ranks first.

        Last steps would not tell nodes apart, since timers run to the end. The lowest name, which
        may be a root, ranks highest.
        """
        ranks = {name: k for k, move in enumerate(self.best.moves) for name in move.nodes}
        return ranks | {min(self.best.graph): len(self.best.steps)}


def around_moves(shrinker: Shrinker) -> Iterator[Script]:
    """Yield scripts on tiny graphs that keep the nodes of a few randomly chosen moves.

    Each graph also keeps some neighbours, and the first or last node by name, which may be a root.
    """
    run = shrinker.best
    graph = run.graph
    moves = run.moves
    rng = Random(0)
    for number in range(MERGERS):
        size = max(shrinker.fewest_nodes, 3 + number % (FEW_NODES - 2))
        if size >= len(graph) or shrinker.best is not run:
            continue
        chosen = rng.sample(moves, min(len(moves), size // 2))
        moving = [name for move in chosen for name in move.nodes if name in graph]
        kept = [*dict.fromkeys([rng.choice((min, min, max))(graph), *moving])]
        while len(kept) < size and (near := {v for u in kept for v in graph[u]}.difference(kept)):
            kept.append(rng.choice(sorted(near)))
        if shrinker.topology is not None:
            unneeded = dead_ends(graph, graph.keys() - kept - shrinker.topology.required)
            script = shrinker.edited(unrenamed(restricted(graph, graph.keys() - unneeded)))
            yield script._replace(steps=[step for step in script.steps if step.is_move])
            continue
        edited = merged_into(graph, kept)
        yield Script(edited.graph, [move.renamed(edited.names) for move in moves])


def sooner(shrinker: Shrinker) -> Iterator[Script]:
    """Yield scripts that take less simulated time.

    The first has only the moves. The others shorten the wait before a move, usually to zero or by
    whole timer periods.
    """
    yield Script(shrinker.best.graph, shrinker.best.moves)
    number = 0
    while number < len(positions := shrinker.move_positions()):
        run = shrinker.best
        assert run.timing is not None
        steps = shrinker.steps
        position = positions[number]
        time = steps[position].time
        gap = time - (steps[positions[number - 1]].time if number else 0)
        periods = sorted(run.timing.periods)
        cuts = {gap}
        if run.clock_seed:  # an expiry need not be a multiple of any period
            cuts.update(gap // parts // MICROSECONDS * MICROSECONDS for parts in (2, 4, 8))
        for period in (*periods[:2], *periods[-1:]):
            whole = gap // period
            cuts.update(period * count for count in (whole, whole - 1, whole // 2))
        for cut in sorted(cuts, reverse=True):
            if cut > 0 and shrinker.best is run:
                before = [step for step in steps[:position] if step.time <= time - cut]
                after = [step._replace(time=step.time - cut) for step in steps[position:]]
                yield Script(run.graph, before + after)
        number += 1
