"""Compute the next state in a random run of a network that is not compiled (a `SparseLayout`).

This does for a `SparseAction` what `fire` does for a compiled model's step. A state is a dict of
slots. Its permanent slots come first, and then the pending work, the oldest first.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any

from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.faults.capacity import Capacity
from roamcheck.model.compiler.layout import BUDGET, ENVIRONMENT_SLOT, SlotName
from roamcheck.model.interface import Disabled
from roamcheck.model.network import ALL
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import RebuildWith

from .layout import SparseAction, SparseLayout
from .slots import STANDING, SparseState


class Transitions:
    def __init__(self, layout: SparseLayout) -> None:
        self.layout = layout
        self.capacity = layout.fault(Capacity) if layout.net.capacity < ALL else None
        self.appended: Iterable[SlotName] = ()  # the queues that the latest step appended to
        fixed = (name for name in layout.fault_slots if len(name) < 3 or not name[2])
        self.fixed = [
            *layout.nodes,
            BUDGET,
            ENVIRONMENT_SLOT,
            *fixed,
        ]  # the slots that every state has

    def state_before_start(self) -> SparseState:
        layout = self.layout
        nodes = {n: NodeState(v, layout.links[n]) for n, v in layout.nodes.items()}
        shared = {BUDGET: layout.initial_budget(), ENVIRONMENT_SLOT: layout.net.environment}
        return self.arranged({**nodes, **shared, **layout.fault_slots}, {})

    def arranged(self, values: dict[Any, Any], before: Mapping[Any, Any]) -> SparseState:
        """Put the slots in order, and drop those that are empty. This consumes `values`."""
        state = SparseState(zip(self.fixed, map(values.pop, self.fixed), strict=True))
        old = []
        new = []
        for name, value in values.items():
            if len(name) == 3 and name[0] in STANDING:
                if value != STANDING[name[0]]:
                    state[name] = value
            elif value and name in before:
                old.append(name)
            elif value and name in self.layout.slot:  # `values` may have keys that are no slots
                new.append(name)
        state.standing = len(state)
        state.update((name, values[name]) for name in (*old, *sorted(new)))
        return state

    def exceeds_capacity(self, state: SparseState) -> bool:
        """Return whether the latest step, which has led to this state, overfills a queue."""
        if (capacity := self.capacity) is None:
            return False
        names = (
            islice(state, len(self.fixed), None) if self.layout.acting is None else self.appended
        )
        return any(capacity.is_exceeded(name, state[name]) for name in names)

    def fire(self, action: SparseAction, state: SparseState) -> SparseState | None:
        """Return the state after one random outcome of `action`, or None if it is disabled."""
        layout = self.layout
        act, cost, takes, selects, ordinal = action
        if cost is not None and isinstance(left := cost(state[BUDGET]), Disabled):
            return None
        message = None
        if source := takes or selects:
            if not (queue := state[source]):
                return None
            if ordinal and (clock := layout.clock):
                queue = [item for item in queue if clock.windows[item.latest].ordinal == ordinal]
            message = queue[0] if layout.policy.is_fifo or takes else layout.tried(queue)[0]
        layout.calls = []
        slots = state
        if takes and layout.acting is None:  # pop first: the step may move the rest of the queue
            slots = SparseState({**state, takes: queue[1:]})
            takes = None
        try:
            outcomes = layout.tried([*act(slots, message)])
            if not outcomes or isinstance(outcome := outcomes[0], Disabled):
                return None
            after = self.state_with(outcome, state, takes)
        except RebuildWith as request:
            layout.learn(request)
            return self.fire(action, state)
        if cost is not None:
            after[BUDGET] = left
        return after

    def state_with(
        self, outcome: Outcome, before: SparseState, takes: SlotName | None = None
    ) -> SparseState:
        """Apply a step's outcome to `before`, and return the new state, or raise its error."""
        if outcome.error is not None:
            raise outcome.error
        after = outcome.values
        if after is before or not isinstance(after, SparseState):
            after = SparseState(after)
        self.move_messages(after, takes, outcome.appended)
        if self.layout.acting is None:
            return self.arranged(after, before)
        after.standing = before.standing
        if not all(islice(after.values(), after.standing, None)):
            for name in after.pending():
                if not after[name]:
                    del after[name]
        return after

    def move_messages(
        self, state: SparseState, takes: SlotName | None, appended: Mapping[SlotName, Sequence[Any]]
    ) -> None:
        """Remove the head of one queue and append to others, in place."""
        if takes:
            state[takes] = state[takes][1:]
        # Sort the queues, or a handler that loops over a set would make the schedule unrepeatable.
        for name in sorted(appended, key=tuple) if len(appended) > 1 else appended:
            state[name] = self.layout.appender(name)(state[name], tuple(appended[name]))
        if takes and not state[takes]:
            del state[takes]
        self.appended = appended
