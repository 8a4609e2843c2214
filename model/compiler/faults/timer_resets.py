"""Model that a timer need not fire if its node keeps resetting it.

A model without time (no `latency`) relies on fairness: a timer that stays enabled must fire
eventually. That is wrong if `ResetTimer` keeps postponing the timer. So each reset flips the
timer's *fairness bit*, and the timer counts as staying enabled only while that bit is unchanged.
Only checks of liveness and of probabilities need these bits.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from roamcheck.model.compiler.execution import Event, StepExecution
from roamcheck.model.compiler.layout import SlotName
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import ClockedState, NodeState
from roamcheck.nodes.values.identity import is_same
lazy from roamcheck.model.compiler.dialling import enqueue

from .base import Fault


class TimerResets(Fault):
    """Keeps each timer's fairness bit, which flips whenever the timer is reset.

    A node's `clocks` hold `(timer,)` for each bit that is set. The methods get a step's events,
    each as (node, handler, arguments).
    """

    def finish(self, execution: StepExecution) -> None:
        """Flip the bits of the timers that the step postponed; clear those of stopped timers."""
        resets = [event for event in execution.events if self.is_postponement(execution, event)]
        source = execution.source
        values = execution.values
        # Only a ClockedState has bits set. Without one, and without resets, there is nothing to do.
        if resets or ClockedState in map(type, source.values()):
            for node in self.layout.nodes.keys() & values.keys():
                values[node] = self.with_timers(node, source[node], values[node], resets)

    def with_timers(
        self, node: str, before: NodeState, after: NodeState, events: Collection[Event]
    ) -> NodeState:
        """Return `after` with the bit of each reset timer flipped. Stopped timers lose theirs."""
        # An event's arguments are `(timer,)`, which is also how `clocks` stores the bit.
        flipped = {key for owner, _, key in events if owner == node}
        if bits := set(before.clocks) ^ flipped:
            running = self.layout.timers(before).keys() & self.layout.timers(after).keys()
            bits = {key for key in bits if key[0] in running}
        return after.with_clocks(tuple(sorted(bits)))

    def is_postponement(self, execution: StepExecution, event: Event) -> bool:
        """Return whether an event postpones a running timer that has not just fired.

        A harmless reset does not count: the node is unchanged, and firing the timer would have done
        nothing. Flipping the bit then would make a quiescent state look active.
        """
        node, kind, key = event  # for a timer event, `key` is (timer name,)
        if kind != "reset_timer" or (node, "timeout", key) in execution.events:
            return False
        before = execution.source[node]
        return key[0] in self.layout.timers(before) and not (
            is_unchanged(before, execution.values[node]) and self.is_idle(execution, node, *key)
        )

    def is_idle(self, execution: StepExecution, node: str, timer: str) -> bool:
        """Return whether, before this step, a timer was disabled or would have changed nothing."""
        source = execution.source
        scratch = self.layout.begin_step(source)
        # A timer that is named after a peer waits while messages are in flight between the two.
        # Those channels are available only if this step is itself a timeout of the node.
        reads_channels = execution.events[0][:2] == (node, "timeout") and timer != node
        channels = [end for end in ((node, timer), (timer, node)) if end in self.layout.slot]
        if reads_channels and any(map(scratch.has_traffic, channels)):
            return True
        # Fire the timer on a copy of the old state, and see whether any branch has an effect.
        try:
            return all(
                after.error is None
                and all(adds_nothing(execution, *entry) for entry in after.appended.items())
                and all(is_unchanged(value, after.values[name]) for name, value in source.items())
                for after in scratch.call_branching(node, "timeout", timer)
            )
        except HandlerError:  # the error is reported when the timer really fires
            return False


def adds_nothing(execution: StepExecution, name: SlotName, items: Sequence[Any]) -> bool:
    """Return whether appending `items` to the slot (state variable) `name` changes nothing.

    That is so if there are no items. In a step that begins with the handler `open_failed`, it is
    also so if the items only repeat link requests that the node has already queued.
    """
    node, event, _ = execution.events[0]
    if event == "open_failed" and name == ("wish", node, ""):  # that step reads the queue
        queue = execution.source[name]
        return is_same(enqueue(queue, items, execution.layout.connections), queue)
    return not items


def is_unchanged(before: Any, after: Any) -> bool:
    """Return whether two values of a state variable are equal except for fairness bits."""
    if isinstance(before, NodeState):
        return is_same(before.with_clocks(), after.with_clocks())
    return is_same(before, after)
