"""Call the handlers of one run's live nodes, and count the calls for the report of coverage."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from roamcheck.model.classes.live import Chooser
from roamcheck.model.compiler.execution import Event
from roamcheck.model.compiler.layout import Inputs
from roamcheck.nodes.outcomes import HandlerCall

from .direct import outcomes_of
from .live_nodes import LiveState

LONG_HISTORY = 10  # inputs; to repeat more of them costs more than to prepare for an undo


class HandlerCalls:
    def __init__(self, choose: Chooser) -> None:
        self.choose = choose
        self.counts = defaultdict[tuple[str, str], int](int)  # by node and handler
        self.of_step: list[Event] | None = None  # collected only if a bound may cut them off
        self.deferring: set[str] = set()  # the nodes that have returned LATER

    def count(self, node: str, event: str, arguments: Inputs) -> None:
        self.counts[node, event] += 1
        if self.of_step is not None:
            self.of_step.append((node, event, arguments))

    def call_live(self, call: HandlerCall, node: LiveState) -> Sequence[Any]:
        """A node that defers is built anew from all its inputs, unless the call is undone."""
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
