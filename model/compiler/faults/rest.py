"""Model `on_rest`, a move of the environment that waits until the protocol has finished its work.

What a protocol must deliver often depends on whether it has had time, say for a subscription to
spread. This move tells the environment that it has, without looking inside a node. The move waits
until no work is pending (see `renewal.py`). It also waits for all timers, since a protocol may put
its work off. Timers that never stop are exempt, if the user lists them in `background`. So is a
timer that is due but cannot fire, as when `timeout` returns LATER: it may wait for ever, and the
network would finish without ever having rested.

The move is optional, so it never keeps a network from counting as finished. Liveness checks ignore
executions that repeat it for ever.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from roamcheck.model.compiler.budget import AT_REST
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.moves import bound_arguments, function_action
from roamcheck.model.compiler.steps import Action, StepFactory
from roamcheck.model.interface import Predicate, Step, StepConstraint, StepKind
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.violation import Violation

from .base import Fault
from .renewal import Renewal


class RestMove(Fault):
    def steps(self, factory: StepFactory) -> Iterator[Step]:
        compiler: Any = self.layout
        move = self.net.on_rest
        constraints = (*self.timer_constraints(factory), *Renewal(compiler).at_rest(factory))
        action = function_action(move, has_arguments=True)
        arguments = (*bound_arguments(move), AT_REST)
        for step in compiler.function_steps(move, action, arguments, StepKind.MAY, None):
            yield replace(step, constraints=constraints, is_transient=True)

    def timer_constraints(self, factory: StepFactory) -> list[StepConstraint]:
        """Return the constraints that keep the move waiting for timers. Each is about one node."""
        return [self.awaits(action) for action in factory.actions if action.key[0] == "timeout"]

    def awaits(self, timeout: Action) -> StepConstraint:
        """Return the constraint that fails while a node's timer can fire, or is not yet due."""
        slot = timeout.source
        assert slot is not None
        background = frozenset(self.net.background)
        running = Violation(f"{self.layout.names[slot]} has only background timers")
        counts_down = self.net.latency is not None or self.layout.learned.has_common_clock

        def has_timer(node: Any) -> bool:
            try:
                return any(name not in background for name in self.layout.timers(node))
            except HandlerError:  # the node's own step reports the error
                return True

        def check(values: tuple[Any, ...]) -> Violation | None:
            clocks = values[timeout.inputs.index(slot)].clocks if counts_down else ()
            if any(earliest and name not in background for name, earliest, _ in clocks):
                return running
            try:
                outcomes = timeout.outcomes_on(values)
            except HandlerError:
                return running
            # A timeout's fairness key is the name of its timer.
            fired = (each.fairness_key for each in outcomes if isinstance(each, Outcome))
            return running if any(name not in background for name in fired) else None

        return StepConstraint(slot, has_timer, Predicate(timeout.inputs, check))
