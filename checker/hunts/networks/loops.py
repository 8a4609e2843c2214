"""Notice a routing loop in the step that closes it, however large the network is.

A property of `net` reads all nodes, so among 200 it is called only once in 200 steps. Most loops
are gone by then. But a new loop must pass through a node whose next hop has just changed. So it is
enough to ask the nodes that a step has changed, and to follow the stored hops from there.

This only says when to call the property, which still gives the verdict.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from roamcheck.checker.core.live.sparse_slots import SparseState
from roamcheck.model.acyclic import NextHop, acyclic_parts, hops_of
from roamcheck.model.compiler.predicates.properties import PropertyCaller
from roamcheck.model.interface import PropertyKind

from .properties import Part, WatchedProperty


class LoopWatch:
    """The next hops of one `acyclic` property, during one run."""

    def __init__(self, prop: WatchedProperty, next_hop: NextHop) -> None:
        self.prop = prop
        self.hops: dict[str, tuple[str, ...]] = {}
        self.has_seen_all = True  # false once a node could not be asked

        def store(name: str, node: Any) -> bool:
            self.hops[name] = hops_of(next_hop(node))
            return True

        self.store = PropertyCaller(prop.layout, store, prop.kind).call

    def suspects(self, state: SparseState, changed: Collection[Part]) -> bool:
        """Return whether the property may have become false in this step."""
        if not self.has_seen_all:
            return False
        names: Any = filter(self.hops.__contains__, changed) if self.hops else self.prop.names
        before = {name: self.hops.get(name) for name in names}
        self.has_seen_all = all(self.ask(state, name) for name in before)
        if not self.has_seen_all:
            return True
        return any(self.goes_astray(name) for name in before if self.hops[name] != before[name])

    def ask(self, state: SparseState, name: str) -> bool:
        """Store a node's next hops, and return whether that has worked."""
        borrower = self.prop.borrower
        with borrower:
            node = borrower.argument(state[name].node)
            try:
                return self.store({"name": name, "node": node}) is True
            except Exception:
                # The property will report an error. If it has asked for a clock instead, hops can
                # change without a step.
                return False

    def goes_astray(self, start: str) -> bool:
        """Return whether the hops from a node lead back to it, or to a name that is no node's."""
        pending = [*self.hops[start]]
        seen = set()
        while pending:
            name = pending.pop()
            if name == start or name not in self.hops:
                return True
            if name not in seen:
                seen.add(name)
                pending += self.hops[name]
        return False


def loop_watches(properties: Iterable[WatchedProperty]) -> list[LoopWatch]:
    """A function that needs the guards is only ever called through its property."""
    return [
        LoopWatch(prop, parts[0])
        for prop in properties
        if prop.kind is PropertyKind.EVERY_STATE
        if not prop.is_guarded and prop.analysis.identity is None
        if (parts := acyclic_parts(prop.func))
    ]
