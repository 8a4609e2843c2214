"""Run handlers on live nodes although their source does not clear them, and watch each call.

One use of `ipaddress`, or an `open` that never runs, keeps the scan from vouching for a class. A
check then restores, runs twice and freezes the node for each call. Here it runs once, under the
same profile hook, and the run's script picks the order of each set. What a check finds by running a
call twice, `audit` finds by giving a new node the same inputs.

Where that is not enough, the seed starts again under the guards. That is decided for each seed by
itself, since its run must not depend on which seeds the same process has taken before.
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
    """The orders of all sets during one call of a live node."""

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
        # A check assumes less of a stored set than of a built one, and they look alike here.
        if self.has_assumed or effects.event not in MAY_ORDER:
            self.doubt = self.doubt or f"a set is iterated at {place_of(frame)}"
        return ordered

    def choice(self, position: int) -> int:
        return self.effects.pick(self.widths[position])

    def iterate(
        self, source: Any, members: list[Any], caller: FrameType, is_loop: bool
    ) -> Iterator[Any]:
        """Answer for a set that came in a message, as `SetOrders.iterate` does in a check."""
        ordered = None
        if is_loop:
            ordered = self.arrange(source, caller)
        elif works_for_model(caller):
            ordered = self.ordered(source, members, Usage.UNKNOWN, caller)
        return plain_iterator(source) if ordered is None else iter(ordered)

    def on_derived(self, result: Any, source: Any) -> None:
        """A set is known by its content here, so its origin does not matter."""


class CallWatch:
    """Serves as `Guards.live_call`."""

    def __init__(self, guards: Guards, is_hooked: bool) -> None:
        self.guards = guards
        self.is_hooked = is_hooked
        self.doubt: str | None = None  # kept, since a step turns any exception into a failure
        self.unsettled: set[str] = set()  # where a set had orders that no seed draws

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
                # Where a fold or a broadcast depends on the order, the rotations show it.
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
