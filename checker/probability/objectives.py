"""Express the probability that a property is violated as that of reaching a set of states.

With probability 1, a fair execution ends in one of two ways. It stops in a terminal state, or it
stays in a fair end component, which it tours forever. That ending decides the property.

So the worst scheduler steers towards the endings that violate the property, and the best towards
the others. Steering takes finitely many steps, and so does not conflict with fairness.

`liveness/properties.py` has the same rules for each kind of property, but uses strongly connected
components.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import Mask
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.nodes.violation import Violation

from .graph import EXCEPTION, OUT_OF_BOUNDS, UNEXPLORED, Components, DecisionProcess
from .mdp import fewest_losses


@dataclass(frozen=True)
class Objective:
    """A property, expressed as sets of states of a Markov decision process."""

    process: DecisionProcess
    bad: Mask  # states with a violation, or from which a fair scheduler can force one
    unknown: Mask  # states whose successors were not explored
    find_good: Callable[[], Mask]
    broken: Mask | None = None  # states whose visit is a violation, whatever follows

    @cached_property
    def good(self) -> Mask:
        """The states in which a fair scheduler can stay without a violation."""
        return self.find_good()

    @cached_property
    def needed_losses(self) -> int | None:
        """The fewest lost messages with which a violation is possible, if it is."""
        return fewest_losses(self.process.mdp, self.process.initial, self.bad)


class Objectives:
    """Builds the `Objective` of each property, and caches the process's end components."""

    def __init__(self, process: DecisionProcess) -> None:
        self.process = process
        self.graph = process.graph
        self.unknown = self.graph.only(UNEXPLORED, OUT_OF_BOUNDS, EXCEPTION)
        self.all_choices = np.ones(len(process.edge), bool)

    def of(self, prop: Property) -> Objective:
        graph = self.graph
        if prop.name == NO_EXCEPTION:  # a program's unretrieved exceptions show at quiescence
            broken = graph.only(EXCEPTION) | graph.failing(prop.predicates, graph.quiescent)
            return self.never(broken)
        match prop.kind:
            case PropertyKind.EVERY_STATE:
                return self.never(graph.failing(prop.predicates, graph.explored))
            case PropertyKind.QUIESCENT:
                return self.never(graph.failing(prop.predicates, graph.quiescent))
            case PropertyKind.RUN | PropertyKind.TERMINATION:
                return self.terminates(prop)
            case PropertyKind.EVENTUALLY_ALWAYS:
                return self.eventually_always(prop)
            case PropertyKind.LEADS_TO:
                return self.leads_to(prop)
        raise AssertionError(f"{prop.kind} is refused or skipped before the search")

    @cached_property
    def components(self) -> Components:
        return self.process.fair_components(self.all_choices)

    def components_avoiding(self, states: Mask) -> Components:
        """Return the fair end components outside `states`. Fairness also covers a scenario's
        moves.
        """
        has_move_budget = self.graph.model.semantics.has_move_budget
        if not has_move_budget and not np.any(states & self.components.states):
            return self.components
        return self.process.fair_components(self.process.choices_in(~states), forces_moves=True)

    def ends_avoiding(self, states: Mask) -> Mask:
        return self.graph.terminal & ~states | self.components_avoiding(states).states

    def never(self, broken: Mask) -> Objective:
        unknown = self.unknown & ~broken
        return Objective(self.process, broken, unknown, lambda: self.ends_avoiding(broken), broken)

    @cached_property
    def spent(self) -> Mask:
        """The states in which a scenario has no move left. For a user's network, all states."""
        model = self.graph.model
        has_moves = Violation("a move is left")
        is_spent = Predicate(model.budget, lambda left: None if model.spent(left) else has_moves)
        return self.graph.explored & ~self.graph.failing([is_spent], self.graph.explored)

    @cached_property
    def livelocks(self) -> Mask:
        """The states of the fair end components that need no move of the environment."""
        process = self.process
        internal = process.fair_components(process.is_internal() & process.choices_in(self.spent))
        return internal.visiting(~self.graph.terminal)

    def terminates(self, prop: Property) -> Objective:
        """Return the objective for termination: once the moves are over, stop in a valid state."""
        graph = self.graph
        is_over = self.spent if graph.model.semantics.has_move_budget else graph.terminal
        broken = graph.failing(prop.predicates, graph.quiescent & is_over)

        def good() -> Mask:
            components = self.components_avoiding(broken)
            moves_forever = components.taking(~self.process.is_internal())
            return graph.terminal & ~broken | moves_forever | components.visiting(~self.spent)

        return Objective(self.process, broken | self.livelocks, self.unknown, good, broken)

    def eventually_always(self, prop: Property) -> Objective:
        graph = self.graph
        failing = graph.failing(prop.predicates, graph.terminal | self.components.states)
        bad = graph.terminal & failing | self.components.visiting(failing)
        return Objective(self.process, bad, self.unknown, lambda: self.ends_avoiding(failing))

    def leads_to(self, prop: Property) -> Objective:
        """Return the objective for `leads_to`, whose predicates are pairs of premise and goal.

        Each state is extended with one bit per pair, which is set while the goal is awaited.
        """
        graph = self.graph
        recurrent = graph.terminal | self.components.states
        # Bit masks by state, with one bit per pair. `raised`: the premise holds, but the goal does
        # not. `met`: the goal holds, or no execution awaits it there.
        raised = np.zeros(graph.size, object)
        met = np.zeros(graph.size, object)
        pairs = 0
        for premise, goal in zip(prop.predicates[::2], prop.predicates[1::2], strict=True):
            triggers = graph.explored & ~graph.failing([premise], graph.explored)
            waiting = graph.padded(graph.states.failing_from(goal, triggers[: graph.count]))
            if (waiting & recurrent).any():  # otherwise no execution can miss the goal
                raised[waiting & triggers] += 1 << pairs
                met[~waiting] += 1 << pairs
                pairs += 1
        if not pairs:
            return self.never(np.zeros(graph.size, bool))
        product, bits = self.process.remembering(raised.tolist(), met.tolist())
        awaits = [np.array([each >> k & 1 for each in bits], bool) for k in range(pairs)]
        terminal = graph.terminal[product.state]
        bad = np.zeros(len(bits), bool)
        for waiting in awaits:
            bad |= terminal & waiting | product.fair_components(product.choices_in(waiting)).states

        def good() -> Mask:
            components = product.fair_components(np.ones(len(product.edge), bool))
            meets_all = np.all([components.visiting(~waiting) for waiting in awaits], axis=0)
            states: Mask = terminal & ~np.any(awaits, axis=0) | meets_all
            return states

        return Objective(product, bad, self.unknown[product.state], good)
