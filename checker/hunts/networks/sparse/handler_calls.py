"""Call the nodes' handlers during one random run, and count the calls for the coverage report."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from roamcheck.checker.core.live.direct import outcomes_of
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.model.classes.live import Chooser
from roamcheck.model.compiler.execution import Event
from roamcheck.model.compiler.layout import Inputs
from roamcheck.nodes.outcomes import HandlerCall

# Beyond this many inputs, replaying a node's history costs more than saving an undo point.
LONG_HISTORY = 10


class HandlerCalls:
    def __init__(self, choose: Chooser) -> None:
        self.choose = choose
        self.counts = defaultdict[tuple[str, str], int](int)  # by node and handler
        # The current step's calls. They are collected only if a bound may exclude the step.
        self.of_step: list[Event] | None = None
        self.deferring: set[str] = set()  # the nodes that have returned LATER

    def count(self, node: str, event: str, arguments: Inputs) -> None:
        self.counts[node, event] += 1
        if self.of_step is not None:
            self.of_step.append((node, event, arguments))

    def call_live(self, call: HandlerCall, node: LiveState) -> Sequence[Any]:
        """Call a handler, and return its outcomes, or [] if it defers by returning LATER.

        A deferred call must be undone. Usually the node is rebuilt later from its past inputs. If
        it has many and has deferred before, an undo point is saved before the call instead.
        """
        point = None
        if call.name in self.deferring and node.history.length > LONG_HISTORY:
            node.restore()
            point = node.live.rewind_point()
        outcomes = outcomes_of(node, call, self.choose)
        if not outcomes:
            self.deferring.add(call.name)
            if point is not None:
                node.live.rewind(point, call)
                node.live.history = node.history
        return outcomes
