"""Vary the iteration order of sets in ordinary nodes that share a network with asyncio programs.

`check` tries every order of such a node's sets. A run on real objects would see only one order. So
before each handler, the node is copied with sets that ask for their order, which makes the order
one more choice of the step.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, override

from roamcheck.model.classes.calls import RUNNERS, member_key
from roamcheck.model.classes.live import LiveCall, LiveNode
from roamcheck.nodes.objects.freezing import UnsupportedState, freeze
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.values.sets import CHOICE_SETS, ORDERS, TapedOrders


class LiveOrders(TapedOrders):
    def __init__(self, effects: LiveCall) -> None:
        super().__init__()
        self.effects = effects

    @override
    def pick_order(self, count: int) -> int:
        return self.effects.pick(count) if count > 1 else 0

    @override
    def sort_key(self, member: Any) -> str:
        return member_key(member, self.effects.references)


class OrderChoosingNode(LiveNode):
    @property
    @override
    def sets(self) -> Mapping[type, type]:
        return CHOICE_SETS

    @override
    def dispatch(self, effects: LiveCall, call: HandlerCall) -> Any:
        if call.event in RUNNERS:  # a constructor or a query
            return super().dispatch(effects, call)
        effects.unguarded(self.replace_sets)
        effects.node = self.node
        outer = ORDERS.value
        ORDERS.value = LiveOrders(effects)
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
