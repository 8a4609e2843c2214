"""The reference explorer: breadth first over exact states, so that the first breach it meets is a
shortest one.

It is the definition that the other engines are held to, and takes no short cut: states are
compared and never fingerprinted, every step is fired in every state by
`roamcheck.model.interface.fire` in the order of the model's steps, and every property is asked when
a state is found.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from time import monotonic

from roamcheck.checker.liveness.graph import PRUNED, Adjacency, ListGraph, cyclic_sccs
from roamcheck.checker.liveness.properties import (
    LIVENESS,
    LivenessResult,
    check_liveness,
)
from roamcheck.checker.liveness.recurrence import check_recurrence
from roamcheck.checker.verdict import (
    BASIC_KINDS,
    LIVENESS_KINDS,
    NETWORK_KINDS,
    RECURRENCE_KINDS,
    Counterexample,
    Counts,
    Exploration,
    Progress,
    StepFailed,
    count_by_action,
    decide_verdicts,
)
from roamcheck.model.interface import (
    Disabled,
    Model,
    Predicate,
    Property,
    PropertyKind,
    State,
    StepKind,
    fire,
)
from roamcheck.spec.violation import Violation

from .system_memory import LITTLE, OUT_OF_MEMORY, available

EVERYWHERE = {PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY}
OFTEN = 0.1  # seconds between two reports of progress


def explore(
    model: Model,
    *,
    max_states: int | None = None,
    max_depth: int | None = None,
    first: bool = False,
    observe: Callable[[Progress], None] | None = None,
) -> Exploration:
    """Explore `model` and give a verdict on each of its properties.

    The search ends early when a state beyond the first `max_states` is found, when all states
    less than `max_depth` steps away have been explored and there are more, with `first` at the
    first breach of a decisive property, and at an interrupt from the keyboard. What was found then
    stands; nothing else is claimed beyond it.  So it is when a step raises: the result says where.
    """
    return ReferenceSearch(model, max_states, max_depth, first).explore(observe)


class StopSearch(Exception):
    """The search was told to stop here."""


class ReferenceSearch:
    """The graph as far as it is known.

    States bear numbers in the order in which they were found.
    """

    def __init__(
        self, model: Model, max_states: int | None, max_depth: int | None, first: bool
    ) -> None:
        self.model, self.max_states, self.max_depth = model, max_states, max_depth
        self.first, self.began = first, monotonic()
        self.number: dict[State, int] = {}
        self.states: list[State] = []
        self.quiescent = bytearray()
        # the state that it was found from; -1 - i for model.initial_states[i]
        self.origin = array("q")
        self.arrival = array("I")  # the step that it was found by
        self.levels = [0]  # the first state of each depth
        self.fired = [0] * len(model.steps)
        self.graph = Adjacency(array("Q", [0]))
        self.declared = model.declares_quiescence
        self.keeps_edges = self.declared or any(p.kind in LIVENESS_KINDS for p in model.properties)
        self.is_node_step = [step.kind.is_node_step for step in model.steps]
        self.is_owed = [step.kind.is_fair for step in model.steps]
        self.needs_effect = [step.needs_effect for step in model.steps]
        self.pruned: set[State] = set()  # by the state constraint
        self.liveness = LivenessResult()
        self.unfair_cycles = self.waiting_cycles = 0
        self.full = False  # there are more states than were asked for
        self.found: dict[str, Counterexample] = {}

    def explore(self, observe: Callable[[Progress], None] | None) -> Exploration:
        """As the function of that name."""
        try:
            try:
                self.run(observe)
            except StopSearch:
                if not self.declared and self.is_at_limit():
                    self.check_liveness(range(len(self.graph.out) - 1))
                return self.result(complete=False, interrupted=False)
        except KeyboardInterrupt:
            return self.result(complete=False, interrupted=True)
        except MemoryError:
            self.number.clear()  # so that there is some for the result
            return replace(self.result(False, False), stopped=OUT_OF_MEMORY)
        except StepFailed as failed:
            return self.result(complete=False, interrupted=False, failed=failed)
        return self.result(complete=True, interrupted=False)

    def run(self, observe: Callable[[Progress], None] | None) -> None:
        """Find all states, level by level; then the cycles."""
        for i, initial in enumerate(map(self.known_as, self.model.initial_states)):
            if initial not in self.number and self.admits(initial):
                self.add(initial, -1 - i, 0)
        due = self.began
        while self.levels[-1] < len(self.states):
            if self.max_depth is not None and len(self.levels) > self.max_depth:
                raise StopSearch
            self.levels.append(len(self.states))
            for i in range(self.levels[-2], self.levels[-1]):
                if (now := monotonic()) >= due:
                    # the system would kill the process; what is small needs none
                    if now - self.began > OFTEN and available() < LITTLE:
                        raise MemoryError
                    known, fired = len(self.states), sum(self.fired)
                    if observe is not None:
                        observe(Progress(known, fired, known - i, self.depth(i), now - self.began))
                    due = monotonic() + OFTEN
                self.expand(i)
        self.judge_cycles()

    def is_at_limit(self) -> bool:
        """Return whether a limit stopped the search, so that its states are all there will be."""
        return not (self.first and self.found)

    def admits(self, state: State) -> bool:
        """Return whether a new state satisfies the state constraint."""
        if state not in self.pruned and not any(
            self.evaluate(p, state) for p in self.model.constraints
        ):
            return True
        self.pruned.add(state)
        return False

    def state(self, row: State, /) -> State:
        """Return the state vector; the inverse of `known_as`."""
        return row

    def evaluate(self, predicate: Predicate, row: State, /) -> Violation | None:
        return predicate.check(tuple(row[slot] for slot in predicate.reads))

    def known_as(self, state: State) -> State:
        """What stands for a state in this search."""
        return state

    def expand(self, i: int) -> None:
        """Fire every enabled step in state i, and record the edges."""
        steps, targets = [], []
        for step, state in self.successors(i):
            self.fired[step] += 1
            target = self.number.get(state, PRUNED)
            if target == PRUNED and (not self.model.constraints or self.admits(state)):
                target = len(self.states)
                self.add(state, i, step)
            if target != i or not self.needs_effect[step]:
                steps.append(step)
                targets.append(target)
        if self.keeps_edges:
            self.graph.steps.extend(steps)
            self.graph.targets.extend(targets)
            self.graph.out.append(len(self.graph.steps))
        if not self.declared:
            self.quiescent[i] = not any(map(self.is_node_step.__getitem__, steps))
            if self.quiescent[i]:
                self.ask_of(i, {PropertyKind.QUIESCENT})
                if not any(map(self.is_owed.__getitem__, steps)):
                    self.ask_of(i, {PropertyKind.RUN})

    def successors(self, i: int) -> Iterator[tuple[int, State]]:
        """Each step that is enabled in state i, and where it leads."""
        try:
            for number, step in enumerate(self.model.steps):
                after = fire(self.model, step, self.states[i])
                if not isinstance(after, Disabled):
                    yield number, after
        except MemoryError:
            raise
        except Exception as cause:
            raise StepFailed(step, number, *self.path(i), cause) from cause

    def add(self, state: State, origin: int, arrival: int) -> None:
        """Number a new state and ask there what its properties ask."""
        if len(self.states) == self.max_states:
            self.full = True
            raise StopSearch
        i = self.number[state] = len(self.states)
        self.states.append(state)
        self.origin.append(origin)
        self.arrival.append(arrival)
        self.quiescent.append(self.declared and self.is_quiescent(state))
        self.ask(i)

    def ask(self, i: int) -> None:
        """Ask of state i what the properties ask there."""
        asked = {*EVERYWHERE}
        if self.quiescent[i]:
            asked |= (
                {PropertyKind.QUIESCENT, PropertyKind.RUN}
                if self.spent(i)
                else {PropertyKind.QUIESCENT}
            )
        self.ask_of(i, asked)

    def ask_of(self, i: int, asked: set[PropertyKind]) -> None:
        """Ask of state i the properties of these scopes."""
        for of in self.model.properties:
            breach = (
                self.breach(of, self.states[i])
                if of.kind in asked and of.name not in self.found
                else None
            )
            if breach is not None:
                self.found[of.name] = Counterexample(*self.path(i), None, breach)
                if self.first and of.required:
                    raise StopSearch

    def breach(self, of: Property, state: State) -> Violation | None:
        """What the first of the property's predicates that fails in a state says."""
        answers = (self.evaluate(predicate, state) for predicate in of.predicates)
        return next((breach for breach in answers if breach is not None), None)

    def is_quiescent(self, state: State) -> bool:
        """No protocol step is owed in a state."""
        return self.model.quiescent(state)

    def spent(self, i: int) -> bool:
        """The environment's budget is spent in state i."""
        return self.model.spent(tuple(self.states[i][slot] for slot in self.model.budget))

    def busy(self, i: int) -> frozenset[int]:
        """The slots that are not idle in state i."""
        return frozenset(
            slot for slot, value in enumerate(self.states[i]) if not self.model.idle(slot, value)
        )

    def depth(self, i: int) -> int:
        """How many steps state i is away."""
        return bisect_right(self.levels, i) - 1

    def path(self, i: int) -> tuple[int, tuple[int, ...]]:
        """A shortest run to state i: the number of an initial state, and steps."""
        steps = []
        while self.origin[i] >= 0:
            steps.append(self.arrival[i])
            i = self.origin[i]
        return -1 - self.origin[i], tuple(reversed(steps))

    def judge_cycles(self) -> None:
        """Check the liveness and recurrence properties on the complete graph."""
        self.check_liveness(self.count_cycles() if self.declared else range(len(self.states)))
        if self.declared:
            self.found |= check_recurrence(self)

    def check_liveness(self, states: Collection[int]) -> None:
        if states and any(prop.kind in LIVENESS for prop in self.model.properties):
            self.liveness = check_liveness(ListGraph(self, states), bool(self.pruned))

    def count_cycles(self) -> list[int]:
        """Count the protocol's cycles for `Counts`; return their states where no move remains."""
        edges, steps, is_protocol = self.graph.edges, self.model.steps, self.is_node_step
        spent, result = [*map(self.spent, range(len(self.states)))], list[int]()

        def successors(i: int) -> list[int]:
            return [
                j for step, j in edges(i) if is_protocol[step] and j >= 0 and spent[j] == spent[i]
            ]

        for scc in cyclic_sccs(range(len(spent)), successors):
            served = {
                steps[s].serves for i in scc for s, j in edges(i) if j in scc and is_protocol[s]
            }
            starves = (
                frozenset.intersection(*map(self.busy, scc)) - served - self.model.unfair_slots
            )
            if spent[min(scc)]:
                result += scc
                self.unfair_cycles += bool(starves)
            elif not starves:
                kinds = {steps[step].kind for i in scc for step, _ in edges(i)}
                self.waiting_cycles += StepKind.ENVIRONMENT not in kinds
        return result

    def result(
        self, complete: bool, interrupted: bool, failed: StepFailed | None = None
    ) -> Exploration:
        """What is known now."""
        states, depth = len(self.states), max(0, self.depth(len(self.states) - 1))
        counts = Counts(
            states,
            sum(self.fired),
            depth,
            sum(self.quiescent),
            self.unfair_cycles,
            self.waiting_cycles,
        )
        by_action = count_by_action(self.model, self.fired)
        liveness, longer = self.liveness, self.liveness.merge_into(self.found)
        supports = (
            BASIC_KINDS.union(RECURRENCE_KINDS, EVERYWHERE) if self.declared else NETWORK_KINDS
        )
        verdicts = decide_verdicts(
            self.model,
            self.found,
            counts,
            complete,
            failed,
            False,
            supports,
            liveness.vacuous,
            liveness.has_fair_execution,
        )
        unfired = tuple(i for i, times in enumerate(self.fired) if not times)
        seconds = monotonic() - self.began
        result = Exploration(
            counts, verdicts, complete, interrupted, seconds, by_action, unfired, failed
        )
        return replace(result, not_shortest=longer, bounded=bool(self.pruned))
