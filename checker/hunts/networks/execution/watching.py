"""Check cheaply, during random runs, that handlers are pure if static analysis cannot prove it.

One use of `ipaddress`, or an `open` that never runs, is enough to defeat that analysis. An
exhaustive check then uses the slow guards: it copies the node, runs each call under their hook,
and repeats calls to compare their results. Random runs instead call the handler once on the live
node, with the same hook, and iterate over each set in a random order. `audit` later detects
nondeterminism by giving a new node the same inputs.

If a call needs more than this, the run starts again under the guards. Each seed decides that anew,
since a run must not depend on earlier seeds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from types import FrameType
from typing import Any, cast

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.model.classes.calls import member_key
from roamcheck.model.classes.live import LiveCall
from roamcheck.model.classes.table import observes_sends
from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.calls.built_sets import BuiltOrders, works_for_model
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.guards.set_slots import plain_iterator
from roamcheck.nodes.handlers import MAY_ORDER
from roamcheck.nodes.values.sets import MAX_PERMUTED, ORDERS, SetOrders, place_of


class NeedsGuards(RoamcheckError):
    """The run must be repeated under the guards. The message says why."""


class DrawnOrders(BuiltOrders):
    """Chooses the iteration order of every set during one handler call."""

    def __init__(self, effects: LiveCall) -> None:
        super().__init__(partial(member_key, references=effects.references), choices=())
        self.effects = effects
        self.doubt: str | None = None

    def ordered(
        self, source: Any, members: list[Any], usage: Usage, frame: FrameType
    ) -> list[Any] | None:
        effects = self.effects
        if usage is Usage.SENDING and not observes_sends(effects.definition, type(effects.node)):
            return sorted(members, key=self.sort_key)
        ordered = super().ordered(source, members, usage, frame)
        # Fall back on the guards in two cases. This kind of event may be unable to vary a set's
        # order. Or the order was assumed not to matter, which is safe only for newly built sets.
        # This code cannot tell new sets from stored sets.
        if self.has_assumed or effects.event not in MAY_ORDER:
            self.doubt = self.doubt or f"a set is iterated at {place_of(frame)}"
        return ordered

    def choice(self, position: int) -> int:
        return self.effects.pick(self.widths[position])

    def iterate(
        self, source: Any, members: list[Any], caller: FrameType, is_loop: bool
    ) -> Iterator[Any]:
        """Iterate over a set that came in a message, in the order chosen for this run."""
        ordered = None
        if is_loop:
            ordered = self.arrange(source, caller)
        elif works_for_model(caller):
            ordered = self.ordered(source, members, Usage.UNKNOWN, caller)
        return plain_iterator(source) if ordered is None else iter(ordered)

    def on_derived(self, result: Any, source: Any) -> None:
        """Do nothing: sets are identified by their content here, not by their origin."""


class CallWatch:
    """Wraps and watches each handler call on a live node. It is installed as `Guards.live_call`."""

    def __init__(self, guards: Guards, is_hooked: bool) -> None:
        self.guards = guards
        self.is_hooked = is_hooked
        # Why the guards are needed. It is stored too, since a step may swallow `NeedsGuards`.
        self.doubt: str | None = None
        self.unsettled: set[str] = set()  # code locations where only some set orders are tried

    def __call__(self, effects: LiveCall, run: Callable[[], Any], call: object) -> Any:
        orders = DrawnOrders(effects)
        outer = ORDERS.set(cast(SetOrders, orders))
        try:
            if (stubs := effects.definition.stubs).patches:
                with stubs:  # under the hook, since a stub may itself draw a number
                    return orders.run(self.guards.run, run, partial(self.guards.refuse, call))
            if self.is_hooked:
                return orders.run(self.guards.run, run, partial(self.guards.refuse, call))
            return orders.run(run)
        finally:
            ORDERS.reset(outer)
            for place, usage, size in orders.loops:
                # For a large set, only rotations of one order are tried. That suffices for a fold
                # or a broadcast. If the loop's purpose is unknown, record its place for a warning.
                if size > MAX_PERMUTED and usage is Usage.UNKNOWN:
                    self.unsettled.add(place)
            if orders.doubt is not None:
                self.doubt = self.doubt or orders.doubt
                raise NeedsGuards(self.doubt)

    def require_no_doubt(self) -> None:
        doubt = self.doubt
        self.doubt = None
        if self.guards.undo_cached_changes():
            doubt = "a node changes the result of a cached function"
        if doubt is not None:
            raise NeedsGuards(doubt)


def audit(nodes: Iterable[Any]) -> None:
    """Raise Unrepeatable unless each watched node is a function of its inputs alone."""
    for state in nodes:
        if type(state) is LiveState and state.live.definition.guards.live_call is not None:
            state.restore()
            form = state.live.form()
            state.rebuild()
            if state.live.form() != form:
                raise Unrepeatable
