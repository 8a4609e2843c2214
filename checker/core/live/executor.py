"""Run a model one random step at a time, without the caches and reductions of a full search."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from random import Random

from roamcheck.model.interface import Disabled, Model, Property, PropertyKind, State, Step, fire
from roamcheck.nodes.errors import RoamcheckError


class Unrepeatable(Exception):
    """The run cannot go on, for example because replaying a node's inputs gave another result."""


class NeedsGuards(RoamcheckError):
    """A hunt's run must be repeated under the guards. The message says why."""


class Executor:
    """Takes random steps of a model and evaluates its properties, one state at a time.

    Steps are indices into `model.steps`, and states are plain values. The subclass
    `NetworkExecutor` handles mutable nodes. Any returned state may be used again, and the user's
    exceptions propagate.
    """

    has_live_objects = False

    def __init__(self, model: Model, rng: Random) -> None:
        self.model = model
        self.rng = rng
        self.properties = {prop.name: prop for prop in model.properties}

    def start(self) -> State:
        """Return a random initial state."""
        return self.rng.choice(self.model.initial_states)

    def candidates(self, state: State) -> list[int]:
        """Return the steps that may be enabled. Only `successors` can tell for certain."""
        return [
            index
            for index, step in enumerate(self.model.steps)
            if step.footprint.takes is None or state[step.footprint.takes]
        ]

    def successors(self, state: State, index: int) -> Iterator[State]:
        """Yield a step's outcomes in random order, each computed on demand."""
        after = fire(self.model, self.model.steps[index], state)
        if not isinstance(after, Disabled):
            yield after

    def take(self, state: State, index: int) -> State | None:
        """Return a random outcome of a step, or None if it is disabled."""
        return next(self.successors(state, index), None)

    def advance(self, state: State) -> tuple[int, State] | None:
        """Take a random step that stays within the bounds. Return None if there is none."""
        candidates = self.candidates(state)
        self.rng.shuffle(candidates)
        for index in candidates:
            after = self.take(state, index)
            if after is not None and self.is_within_bounds(after):
                return index, after
        return None

    def is_within_bounds(self, state: State) -> bool:
        return self.model.satisfies_constraints(state)

    def is_quiescent(self, state: State) -> bool:
        return self.model.quiescent(state)

    def is_flagged(self, name: str, state: State) -> bool:
        """Return whether the state fails a predicate of the property, or reaches its goal."""
        return any(
            predicate.check(tuple([state[slot] for slot in predicate.reads])) is not None
            for predicate in self.properties[name].predicates
        )

    def applies(self, prop: Property, state: State) -> bool:
        """Return whether `prop` is checked in this state. Some kinds apply only when it is
        quiescent.
        """
        if prop.kind is PropertyKind.RUN:
            is_spent = self.model.spent(tuple([state[slot] for slot in self.model.budget]))
            return is_spent and self.is_quiescent(state)
        if prop.kind is PropertyKind.QUIESCENT:
            return self.is_quiescent(state)
        return prop.kind is PropertyKind.EVERY_STATE

    def violates(self, name: str, state: State) -> bool:
        """Return whether a state violates a safety property."""
        return self.applies(self.properties[name], state) and self.is_flagged(name, state)

    def step_violates(self, name: str, source: State, target: State) -> bool:
        """Return whether `name` is a step property that the step between two states violates."""
        return False

    def counterparts(self, steps: Sequence[Step]) -> Sequence[int]:
        """Map each step of the search's model to the index of the same step in this executor."""
        return range(len(steps))

    def describer(self, index: int | None) -> Callable[[], str]:
        """Return a function that gives the text of the step just taken; None stands for `start`."""
        return lambda: "start" if index is None else str(self.model.steps[index])
