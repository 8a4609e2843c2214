"""Decide whether one execution, finite or a lasso, violates a property.

Every counterexample passes this check before it is reported, and again when it is replayed. The
sampler uses the same rules on its memoized graph.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import Generic, TypeVar

from roamcheck.checker.core.liveness.fairness import Fairness
from roamcheck.checker.core.verdicts.verdict import RECURRENCE_KINDS, nontermination
from roamcheck.model.interface import (
    Disabled,
    Model,
    Predicate,
    Property,
    PropertyKind,
    Pruned,
    State,
    StepKind,
    fire,
    step_input,
)
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.values.identity import ExactTuple
from roamcheck.nodes.violation import Violation

S = TypeVar("S", bound=Hashable)


class StateSpace(ABC, Generic[S]):
    """A model's states in some representation `S`, with quiescence and fairness defined on it."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.fairness = Fairness(model)
        self.has_move_budget = model.semantics.has_move_budget
        # Caches `fairness_class`: (state, step index) → the obligation that the step discharges.
        self.fairness_classes: dict[tuple[S, int], Hashable] = {}
        # The indices of the steps that have constraints; only those can be pruned.
        self.constrained = [index for index, step in enumerate(model.steps) if step.constraints]

    @abstractmethod
    def state(self, node: S) -> State:
        """Return the state vector."""

    def plain_state(self, node: S) -> State:
        """Return the state vector without the marks of step properties, which affect no step."""
        return ExactTuple(map(unmarked, self.state(node)))

    @abstractmethod
    def enabled(self, node: S) -> Iterable[int]:
        """Return the steps that can be taken, including those whose handler raises."""

    def pruned(self, node: S) -> Sequence[int]:
        """Return the steps that a constraint prunes. They cannot be taken, but count as enabled."""
        steps = []
        for index in self.constrained:
            try:
                if isinstance(fire(self.model, self.model.steps[index], self.state(node)), Pruned):
                    steps.append(index)
            except Exception as error:
                # A step whose handler raises is already in `enabled`.
                if not self.model.semantics.is_failure(error):
                    raise
        return steps

    def pending(self, node: S) -> Iterator[int]:
        """Yield the steps that count as enabled for quiescence and fairness."""
        yield from self.enabled(node)
        if self.constrained:
            yield from self.pruned(node)

    @abstractmethod
    def evaluate(self, predicate: Predicate, node: S) -> Violation | None:
        """Return the predicate's violation, or None if it is true."""

    def failing(self, prop: Property, node: S) -> list[Violation]:
        """Return the violation of each of the property's predicates that is false."""
        results = (self.evaluate(predicate, node) for predicate in prop.predicates)
        return [violation for violation in results if violation is not None]

    def is_idle(self, node: S) -> bool:
        """Return whether all slots are idle, in a model that has `idle`."""
        return self.model.quiescent(self.state(node))

    def is_budget_spent(self, node: S) -> bool:
        """Return whether the environment has used up its budget of moves."""
        state = self.state(node)
        return self.model.spent(tuple(state[slot] for slot in self.model.budget))

    def is_quiescent(self, node: S) -> bool:
        """Return whether the protocol has nothing to do here; the environment still may."""
        if self.model.declares_quiescence:
            return self.is_idle(node)
        # Without the model's own definition: no step of a node may change the state.
        node_steps = (s for s in self.pending(node) if self.model.steps[s].kind.is_node_step)
        return all(self.is_self_loop(node, step) for step in node_steps)

    def is_self_loop(self, node: S, step: int) -> bool:
        """Return whether an enabled step leads back to the same state."""
        state = self.state(node)
        try:
            return fire(self.model, self.model.steps[step], state) == state
        except HandlerError:
            return False

    def may_omit(self, node: S, step: int) -> bool:
        """Return whether a trace may leave out an enabled step and still count as fair."""
        return False

    def is_terminal(self, node: S) -> bool:
        """Return whether no fair step is enabled, so that an execution may end here."""
        if self.has_move_budget:
            return self.is_quiescent(node) and self.is_budget_spent(node)
        return not any(self.model.steps[step].kind.is_fair for step in self.pending(node))

    def may_stay(self, node: S) -> bool:
        """Return whether a finite trace may end here."""
        if self.has_move_budget:
            return self.is_terminal(node)
        fair_steps = (s for s in self.pending(node) if self.model.steps[s].kind.is_fair)
        return all(self.may_omit(node, step) for step in fair_steps)

    def fairness_class(self, node: S, index: int) -> Hashable:
        """Return the fairness obligation that an enabled step discharges.

        `node` is the state and `index` the step. Steps that share an obligation get the same
        number. If a handler raises while it is computed, the step is its own class.
        """
        # Only a `dynamic` step's class depends on the state, such as on the message it delivers.
        if index not in self.fairness.dynamic:
            return self.fairness.static[index]
        if (node, index) not in self.fairness_classes:
            try:
                number = self.fairness.dynamic_class(
                    index, step_input(self.model.steps[index], self.state(node))
                )
            except HandlerError:
                number = index
            self.fairness_classes[node, index] = number
        return self.fairness_classes[node, index]


class ReferenceSpace(StateSpace[State]):
    """States as vectors, evaluated with the reference semantics (`fire`)."""

    def state(self, node: State) -> State:
        return node

    def enabled(self, node: State) -> Iterable[int]:
        """Yield the indices of the steps that can be taken in the state `node`.

        A step whose handler raises counts, because taking it exposes the error. A step with
        `needs_effect` counts only if it changes the state.
        """
        for index, step in enumerate(self.model.steps):
            try:
                after = fire(self.model, step, node)
            except Exception as error:
                if not self.model.semantics.is_failure(error):
                    raise
                yield index
            else:
                if not isinstance(after, Disabled) and (after != node or not step.needs_effect):
                    yield index

    def may_omit(self, node: State, step: int) -> bool:
        """Accept traces of release 0.1, which lack self-loops. Inserting those changes no state."""
        return not self.has_move_budget and self.is_self_loop(node, step)

    def evaluate(self, predicate: Predicate, node: State) -> Violation | None:
        return predicate.check(tuple(node[slot] for slot in predicate.reads))


def find_violations(
    space: StateSpace[S],
    prop: Property,
    steps: Sequence[int],
    states: Sequence[S],
    loop: int | None,
) -> list[Violation] | str:
    """Return the violations that an execution shows, or the reason why it shows none.

    `states` has one more entry than `steps`. If `loop` is a number, `steps[loop:]` repeat forever.
    Recurrence properties also need `is_recurrent`.
    """
    if loop is None:
        result = finite_violations(space, prop, states)
    else:
        result = lasso_violations(space, prop, steps, states, loop)
    return result or f"{prop.name} holds at its end"


def finite_violations(
    space: StateSpace[S], prop: Property, states: Sequence[S]
) -> list[Violation] | str:
    """Return the violations that a finite execution shows, or why it cannot show any.

    QUIESCENT, RUN and RECURRENT properties apply only if the last state is quiescent. Liveness
    properties apply only if the execution may end there. The "violation" of a REACHABILITY property
    is its witness.
    """
    last = states[-1]
    kind = prop.kind
    if kind in (
        PropertyKind.QUIESCENT,
        PropertyKind.RUN,
        PropertyKind.RECURRENT,
    ) and not space.is_quiescent(last):
        return f"the last state is not quiescent, and {prop.name} is checked in {kind.value}"
    if kind in (
        PropertyKind.RUN,
        PropertyKind.EVENTUALLY_ALWAYS,
        PropertyKind.LEADS_TO,
    ) and not space.may_stay(last):
        return "the execution cannot end in the last state: a move or a fair step remains"
    if kind is PropertyKind.LEADS_TO:
        # The execution stays in its last state forever.
        unmet = has_unmet_premise(space, prop, states, len(states) - 1)
        return [Violation("the run ends here", describes_failure=True)] if unmet else []
    violations = space.failing(prop, last)
    # Here a "violation" reports an observed value that must stop changing, so the last step must
    # change it.
    if kind is PropertyKind.STABILIZATION and (
        len(states) < 2 or space.failing(prop, states[-2]) == violations
    ):
        return f"the last step changes nothing that {prop.name} observes"
    if kind is PropertyKind.REACHABILITY and not violations:
        return f"{prop.name} is not reached at its end"
    return violations


def lasso_violations(
    space: StateSpace[S], prop: Property, steps: Sequence[int], states: Sequence[S], loop: int
) -> list[Violation] | str:
    """Return the violations if `steps[loop:]` repeat forever, or why that lasso is invalid."""
    # The search that found the cycle may not have checked the step properties.
    if space.plain_state(states[loop]) != space.plain_state(states[-1]):
        return f"the cycle from step {loop + 1} on does not lead back to where it began"
    cycle = [space.model.steps[step] for step in steps[loop:]]
    match prop.kind:
        case PropertyKind.EVENTUALLY_ALWAYS:
            is_violated = any(space.failing(prop, state) for state in states[loop:])
        case PropertyKind.LEADS_TO:
            is_violated = has_unmet_premise(space, prop, states, loop)
        # The cycle counts only if it needs no help from the environment, and is more than idling in
        # states where the execution may end.
        case PropertyKind.TERMINATION | PropertyKind.RUN:
            if not all(space.fairness.is_internal[step] for step in steps[loop:]):
                return (
                    "the cycle has an optional move or fault, which a fair execution need not take"
                )
            if not space.is_budget_spent(states[-1]):
                return "the environment's budget is not spent in the cycle"
            is_violated = any(step.kind.is_fair for step in cycle) or not all(
                map(space.is_terminal, states[loop:])
            )
        case _:
            return f"{prop.name} is not a liveness property, so a cycle cannot violate it"
    if not is_violated:
        return []
    return why_unfair(space, steps[loop:], states[loop:-1]) or [nontermination(cycle)]


def has_unmet_premise(space: StateSpace[S], prop: Property, states: Sequence[S], loop: int) -> bool:
    """Return whether a `leads_to` premise holds somewhere, and its goal nowhere from there on.

    The execution stays in `states[loop:]` forever.
    """
    return next(unmet_premises(space, prop, states, loop), None) is not None


def unmet_premises(
    space: StateSpace[S], prop: Property, states: Sequence[S], loop: int
) -> Iterator[tuple[Predicate, Predicate]]:
    """Yield each (premise, goal) of a `leads_to` property that the execution violates."""
    # The predicates alternate: premise, goal. `evaluate` returns None if one is true.
    for premise, goal in zip(prop.predicates[::2], prop.predicates[1::2], strict=True):
        start = len(states)  # of the longest suffix in which the goal never holds
        while start and space.evaluate(goal, states[start - 1]) is not None:
            start -= 1
        if start <= loop and any(space.evaluate(premise, s) is None for s in states[start:]):
            yield premise, goal


def culprits(model: Model, prop: Property, states: Sequence[State], loop: int) -> list[str]:
    """Return the nodes for which a liveness property fails, which its stored violation omits."""
    space = ReferenceSpace(model)
    failing: Sequence[Predicate] = ()
    if prop.kind is PropertyKind.LEADS_TO:
        failing = next(unmet_premises(space, prop, states, loop), ())
    elif prop.kind is PropertyKind.EVENTUALLY_ALWAYS:
        failing = [p for p in prop.predicates if any(space.evaluate(p, s) for s in states[loop:])][
            :1
        ]
    # A predicate that takes `net` reads every slot, but its violation lists its other arguments.
    names = [
        model.layout.slots[slot].name for p in failing if not p.reads_lazily for slot in p.reads
    ]
    violations = (space.evaluate(p, s) for p in failing if p.reads_lazily for s in states[loop:])
    names += [name for violation in violations if violation for name, _ in violation.values]
    return [*dict.fromkeys(names)]


def why_unfair(space: StateSpace[S], steps: Sequence[int], states: Sequence[S]) -> str | None:
    """Return how a cycle breaks weak fairness or fair loss, or None if it is fair.

    `steps[i]` is taken in `states[i]`. A fairness class is a group of steps that share one
    obligation. Weak fairness requires taking each class that is enabled in every state. Fair loss
    requires delivering each message that the cycle loses.
    """
    fairness = space.fairness
    all_steps = space.model.steps
    edges = [*zip(steps, map(space.fairness_class, states, steps), strict=True)]
    taken = {number for step, number in edges if fairness.is_fair[step]}
    for step, number in edges:
        if fairness.is_loss[step] and number not in taken:
            return f"the cycle is not fair: {all_steps[step]} loses every copy of a message"
    # The fairness classes that are never taken, yet enabled in every state so far; a step of each.
    starved: dict[Hashable, int] | None = None
    for state in states:
        fair = [
            (space.fairness_class(state, s), s) for s in space.pending(state) if fairness.is_fair[s]
        ]
        taken |= {number for number, s in fair if space.may_omit(state, s)}
        enabled = dict(fair)
        starved = {n: s for n, s in enabled.items() if n not in taken and n in (starved or enabled)}
        if not starved:
            return None
    assert starved
    first = all_steps[min(starved.values())]
    return f"the cycle is not fair: {first} stays enabled and is never taken"


def is_recurrent(model: Model, prop: Property, states: Sequence[State]) -> bool:
    """Return whether the violating end of an execution can recur, where `prop` requires that.

    The search follows protocol steps and repeatable moves from the last state. It must return to
    that state or, for STABILIZATION, to the one before, so that the last step repeats.
    """
    if prop.kind not in RECURRENCE_KINDS:
        return True
    goal = states[-2 if prop.kind is PropertyKind.STABILIZATION else -1]
    steps = [step for step in model.steps if step.kind in (StepKind.PROTOCOL, StepKind.MAY)]
    visited = {states[-1]}
    queue = [states[-1]]
    for state in queue:  # breadth first; the queue grows during the loop
        for step in steps:
            after = fire(model, step, state)
            if after == goal:
                return True
            if not isinstance(after, Disabled) and after not in visited:
                visited.add(after)
                queue.append(after)
    return False


def is_same_violation(first: Violation | None, second: Violation | None) -> bool:
    """Compare two violations regardless of the order of their values, which JSON does not keep."""
    if first is None or second is None:
        return first is second
    return first.conjunct == second.conjunct and dict(first.values) == dict(second.values)
