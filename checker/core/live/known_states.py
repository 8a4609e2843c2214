"""Speed up random runs by recognizing node states that have occurred before.

Runs mostly pass through the same few thousand node states, in different orders. So after each
handler call, a hashable snapshot of the node (its *form*) is looked up in a table. A state in that
table is *known*: all runs share it, and the cached results of its handlers.

A handler changes the node object in place. If an earlier state is needed again, a new object is
thawed from its form. If states rarely repeat, no more snapshots are taken.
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
MAX_KNOWN_CALLS = 100_000  # the size limit of each cache of handler calls or steps
# Freeze at most this many states, plus one for each cache hit. At first all states are new.
GRACE_STATES = 3_000


class SampledState(LiveState):
    """A node's state, with the results that a `DirectExecutor` has cached for it.

    The state is *known* if it has a `number`. Only then does it have `reactions` and
    `sole_options`.
    """

    objects: KnownObjects
    offered: list[int] | None = None  # the steps that its timers and actions may enable
    number: int | None = None
    reactions: dict[Hashable, Any] | None = None
    sole_options: dict[int, object]  # for each step, the node's only timer or action in this state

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
        """Return the outcomes of `handle`. A known state caches them, unless they used `choose`."""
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
        # Make a new `LiveNode`, since another state may be using the old one by now.
        live = object.__new__(LiveNode)
        vars(live).update(vars(self.live), timers=self.running, history=self.history)
        try:
            live.node = thaw(self.form, live.definition.references)
        except UnsupportedState as error:
            raise Unrepeatable from error
        self.live = live


class KnownObjects(LiveObjects):
    """Maps equal states of a node to one shared `SampledState`, while cache hits justify that."""

    def __init__(self, classes: ClassNodes, choose: Chooser) -> None:
        super().__init__(classes, choose, compares_copies=False)
        self.states: dict[Hashable, SampledState] = {}
        # Cached outcomes. Each call is stored too, so that the `id`s in its key stay valid.
        self.calls: dict[Hashable, tuple[list[Outcome], HandlerCall]] = {}
        self.messages: dict[str, Any] = {}  # scalar and tuple messages, by their `repr`
        self.hits = 0  # the number of handler calls that the caches have saved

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
        elif state.live.history is not state.history:  # reusing `live` saves a later thaw
            live.history = state.history
            state.live = live
        return state

    def shared(self, message: Any) -> Any:
        """Return the same object for all equal messages, since caches use a message's `id`.

        Only scalars and their tuples need this. Serialization already shares other messages.
        """
        return self.messages.setdefault(repr(message), message) if is_atomic(message) else message


def is_known(node: object) -> bool:
    return isinstance(node, SampledState) and node.number is not None
