"""Check the properties that depend on earlier states of a random run.

`leads_to` requires a response after each trigger. `every_step` compares a node before and after a
step.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from copy import copy
from functools import cache, cached_property, partial
from itertools import product
from typing import Any

from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.checker.hunts.networks.sparse.layout import SparseLayout
from roamcheck.checker.hunts.networks.sparse.slots import SparseState
from roamcheck.model.compiler.predicates.properties import PropertyCaller, guarded_call, has_repeats
from roamcheck.model.compiler.predicates.step_properties import StepFunction
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.snapshot import PropertyCall

from .lending import Borrower
from .properties import Chosen, Part, RunProperty, WatchedProperty
from .property_orders import PropertyOrders

Pair = tuple[Chosen, Chosen]  # the nodes of a trigger, and those of its response


class Obligations(RunProperty):
    """A `leads_to` property. A trigger opens an *obligation*, and its response closes it."""

    def __init__(self, name: str, trigger: WatchedProperty, response: WatchedProperty) -> None:
        super().__init__(name, PropertyKind.LEADS_TO)
        self.sides = trigger, response
        self.ranging = trigger.ranging | response.ranging
        self.is_costly = trigger.takes_net or response.takes_net or len(self.ranging) > 1
        self.truths: list[dict[Chosen, bool]] = [{}, {}]  # for the trigger, and for the response
        # The step count and time at which each open obligation began, oldest first.
        self.open: dict[Pair, tuple[int, int]] = {}
        self.is_triggered = False

    @property
    def matches_nodes(self) -> bool:
        return self.is_triggered

    @cached_property
    def pairs(self) -> list[dict[Chosen, list[Pair]]]:
        """Two indexes of the `Pair`s: by the trigger's nodes, and by the response's nodes."""
        pairs: list[dict[Chosen, list[Pair]]] = [{}, {}]
        for names in product(*self.ranging.values()):
            if not has_repeats(names):
                by_parameter = dict(zip(self.ranging, names, strict=True))
                first, second = (tuple(by_parameter[p] for p in s.ranging) for s in self.sides)
                pairs[0].setdefault(first, []).append((first, second))
                pairs[1].setdefault(second, []).append((first, second))
        return pairs

    def update(
        self, state: SparseState, changed: Collection[Part] | None, position: int, time: int
    ) -> None:
        triggers, responses = self.truths
        affected = self.refresh(0, self.sides[0].results(state, changed))
        # A response is called only while it is awaited, since it may raise at other times. So its
        # last result may be out of date when a trigger comes: treat its nodes as changed.
        due = [pair[1] for pair in affected if triggers[pair[0]]]
        if due and changed is not None:
            changed = set(changed).union(*due) if self.sides[1].ranging else None
        affected += self.refresh(1, self.sides[1].results(state, changed, self.is_awaited))
        for pair in affected:
            is_triggered = triggers.get(pair[0], False)
            self.is_triggered |= is_triggered
            if responses.get(pair[1], True):
                self.open.pop(pair, None)
            elif is_triggered:
                self.open.setdefault(pair, (position, time))

    def refresh(self, side: int, results: Iterable[tuple[Chosen, bool | str]]) -> list[Pair]:
        """Store results of the trigger (side 0) or response (1). Return the pairs that changed."""
        affected: list[Pair] = []
        for chosen, result in results:
            if self.truths[side].get(chosen) != (result is True):
                self.truths[side][chosen] = result is True
                affected += self.pairs[side].get(chosen, ())
        return affected

    def is_awaited(self, chosen: Chosen) -> bool:
        """Return whether a trigger of the response of these nodes holds, or is still unanswered."""
        pairs = self.pairs[1].get(chosen, ())
        return any(pair in self.open or self.truths[0].get(pair[0]) for pair in pairs)

    def oldest(self) -> tuple[int, int]:
        return next(iter(self.open.values()))

    def waits_since(self, position: int) -> bool:
        return bool(self.open) and self.oldest()[0] <= position


class StepProperty(RunProperty):
    """An `every_step` property, which compares a node before and after a step."""

    def __init__(self, layout: SparseLayout, name: str, function: StepFunction) -> None:
        super().__init__(name, PropertyKind.EVERY_STEP)
        self.layout = layout
        self.function = copy(function)  # a copy, since graphs of all sizes share the original
        self.function.compiler = layout
        self.call_for = cache(self.make_call)
        self.orders = PropertyOrders(layout.choice_source.rng)
        self.borrower = Borrower(layout.objects, function.reads, not layout.trusts_properties)

    def holds(self, name: str, before: Any, after: Any) -> bool:
        if self.layout.trusts_properties:
            return self.orders.result(self.evaluate, name, before, after) is True
        return self.evaluate(name, before, after) is True

    def evaluate(self, name: str, before: Any, after: Any) -> bool | str:
        with self.borrower:
            arguments = self.function.arguments(before, self.borrower.argument(after))
            return self.call_for(name)(arguments)

    @property
    def matches_nodes(self) -> bool:
        return bool(self.function.nodes())

    def make_call(self, node: str) -> PropertyCall:
        function = self.function
        bindings = function.bindings(node)
        if not self.layout.trusts_properties:
            return guarded_call(self.layout, function.reads, bindings, self.kind)
        call = PropertyCaller(self.layout, function.func, self.kind).call
        identity = function.reads.identity
        return call if identity is None else partial(identity.call_on_copies, call, bindings)


class StepWatch:
    """Calls the `every_step` properties, with snapshots since handlers change nodes in place."""

    def __init__(self, layout: SparseLayout, properties: Iterable[StepProperty]) -> None:
        self.layout = layout
        self.properties = [*properties]
        self.copies: dict[str, tuple[LiveState, Any]] = {}  # each node's latest snapshot

    def frozen(self, node: LiveState) -> Any:
        known = self.copies.get(node.name)
        if known is None or known[0] is not node:
            references = node.live.definition.references
            result = freeze(node.restore(), references, ignore=node.kind.ignore, lenient=True)
            known = self.copies[node.name] = node, result
        return known[1]

    def start(self, state: SparseState) -> None:
        for name in self.layout.nodes if self.properties else ():
            if isinstance(node := state[name].node, LiveState):
                self.frozen(node)

    def violated(self, name: str, before: Any, after: Any) -> list[StepProperty]:
        applying = [p for p in self.properties if p.function.applies(name, before, after)]
        if before is after or not applying:
            return []
        if isinstance(before, LiveState):
            old = self.frozen(before)
            if old.form == self.frozen(after).form:
                return []
            return [p for p in applying if not p.holds(name, former_node(before, old), after)]
        if not self.layout.objects.has_changed(before, after):
            return []
        return [prop for prop in applying if not prop.holds(name, before, after)]


def former_node(state: LiveState, frozen: Any) -> Any:
    if frozen.is_thawable:
        return thaw(frozen.form, state.live.definition.references)
    # The snapshot cannot be restored, so build a second node by replaying all its inputs.
    twin = copy(state)
    twin.live = copy(state.live)
    twin.spoil()
    return twin.restore()
