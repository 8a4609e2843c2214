"""Vary the iteration order of sets in ordinary nodes that share a network with asyncio programs.

`check` tries every order of such a node's sets. A run on real objects would see only one order. So
before each handler, the node is copied with sets that ask for their order, which makes the order
one more choice of the step.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, override

from roamcheck.model.classes.calls import RUNNERS, member_key, member_order
from roamcheck.model.classes.live import LiveCall, LiveNode
from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.calls.built_sets import BuiltOrders
from roamcheck.nodes.handlers import MAY_ORDER
from roamcheck.nodes.objects.freezing import UnsupportedState, freeze
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.values.set_order import sample_warnings
from roamcheck.nodes.values.sets import CHOICE_SETS, ORDERS, ChoiceOrders


class StoredOrders(ChoiceOrders):
    def __init__(self, effects: LiveCall) -> None:
        super().__init__()
        self.effects = effects

    @override
    def pick_order(self, count: int) -> int:
        return self.effects.pick(count) if count > 1 else 0

    @override
    def sort_key(self, member: Any) -> str:
        return member_key(member, self.effects.references)


class ChosenOrders(BuiltOrders):
    """The orders of the sets that the handler builds."""

    def __init__(self, effects: LiveCall, may_choose: bool) -> None:
        super().__init__(member_order(effects.definition), choices=() if may_choose else None)
        self.effects = effects

    @override
    def pick(self, count: int) -> int:
        return self.effects.pick(count)

    def warn(self) -> None:
        """Warn of the loops of unknown effect, if not all of their orders can be chosen."""
        if self.choices is None or self.is_sample:
            places = {place for place, usage, _ in self.loops if usage is Usage.UNKNOWN}
            for warning in sample_warnings(places, unsettled=set()):
                self.effects.precision.warnings.setdefault(warning, warning)


class OrderChoosingNode(LiveNode):
    @property
    @override
    def sets(self) -> Mapping[type, type]:
        return CHOICE_SETS

    @override
    def dispatch(self, effects: LiveCall, call: HandlerCall) -> Any:
        # The table of states has tried the orders of a constructor.
        if call.event == "__init__" or not self.definition.guards.explores_built_sets:
            return self.with_stored_orders(effects, call)
        orders = ChosenOrders(effects, may_choose=call.event in MAY_ORDER)
        try:
            return orders.run(self.with_stored_orders, effects, call)
        finally:
            effects.unguarded(orders.warn)

    def with_stored_orders(self, effects: LiveCall, call: HandlerCall) -> Any:
        if call.event in RUNNERS:  # a constructor or a query
            return super().dispatch(effects, call)
        effects.unguarded(self.replace_sets)
        effects.node = self.node
        outer = ORDERS.value
        ORDERS.value = StoredOrders(effects)
        try:
            return super().dispatch(effects, call)
        finally:
            ORDERS.value = outer

    def replace_sets(self) -> None:
        """Replace the node by a copy whose sets choose their order, if it can be copied."""
        references = self.definition.references
        with suppress(UnsupportedState):
            frozen = freeze(self.node, references)
            if frozen.is_thawable:
                self.node = thaw(frozen.form, references, CHOICE_SETS)
