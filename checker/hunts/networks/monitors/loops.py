"""Notice a routing loop in the step that closes it, however large the network is.

The property `acyclic` reads all nodes, which is slow. Among 200 nodes it would be called only once
in 200 steps, and miss most loops. But a new loop must pass through a node whose next hop has just
changed. So this module stores all next hops, updates those of the changed nodes, and follows the
hops from there, separately for each destination.

If it suspects a loop, the property is called at once, and gives the verdict.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from itertools import compress, count
from operator import ne
from typing import Any

from roamcheck.checker.hunts.networks.sparse.slots import SparseState
from roamcheck.model.acyclic import NextHop, acyclic_parts, find_cycle, hops_of, takes_destination
from roamcheck.model.compiler.predicates.properties import PropertyCaller, hop_listener
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.calls.built_sets import LiveOrders
from roamcheck.nodes.errors import ModelError

from .properties import Part, WatchedProperty

Hops = str | tuple[str, ...] | None
SINGLE_HOPS = frozenset({str, type(None)})


class LoopWatch:
    """The next hops of one `acyclic` property, during one run."""

    def __init__(self, prop: WatchedProperty, next_hop: NextHop) -> None:
        self.prop = prop
        # By node, its next hops: one entry per destination, or a single entry without destinations.
        self.hops: dict[str, list[Hops]] = {}
        self.has_seen_all = True  # false once a node could not be asked
        self.seen = LiveOrders(repr)
        has_destination = takes_destination(next_hop)
        on_hop = hop_listener(prop.layout, prop.func)  # the property itself may never be called

        def store(name: str, node: Any) -> bool:
            row: list[Any]
            if has_destination:
                row = [None if each == name else next_hop(node, each) for each in prop.names]
            else:
                row = [next_hop(node)]
            # Several hops are copied, since they may be in a list that the node goes on to change.
            if not SINGLE_HOPS.issuperset(map(type, row)):
                row = [hops_of(result) for result in row]
            if on_hop and any(row):
                on_hop()
            self.hops[name] = row
            return True

        self.store = PropertyCaller(prop.layout, store, prop.kind).call

    def suspects(self, state: SparseState, changed: Collection[Part]) -> bool:
        """Return whether the property may have become false in this step."""
        if not self.has_seen_all:
            return False
        if not self.hops:
            self.has_seen_all = all(self.ask(state, name) for name in self.prop.names)
            return not self.has_seen_all or self.any_goes_astray()
        if not any(map(self.hops.__contains__, changed)):
            return False
        names: Any = filter(self.hops.__contains__, changed)
        before = {name: self.hops[name] for name in names}
        self.has_seen_all = all(self.ask(state, name) for name in before)
        if not self.has_seen_all:
            return True
        return any(
            self.goes_astray(name, column)
            for name, row in before.items()
            if row != self.hops[name]
            for column in compress(count(), map(ne, row, self.hops[name]))
        )

    def ask(self, state: SparseState, name: str) -> bool:
        """Store a node's next hops, and return whether that has worked."""
        borrower = self.prop.borrower
        with borrower:
            node = borrower.argument(state[name].node)
            try:
                is_stored = self.seen.run(self.store, {"name": name, "node": node}) is True
                return is_stored and not self.seen.loops  # the property tries a set's other orders
            except Exception:
                # Fall back on calling the property, which will report any error. Reading a clock
                # also raises here. That is useful, since hops that depend on a clock can change
                # without a step.
                return False

    def any_goes_astray(self) -> bool:
        """Return whether any destination's hops form a loop, or lead to an unknown node.

        Each destination is searched once. A walk from every entry would take cubic time on a line.
        """
        columns = zip(*self.hops.values(), strict=True)
        try:
            return any(find_cycle(dict(zip(self.hops, each, strict=True))) for each in columns)
        except ModelError:
            return True

    def goes_astray(self, start: str, column: int) -> bool:
        """Return whether the hops from a node lead back to it, or to a name that is no node's."""
        pending = [*hops_of(self.hops[start][column])]
        seen = set()
        while pending:
            name = pending.pop()
            if name == start or name not in self.hops:
                return True
            if name not in seen:
                seen.add(name)
                pending += hops_of(self.hops[name][column])
        return False


def loop_watches(properties: Iterable[WatchedProperty]) -> list[LoopWatch]:
    """Return a watch for each `acyclic` invariant that can be called without purity checks."""
    return [
        LoopWatch(prop, parts[0])
        for prop in properties
        if prop.kind is PropertyKind.EVERY_STATE
        if not prop.is_guarded and prop.analysis.identity is None
        if (parts := acyclic_parts(prop.func))
    ]
