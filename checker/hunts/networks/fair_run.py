"""The last run of a search on the slow path, which tells what the search has judged.

The other runs are short, may starve a link throughout, and may make moves to their last step. So
one that is still busy at its limit shows nothing. This run stops its moves and starves no step,
which tells a protocol that takes long from one that never stops.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from random import Random

from roamcheck.checker.core.traces.lassos import has_unmet_premise
from roamcheck.checker.explorer.sampling.monitor import INVARIANTS
from roamcheck.checker.explorer.sampling.random_walks import swarm_weight, weight_groups
from roamcheck.checker.explorer.sampling.sampler import Run, Sampler
from roamcheck.checker.explorer.sampling.weights import LazyWeights
from roamcheck.model.interface import Property, PropertyKind, Step

TIMER_WEIGHT = 0.1  # against 1 for a delivery; at equal weights, beacons pile up in the channels
MOVE_WEIGHTS = (0.01, 0.1, 1)


@dataclass(kw_only=True)
class FairRun:
    """Its settings, and after `add_to`, what it has shown."""

    seed: int
    move_steps: int  # those among which it makes moves and faults
    min_steps: int  # unless it ends, or meets no more new states
    max_steps: int
    judged: frozenset[str] = frozenset()
    unchecked: tuple[str, ...] = ()  # as in `FastRun`
    is_out_of_steps: bool = False

    def add_to(self, sampler: Sampler) -> None:
        """Make the run if it is needed. Each rebuild of the model calls this again."""
        graph = sampler.graph
        properties = [*filter(matches_nodes, sampler.model.properties)]
        self.judged = frozenset()
        self.unchecked = ()
        self.is_out_of_steps = False
        if sampler.steps or (graph.is_within(start := graph.initial()) and graph.may_stay(start)):
            self.judged = frozenset(prop.name for prop in properties if prop.kind in INVARIANTS)
        of_end = [prop for prop in properties if prop.kind not in INVARIANTS]
        is_due = bool(of_end) or sampler.max_steps <= sampler.max_depth < self.min_steps
        while is_due:  # a run ends at a goal, which the next one no longer looks for
            sampler.examples += 1
            is_due = bool(sampler.add(self.execute, sampler, of_end).violations)

    def execute(self, sampler: Sampler, properties: list[Property]) -> Run:
        rng = Random(self.seed)
        run = Run(sampler.graph, sampler.pending, rng.randrange(len(sampler.model.initial_states)))
        self.make_moves(run, sampler, rng)
        is_cut_off = False
        while not run.is_over:
            earlier = set(run.nodes)
            length = min(2 * len(run.steps) + 1, self.max_steps)
            is_cut_off = not settle(run, sampler, rng, length)
            if is_cut_off or length == self.max_steps or run.graph.is_terminal(run.node):
                break
            is_long_enough = length >= self.min_steps or earlier.issuperset(run.nodes)
            if is_long_enough and all(is_settled(prop, run) for prop in properties):
                break
        if not run.is_over:
            self.judge(run, properties, is_cut_off)
        return run

    def make_moves(self, run: Run, sampler: Sampler, rng: Random) -> None:
        """Swarm testing reaches odd states, but may well run into the constraint."""
        model = sampler.model
        weights = fair_weights(model.steps, rng.choice(MOVE_WEIGHTS))
        if rng.random() < 0.5:
            weights = LazyWeights(weight_groups(model, rng.choice), partial(swarm_weight, rng))
        for _ in range(self.move_steps):
            if not run.advance(weights, rng, sampler.later_outcomes):
                return

    def judge(self, run: Run, properties: list[Property], is_cut_off: bool) -> None:
        self.unchecked = tuple(p.name for p in properties if is_cut_off or not is_settled(p, run))
        self.is_out_of_steps = bool(self.unchecked) and not is_cut_off
        for prop in properties:
            is_judged = prop.name not in self.unchecked
            if prop.kind is PropertyKind.QUIESCENT:
                is_judged = any(map(run.graph.is_quiescent, reversed(run.nodes)))
            elif prop.kind is PropertyKind.LEADS_TO:
                is_judged = is_judged and is_triggered(prop, run)
            if is_judged:
                self.judged |= {prop.name}


def matches_nodes(prop: Property) -> bool:
    return prop.kind is PropertyKind.TERMINATION or prop.vacuity_note is None


def fair_weights(steps: tuple[Step, ...], move_weight: float) -> dict[int, float]:
    def weight(step: Step) -> float:
        if not step.kind.is_fair:
            return move_weight
        return TIMER_WEIGHT if step.action == "timeout" else 1

    return dict(enumerate(map(weight, steps)))


def settle(run: Run, sampler: Sampler, rng: Random, length: int) -> bool:
    """Take fair steps up to this length, or to the end. Return False if a bound allows none."""
    steps = sampler.model.steps
    weights = fair_weights(steps, move_weight=0)
    while len(run.steps) < length and not run.graph.is_terminal(run.node):
        sampler.pause()
        # A move of weight 0 is drawn only if nothing else is left.
        if not run.advance(weights, rng, sampler.later_outcomes) or not weights[run.steps[-1]]:
            return False
    return True


def is_settled(prop: Property, run: Run) -> bool:
    """Return whether a property awaits nothing. If the run goes on, its last quarter decides."""
    graph = run.graph
    if graph.is_terminal(run.node):
        return True
    tail = len(run.nodes) * 3 // 4
    match prop.kind:
        case PropertyKind.QUIESCENT:
            return any(map(graph.is_quiescent, run.nodes[tail:]))
        case PropertyKind.EVENTUALLY_ALWAYS:
            return not any(graph.failing(prop, node) for node in run.nodes[tail:])
        case PropertyKind.LEADS_TO:
            return not has_unmet_premise(graph, prop, run.nodes, tail)
    return False


def is_triggered(prop: Property, run: Run) -> bool:
    premises = prop.predicates[::2]
    return any(run.graph.evaluate(each, node) is None for node in run.nodes for each in premises)
