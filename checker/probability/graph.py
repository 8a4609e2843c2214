"""Turn the explored states of a model with message loss into a Markov decision process (MDP).

On a lossy channel, a choice has two successors: one if the message is delivered, and one if it is
lost. The loss rate decides between them. If either case has several outcomes, each pair of outcomes
is a choice. Picking a pair before chance decides is equivalent to picking one outcome afterwards.

The module also finds the fair end components, in which a fair scheduler can stay.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import chain
from typing import Self

import numpy as np

from roamcheck.checker.engines.compiled.graphs.array_graph import (
    CLASS_BITS,
    ArrayGraph,
    distinct,
    is_member,
    pairs,
)
from roamcheck.checker.engines.compiled.graphs.edge_arrays import EdgeArrays, run_bounds
from roamcheck.checker.engines.compiled.storage.arrays import Integers, Mask
from roamcheck.checker.engines.liveness.fairness import Fairness
from roamcheck.checker.engines.liveness.graph import PRUNED
from roamcheck.checker.verdicts.unreached import vacuity_warning
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Predicate, Property, PropertyKind, StepContext, StepKind
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .loss_pairs import UNPAIRED
from .mdp import Mdp, end_components
from .search import HELD, RAISED, LossSearch

# Artificial states, numbered after the model's. Only ROOT has choices: one per initial state.
EXTRA_STATES = UNEXPLORED, OUT_OF_BOUNDS, EXCEPTION, NEVER, ROOT = range(5)


class TolerantFairness(Fairness):
    """A `Fairness` in which a step that raises an exception gets a fairness class of its own."""

    def dynamic_class(self, index: int, context: StepContext) -> int:
        try:
            return super().dynamic_class(index, context)
        except Exception as error:
            if not self.model.semantics.is_failure(error):
                raise
            return index


class LossGraph:
    """The states and edges that a `LossSearch` has expanded so far, as arrays.

    States are numbered in the order of expansion. A mask has an entry for each of these `count`
    states, and then for the EXTRA_STATES.
    """

    def __init__(self, search: LossSearch) -> None:
        self.search = search
        self.model = model = search.model
        expanded = np.array(search.expanded, np.int64)
        self.count = count = len(expanded)
        self.size = count + len(EXTRA_STATES)
        # Maps the search's state ids to ours. Negative ids, such as RAISED, index the array's end.
        number = np.full(len(search.states) + len(EXTRA_STATES), count + UNEXPLORED, np.int32)
        number[expanded] = np.arange(count)
        number[[PRUNED, RAISED, HELD]] = count + np.array([OUT_OF_BOUNDS, EXCEPTION, NEVER])
        # Drop the edges of a state whose expansion was interrupted.
        out = np.array(search.graph.out[: count + 1], np.int64)
        end = int(out[-1])
        self.step = np.array(search.graph.steps[:end], np.int32)
        targets = np.array(search.graph.targets[:end], np.int64)
        self.target = number[targets]
        self.source = np.repeat(np.arange(count, dtype=np.int32), np.diff(out))
        self.deferred: Integers = self.step[:0]  # the edges that lose an undeliverable message
        self.process = self.decision_process(number[search.initial])

        width = len(model.layout.slots)
        values = chain.from_iterable(map(search.states.__getitem__, expanded.tolist()))
        rows = np.fromiter(values, np.uint32, count * width).reshape(count, width)
        edges = EdgeArrays(np.diff(out).astype(np.uint16), self.target.copy(), self.step)
        self.states = ArrayGraph(model, search.values, rows, edges, search.depth, search.path)
        self.states.fairness = TolerantFairness(model)
        self.explored = self.padded(self.states.states)
        self.terminal = self.padded(self.states.terminal)
        self.quiescent = self.padded(np.array(search.quiescent, bool)[expanded])

    def padded(self, states: Mask) -> Mask:
        return np.append(states, np.zeros(len(EXTRA_STATES), bool))

    def only(self, *extra_states: int) -> Mask:
        """Return a mask of the given EXTRA_STATES. Include only those that some choice leads to."""
        mask = np.zeros(self.size, bool)
        mask[[self.count + state for state in extra_states if state in self.entered]] = True
        return mask

    @cached_property
    def entered(self) -> set[int]:
        mdp = self.process.mdp
        targets = (targets[targets >= self.count] for targets in (mdp.delivered, mdp.lost))
        return {*(distinct(np.concatenate([*targets])) - self.count).tolist()}

    def failing(self, predicates: Sequence[Predicate], among: Mask) -> Mask:
        """Return the states of `among` that violate one of the predicates."""
        failing = np.zeros(self.count, bool)
        for predicate in predicates:
            failing |= self.states.failing(predicate, among[: self.count] & ~failing)
        return self.padded(failing)

    def deferrals(self) -> Iterator[tuple[Channel, list[int]]]:
        """Yield each lossy channel with the ids of the states in which its message is deferred."""
        steps = self.step[self.deferred]
        for index in distinct(steps):
            step = self.model.steps[index]
            if step.action == "lose":
                ends = dict(step.arguments)
                states = self.source[self.deferred[steps == index]].tolist()
                yield (ends["from"], ends["to"]), [self.search.expanded[k] for k in states]

    def warnings(self, properties: Iterable[Property]) -> Iterator[CodedWarning]:
        """Yield warnings that the probabilities may mislead, such as a loss rate without effect."""
        lossy = self.step[self.process.edge[self.process.mdp.rate_index != 0]]
        yield from self.search.loss_pairs.idle_rates(distinct(lossy).tolist())
        for prop in properties:
            if prop.vacuity_note and not prop.predicates and not prop.premise:
                yield vacuity_warning(prop.name, prop.vacuity_note)
            elif prop.kind is PropertyKind.QUIESCENT and not self.quiescent.any():
                text = f"{prop.name} was never evaluated: no state is quiescent"
                yield CodedWarning(Code.NEVER_JUDGED, text, prop.name)
            elif prop.kind is PropertyKind.LEADS_TO:
                failing = (self.states.failing(p, self.states.states) for p in prop.predicates[::2])
                if prop.predicates and all(states.all() for states in failing):
                    yield vacuity_warning(prop.name, "its premise never holds")
            elif prop.premise and not self.failing(prop.premise, self.quiescent).any():
                yield vacuity_warning(prop.name, str(prop.vacuity_note))

    def decision_process(self, initial: Integers) -> DecisionProcess:
        """Build the MDP, by pairing each delivery with the losses of that message in that state."""
        loss_pairs = self.search.loss_pairs
        is_loss = np.array(loss_pairs.is_loss, bool)[self.step]
        pair_id = np.array(loss_pairs.pair_id, np.int64)[self.step]
        key = pairs(self.source, pair_id - UNPAIRED)
        losses = np.flatnonzero(is_loss & (pair_id != UNPAIRED))
        losses = losses[np.argsort(key[losses], kind="stable")]
        edges = np.flatnonzero(~is_loss)
        first = np.searchsorted(key[losses], key[edges])
        number = np.searchsorted(key[losses], key[edges], "right") - first
        self.deferred = losses[~is_member(key[losses], np.sort(key[edges]))]
        # A delivery may lack a matching loss in a TOML scenario, which can exempt kinds of message.
        # In a user's network, it means that the loss was deferred, which is not supported.
        lacks_loss = (number == 0) & (pair_id[edges] != UNPAIRED)
        if self.model.semantics.runs_handlers and lacks_loss.any():
            raise UsageError(
                "probability cannot take a `returned` whose message a synchronous receiver defers"
            )
        repeats = np.maximum(number, 1)
        edge = np.repeat(edges, repeats)
        is_lossy = np.repeat(number > 0, repeats)
        position = np.arange(len(edge)) + np.repeat(first - (np.cumsum(repeats) - repeats), repeats)
        delivered = self.target[edge]
        lost = delivered.copy()
        lossy = position[is_lossy]
        losing = losses[lossy]
        lost[is_lossy] = self.target[losing]
        step = self.step[edge]
        rate_index = np.where(is_lossy, np.array(loss_pairs.rate_index, np.int32)[step], 0)
        root = self.count + ROOT
        source = np.append(self.source[edge], np.full(len(initial), root))
        mdp = Mdp(
            first_choice=np.searchsorted(source, np.arange(self.size + 1)),
            delivered=np.append(delivered, initial),
            lost=np.append(lost, initial),
            rate_index=np.append(rate_index, np.zeros_like(initial)),
        )
        edge = np.append(edge, np.zeros_like(initial))  # never read: the root is on no cycle
        return DecisionProcess(self, mdp, root, state=np.arange(self.size), edge=edge)


@dataclass(frozen=True)
class DecisionProcess:
    """An MDP over the states of `graph`, or over copies of them with extra bits of history."""

    graph: LossGraph
    mdp: Mdp
    initial: int
    state: Integers  # by state: the one of `graph` that it stands for
    edge: Integers  # by choice: the edge of `graph` that it takes if nothing is lost

    def without_impossible_outcomes(self, rates: Sequence[float]) -> Self:
        """Return the process without the outcomes that a rate of 0 or 1 makes impossible."""
        mdp = self.mdp
        rate = np.array(rates)[mdp.rate_index]
        delivered = np.where(rate == 1, mdp.lost, mdp.delivered)
        lost = np.where(rate == 0, mdp.delivered, mdp.lost)
        return replace(self, mdp=replace(mdp, delivered=delivered, lost=lost))

    def choices_in(self, states: Mask) -> Mask:
        return states[self.mdp.source]

    def is_internal(self) -> Mask:
        """Return which choices are not the environment's."""
        by_step = np.array(self.graph.states.fairness.is_internal, bool)
        return by_step[self.graph.step[self.edge]] if len(self.graph.step) else self.edge < 0

    def fair_components(self, allowed: Mask, forces_moves: bool = False) -> Components:
        """Return the maximal end components of the `allowed` choices that are weakly fair.

        A component is unfair if a class of steps is enabled in all its states, but never taken. No
        part of it is fair then, so it is dropped whole. With `forces_moves`, a scenario's moves
        count as such classes too.
        """
        graph = self.graph
        allowed = allowed & self.choices_in(graph.padded(graph.states.cyclic)[self.state])
        if not allowed.any():
            return Components(self, np.full(len(self.state), -1), allowed)
        is_transient = np.array([step.is_transient for step in graph.model.steps])
        if is_transient.any():
            allowed &= ~is_transient[graph.step[self.edge]]
        number, is_inner = end_components(self.mdp, allowed)
        choices = np.flatnonzero(self.choices_in(number >= 0))
        steps = graph.step[self.edge[choices]]
        is_fair = graph.states.is_fair[steps]
        edges = self.edge[choices[is_fair]]
        classes = np.zeros(len(choices), np.int64)
        classes[is_fair] = graph.states.label(graph.source[edges], edges)
        if forces_moves and graph.model.semantics.has_move_budget:
            is_move = np.array([s.kind is StepKind.ENVIRONMENT for s in graph.model.steps])[steps]
            classes[is_move] = len(graph.model.layout.slots) + steps[is_move]  # after the slots
            is_fair |= is_move
        choices, classes = choices[is_fair], classes[is_fair]
        source = self.mdp.source[choices]
        taken = distinct(pairs(number[source], classes)[is_inner[choices]])
        # Find the classes of steps that are enabled in every state of a component, by counting.
        by_state = distinct(pairs(source, classes))
        enabled = np.sort(pairs(number[by_state >> CLASS_BITS], by_state & (1 << CLASS_BITS) - 1))
        bounds = run_bounds(enabled)
        enabled = enabled[bounds[:-1]]
        always = enabled[np.diff(bounds) == np.bincount(number[number >= 0])[enabled >> CLASS_BITS]]
        is_unfair = np.isin(number, always[~is_member(always, taken)] >> CLASS_BITS)
        return Components(self, np.where(is_unfair, -1, number), is_inner)

    def remembering(self, sets: Sequence[int], clears: Sequence[int]) -> tuple[Self, list[int]]:
        """Return a process whose states also carry a set of bits, and the bits of each state.

        Entering state s sets the bits `sets[s]`, and then clears the bits `clears[s]`. Only
        reachable combinations are built.
        """
        first_choice = self.mdp.first_choice.tolist()
        # Each choice has two entries.
        successors = np.column_stack([self.mdp.delivered, self.mdp.lost]).ravel().tolist()
        found = [(self.initial, 0)]
        ids: dict[Hashable, int] = {found[0]: 0}
        targets = []
        for state, bits in found:  # the list grows during the loop
            for target in successors[2 * first_choice[state] : 2 * first_choice[state + 1]]:
                pair = target, (bits | sets[target]) & ~clears[target]
                if (number := ids.get(pair)) is None:
                    number = ids[pair] = len(found)
                    found.append(pair)
                targets.append(number)
        states = np.array([state for state, _ in found])
        degree = np.diff(self.mdp.first_choice)[states]
        offsets = np.append(0, np.cumsum(degree))
        choices = np.arange(offsets[-1]) + np.repeat(
            self.mdp.first_choice[states] - offsets[:-1], degree
        )
        mdp = Mdp(
            first_choice=offsets,
            delivered=np.array(targets[::2], np.int32),
            lost=np.array(targets[1::2], np.int32),
            rate_index=self.mdp.rate_index[choices],
        )
        product = replace(self, mdp=mdp, initial=0, state=states, edge=self.edge[choices])
        return product, [bits for _, bits in found]


@dataclass(frozen=True)
class Components:
    """A set of disjoint end components of a process."""

    process: DecisionProcess
    number: Integers  # by state; -1 if it is in none
    is_inner: Mask  # by choice: it stays in its component

    @property
    def states(self) -> Mask:
        return self.number >= 0

    def visiting(self, states: Mask) -> Mask:
        """Return the states of the components that contain one of `states`."""
        return self.states & np.isin(self.number, self.number[states])

    def taking(self, choices: Mask) -> Mask:
        """Return the states of the components in which one of `choices` can recur."""
        states = np.zeros(len(self.number), bool)
        states[self.process.mdp.source[choices & self.is_inner]] = True
        return self.visiting(states)
