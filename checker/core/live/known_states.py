"""Recognize the states that live nodes have been in before, so that no work on them is repeated.

Executions differ mostly in how they interleave the same few thousand node states. So the result of
a handler call is frozen once, and looked up by its form. What has been learned about a state, such
as its reactions, then serves every later execution.

A state keeps its object until a handler takes that object on to the next state. Only if the state
is needed again is another one thawed. Where states hardly ever repeat, the freezing stops.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import Any

from roamcheck.model.classes.live import Chooser, InputLog, LiveNode
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.nodes.objects.freezing import Form, UnsupportedState, freeze
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.outcomes import HandlerCall, Outcome
from roamcheck.nodes.values.identity import is_atomic

from .executor import Unrepeatable
from .live_nodes import LiveObjects, LiveState

MAX_KNOWN_STATES = 50_000  # bounds the memory
MAX_KNOWN_CALLS = 100_000  # likewise, of handlers and of compiled steps
GRACE_STATES = 3_000  # at first, all states are new in any model


class SampledState(LiveState):
    """A state with room for what a `DirectExecutor` learns about it.

    It is *known* if it has a `number`. Then all executions share it, and it has the tables below.
    """

    objects: KnownObjects
    offered: list[int] | None = None  # the steps that its timers and actions may enable
    number: int | None = None
    reactions: dict[Hashable, Any] | None = None
    sole_options: dict[int, object]  # by step, the timer or action that it always uses here

    def make_known(self, form: Form, number: int) -> None:
        self.form = form
        self.running = self.live.timers
        self.number = number
        self.reactions = {}
        self.sole_options = {}

    def outcomes(self, call: HandlerCall, choose: Chooser | None = None) -> list[Outcome]:
        return self.recalled(LiveState.outcomes, call, choose or self.objects.choose)

    def recalled(
        self,
        handle: Callable[[LiveState, HandlerCall, Chooser], list[Outcome]],
        call: HandlerCall,
        choose: Chooser,
    ) -> list[Outcome]:
        """Return the outcomes from `handle`, or from an earlier such call that made no choice."""
        if self.number is None:
            return handle(self, call, choose)
        calls = self.objects.calls
        key = self, call.event, call.connection, call.cut, *map(id, call.arguments)
        if key in calls:
            self.objects.hits += 1
            return calls[key][0]
        has_chosen = False

        def choose_noted(options: Sequence[Any]) -> int:
            nonlocal has_chosen
            has_chosen = True
            return choose(options)

        outcomes = handle(self, call, choose_noted)
        if not has_chosen and all(is_known(target) for target, _ in outcomes):
            if len(calls) >= MAX_KNOWN_CALLS:
                calls.clear()
            calls[key] = outcomes, call
        return outcomes

    def rebuild(self, handled: InputLog | None = None) -> None:
        if self.number is None:
            super().rebuild(handled)
            return
        # Another state may own the previous `LiveNode` by now.
        live = object.__new__(LiveNode)
        vars(live).update(vars(self.live), timers=self.running, history=self.history)
        try:
            live.node = thaw(self.form, live.definition.references)
        except UnsupportedState as error:
            raise Unrepeatable from error
        self.live = live


class KnownObjects(LiveObjects):
    """Gives equal states of a node one known state, for as long as that pays."""

    def __init__(self, classes: ClassNodes, choose: Chooser) -> None:
        super().__init__(classes, choose, compares_copies=False)
        self.states: dict[Hashable, SampledState] = {}
        # The outcomes of a call, and the call, which keeps the addresses in its key in use.
        self.calls: dict[Hashable, tuple[list[Outcome], HandlerCall]] = {}
        self.messages: dict[str, Any] = {}  # the atomic ones, by their `repr`
        self.hits = 0  # handler calls that a known reaction has saved

    def state_of(self, live: LiveNode) -> SampledState:
        count = len(self.states)
        if count >= min(MAX_KNOWN_STATES, GRACE_STATES + self.hits):
            return SampledState(self, live)
        definition = live.definition
        try:
            frozen = freeze(live.node, definition.references)
        except UnsupportedState:
            return SampledState(self, live)
        if not frozen.is_thawable:
            return SampledState(self, live)
        key = id(definition), frozen.form, repr(live.timers)
        state = self.states.get(key)
        if state is None:
            state = self.states[key] = SampledState(self, live)
            state.make_known(frozen.form, count)
        elif state.live.history is not state.history:  # this object saves thawing one
            live.history = state.history
            state.live = live
        return state

    def shared(self, message: Any) -> Any:
        """Return one object for equal messages, since reactions are looked up by its address.

        The packer does that for all but atomic ones.
        """
        return self.messages.setdefault(repr(message), message) if is_atomic(message) else message


def is_known(node: object) -> bool:
    return isinstance(node, SampledState) and node.number is not None
