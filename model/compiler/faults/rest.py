"""Model `on_rest`, a move of the environment that waits until the protocol has finished its work.

What a protocol must deliver often depends on whether it has had time, say for a subscription to
spread. This move tells the environment that it has, without looking inside a node. The move waits
until no work is pending (see `renewal.py`). It also waits for all timers, since a protocol may put
its work off. Timers that never stop are exempt, if the user lists them in `background`.

The move is optional, so it never keeps a network from counting as finished. Liveness checks ignore
executions that repeat it for ever.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from roamcheck.model.compiler.budget import AT_REST
from roamcheck.model.compiler.moves import bound_arguments, function_action
from roamcheck.model.compiler.steps import StepFactory
from roamcheck.model.interface import Step, StepKind
from roamcheck.nodes.errors import HandlerError

from .base import Fault, never_while
from .renewal import Renewal


class RestMove(Fault):
    def steps(self, factory: StepFactory) -> Iterator[Step]:
        compiler: Any = self.layout
        move = self.net.on_rest
        timers = [
            never_while(compiler.slot[name], self.has_timer, f"{name} has only background timers")
            for name in compiler.nodes
            if compiler.has_handler(name, "timers")
        ]
        constraints = (*timers, *Renewal(compiler).at_rest(factory))
        action = function_action(move, has_arguments=True)
        arguments = (*bound_arguments(move), AT_REST)
        for step in compiler.function_steps(move, action, arguments, StepKind.MAY, None):
            yield replace(step, constraints=constraints, is_transient=True)

    def has_timer(self, node: Any) -> bool:
        try:
            return any(name not in self.net.background for name in self.layout.timers(node))
        except HandlerError:  # the node's own step reports the error
            return True
