"""Decide whether one execution, finite or a lasso, violates a property.

Every counterexample passes this check before it is reported, and again when it is replayed. The
sampler uses the same rules on its memoized graph.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterable, Sequence
from typing import Generic, TypeVar

from roamcheck.checker.failures import is_handler_failure
from roamcheck.checker.verdict import AGAIN, goes_on_for_ever
from roamcheck.model.interface import (
    Disabled,
    Kind,
    Model,
    Predicate,
    Property,
    Scope,
    State,
    fire,
    seen,
)
from roamcheck.spec.breach import Breach
from roamcheck.spec.errors import HandlerError

S = TypeVar("S", bound=Hashable)


class StateSpace(ABC, Generic[S]):
    """A model's states in some representation `S`, with quiescence and fairness defined on it."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.fairness_classes: dict[tuple[S, int], Hashable] = {}

    @abstractmethod
    def state(self, node: S) -> State:
        """Return the state vector."""

    @abstractmethod
    def enabled(self, node: S) -> Iterable[int]:
        """Return the steps that change the state or whose handler raises."""

    @abstractmethod
    def evaluate(self, predicate: Predicate, node: S) -> Breach | None:
        """Return the predicate's violation, or None if it is true."""

    def failing(self, prop: Property, node: S) -> list[Breach]:
        """Return the violation of each of the property's predicates that is false."""
        results = (self.evaluate(predicate, node) for predicate in prop.predicates)
        return [violation for violation in results if violation is not None]

    def is_quiescent(self, node: S) -> bool:
        """Return whether the nodes have nothing to do; moves may remain."""
        if self.model.says_idle:
            return self.model.quiescent(self.state(node))
        return not any(self.model.steps[step].kind.of_nodes for step in self.enabled(node))

    def is_terminal(self, node: S) -> bool:
        """Return whether no fair step is enabled, so that an execution may end here."""
        if self.model.says_idle:
            return self.is_quiescent(node) and is_budget_spent(self.model, self.state(node))
        return not any(self.model.steps[step].kind.owed for step in self.enabled(node))

    def fairness_class(self, node: S, index: int) -> Hashable:
        """Return the fairness obligation that an enabled step discharges."""
        if (node, index) not in self.fairness_classes:
            step = self.model.steps[index]
            try:
                key = index if step.due is None else step.due(seen(step, self.state(node)))
            except HandlerError:
                key = index
            self.fairness_classes[node, index] = key
        return self.fairness_classes[node, index]


class ReferenceSpace(StateSpace[State]):
    """States as vectors, evaluated with the reference semantics (`fire`)."""

    def state(self, node: State) -> State:
        return node

    def enabled(self, node: State) -> Iterable[int]:
        for index, step in enumerate(self.model.steps):
            try:
                after = fire(self.model, step, node)
            except Exception as error:
                if not is_handler_failure(self.model, error):
                    raise
                yield index
            else:
                if not isinstance(after, Disabled) and after != node:
                    yield index

    def evaluate(self, predicate: Predicate, node: State) -> Breach | None:
        return predicate.check(tuple(node[slot] for slot in predicate.reads))


def find_violations(
    space: StateSpace[S],
    prop: Property,
    steps: Sequence[int],
    states: Sequence[S],
    loop: int | None,
) -> list[Breach] | str:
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
) -> list[Breach] | str:
    last, scope = states[-1], prop.scope
    if scope in (Scope.QUIESCENT, Scope.RUN, Scope.AGAIN) and not space.is_quiescent(last):
        return f"the last state is not quiescent, and {prop.name} is checked in {scope.value}"
    if scope in (Scope.RUN, Scope.LAST, Scope.LEADS_TO) and not space.is_terminal(last):
        return "the execution cannot end in the last state: a move or a fair step remains"
    if scope is Scope.LEADS_TO:
        unmet = has_unmet_premise(space, prop, states, len(states) - 1)
        return [Breach("the run ends here")] if unmet else []
    violations = space.failing(prop, last)
    if scope is Scope.SAME and (len(states) < 2 or space.failing(prop, states[-2]) == violations):
        return f"the last step changes nothing that {prop.name} observes"
    if scope is Scope.SOMETIMES and not violations:
        return f"{prop.name} is not reached at its end"
    return violations


def lasso_violations(
    space: StateSpace[S], prop: Property, steps: Sequence[int], states: Sequence[S], loop: int
) -> list[Breach] | str:
    if states[loop] != states[-1]:
        return f"the cycle from step {loop + 1} on does not lead back to where it began"
    cycle = [space.model.steps[step] for step in steps[loop:]]
    match prop.scope:
        case Scope.LAST:
            is_violated = any(space.failing(prop, state) for state in states[loop:])
        case Scope.LEADS_TO:
            is_violated = has_unmet_premise(space, prop, states, loop)
        case Scope.RESTS | Scope.RUN:
            if any(step.kind in (Kind.ENVIRONMENT, Kind.MAY) for step in cycle):
                return "the cycle has a step that the environment need not take"
            is_violated = not all(map(space.is_terminal, states[loop:])) or space.model.says_idle
        case _:
            return f"{prop.name} is not a liveness property, so a cycle cannot violate it"
    if not is_violated:
        return []
    unfairness = unserved_slot if space.model.says_idle else starved_step
    return unfairness(space, steps[loop:], states[loop:-1]) or [goes_on_for_ever(cycle)]


def has_unmet_premise(space: StateSpace[S], prop: Property, states: Sequence[S], loop: int) -> bool:
    """Return whether a `leads_to` premise holds somewhere, and its goal nowhere from there on.

    The execution stays in `states[loop:]` forever.
    """
    for premise, goal in zip(prop.predicates[::2], prop.predicates[1::2], strict=True):
        start = len(states)
        while start and space.evaluate(goal, states[start - 1]) is not None:
            start -= 1
        if start <= loop and any(space.evaluate(premise, s) is None for s in states[start:]):
            return True
    return False


def starved_step(space: StateSpace[S], steps: Sequence[int], states: Sequence[S]) -> str | None:
    """Return why a cycle breaks weak or strong fairness, or None if it is fair."""
    all_steps = space.model.steps
    taken = set(map(space.fairness_class, states, steps))
    pending = [
        {
            space.fairness_class(state, index): all_steps[index]
            for index in space.enabled(state)
            if all_steps[index].kind.owed
        }
        for state in states
    ]
    for obligations in pending:
        for key, step in obligations.items():
            if key not in taken and (step.kind is Kind.REPEATED or all(key in p for p in pending)):
                return f"the cycle is not fair: {step} is enabled but never taken"
    return None


def unserved_slot(space: StateSpace[S], steps: Sequence[int], states: Sequence[S]) -> str | None:
    """As `starved_step`, for a model that declares its idle slots."""
    model, vectors = space.model, [space.state(state) for state in states]
    if any(model.steps[step].kind is not Kind.PROTOCOL for step in steps):
        return "the cycle has a step that the environment or the radio need not take"
    if not is_budget_spent(model, vectors[0]):
        return "the environment's budget is not spent in the cycle"
    served = {model.steps[step].serves for step in steps}
    for slot, spec in enumerate(model.layout.slots):
        if slot not in served and all(model.owes(slot, vector[slot]) for vector in vectors):
            return f"the cycle is not fair: {spec.name} always holds something and is never served"
    return None


def is_recurrent(model: Model, prop: Property, states: Sequence[State]) -> bool:
    """Return whether the violating end of an execution can recur, where `prop` requires that."""
    if prop.scope not in AGAIN:
        return True
    goal = states[-2 if prop.scope is Scope.SAME else -1]
    steps = [step for step in model.steps if step.kind in (Kind.PROTOCOL, Kind.MAY)]
    visited, queue = {states[-1]}, [states[-1]]
    for state in queue:  # breadth first; the queue grows during the loop
        for step in steps:
            after = fire(model, step, state)
            if after == goal:
                return True
            if not isinstance(after, Disabled) and after not in visited:
                visited.add(after)
                queue.append(after)
    return False


def is_budget_spent(model: Model, state: State) -> bool:
    return model.spent(tuple(state[slot] for slot in model.budget))
