"""An interface to a model's states and steps, used to confirm that a trace violates a property.

It defines which steps are enabled and fair, and which states are *quiescent*: the protocol has
nothing left to do. Each search stores states in its own way. A parameter `node` is such a stored
state, and not a network node.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterable, Iterator, Sequence

from roamcheck.checker.engines.liveness.fairness import NO_CLASS, Fairness
from roamcheck.model.interface import (
    Disabled,
    Model,
    Predicate,
    Property,
    Pruned,
    State,
    fire,
    step_input,
)
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.values.identity import ExactTuple
from roamcheck.nodes.violation import Violation


class StateSpace[S: Hashable](ABC):
    """A model's states in some representation `S`, with quiescence and fairness defined on it."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.fairness = Fairness(model)
        self.has_move_budget = model.semantics.has_move_budget
        # Caches `fairness_class` by (state, step index).
        self.fairness_classes: dict[tuple[S, int], Hashable] = {}
        self.known_strong_classes: dict[S, dict[int, int]] = {}
        # The indices of the steps that have constraints; only those can be pruned.
        self.constrained = [index for index, step in enumerate(model.steps) if step.constraints]

    @abstractmethod
    def state(self, node: S) -> State:
        """Return the state vector."""

    def plain_state(self, node: S) -> State:
        """Return the state without what `every_step` properties record in it. No step reads
        that.
        """
        return ExactTuple(map(unmarked, self.state(node)))

    @abstractmethod
    def enabled(self, node: S) -> Iterable[int]:
        """Return the steps that can be taken, including those whose handler raises."""

    def pruned(self, node: S) -> Sequence[int]:
        """Return the steps that a constraint on the search forbids here. They still count as
        enabled.
        """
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
        """Return whether the state is quiescent by the definition that the model declares."""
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
        """Return whether an execution may end here, because fairness requires none of the enabled
        steps.
        """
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
        """Return the fairness class of the enabled step `index` in the state `node`.

        Taking any step of a class satisfies fairness for the whole class. If a handler raises while
        the class is computed, the step is its own class.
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

    def strong_classes(self, node: S) -> dict[int, int]:
        """Return the strong class of each enabled step that has one; see `fairness.py`."""
        if node in self.known_strong_classes:
            return self.known_strong_classes[node]
        classes = {}
        for index in filter(self.fairness.is_strong.__getitem__, self.pending(node)):
            context = step_input(self.model.steps[index], self.state(node))
            try:
                classes[index] = self.fairness.strong_class(index, context)
            except HandlerError:
                classes[index] = index
        self.known_strong_classes[node] = {i: n for i, n in classes.items() if n != NO_CLASS}
        return self.known_strong_classes[node]


class StateGraph[S: Hashable](StateSpace[S]):
    """A state space that can be searched from any state."""

    @abstractmethod
    def node_of(self, state: State) -> S: ...

    @abstractmethod
    def successors(self, node: S) -> Sequence[tuple[int, S]]:
        """Return (step index, target) for each step that can fire. Raises if a handler does."""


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
        """Return whether a fair trace may leave out this step, because it changes nothing.

        That is allowed only in a model without a budget of moves.
        """
        return not self.has_move_budget and self.is_self_loop(node, step)

    def evaluate(self, predicate: Predicate, node: State) -> Violation | None:
        return predicate.check(tuple(node[slot] for slot in predicate.reads))


class ReferenceGraph(ReferenceSpace, StateGraph[State]):
    """A state graph computed directly with `fire`, for searches too small to need an engine."""

    def __init__(self, model: Model) -> None:
        super().__init__(model)
        self.targets: dict[State, dict[int, State]] = {}

    def node_of(self, state: State) -> State:
        return ExactTuple(state)

    def successors(self, node: State) -> Sequence[tuple[int, State]]:
        if node not in self.targets:
            results = enumerate(fire(self.model, step, node) for step in self.model.steps)
            self.targets[node] = {k: to for k, to in results if not isinstance(to, Disabled)}
        return [*self.targets[node].items()]

    def enabled(self, node: State) -> Iterable[int]:
        steps = self.model.steps
        return [k for k, to in self.successors(node) if not steps[k].needs_effect or to != node]
