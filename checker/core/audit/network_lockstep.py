"""Compare the nodes of a user's network with the search's snapshots of them, step by step.

This is part of the audit, which tests a finished search against random executions. Those run on
live nodes (`checker/core/live/`). Each live node must equal a copy restored from the search's
snapshot, and have the same timers and actions.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.networks import NetworkExecutor
from roamcheck.checker.core.live.structure import Comparison, Difference, Shape, shape_of, short
from roamcheck.checker.engines.memoized.memo_tables import MemoTables, Row
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.checker.hooks import CheckerHooks
from roamcheck.model.compiler.layout import BUDGET
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Property, PropertyKind, State
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.snapshot import Packet, is_snapshot, unpack
from roamcheck.nodes.values.identity import ExactTuple
lazy from roamcheck.checker.core.live.live_nodes import LiveState

from .lockstep import Claims, Disagrees, Lockstep, Position

LIVENESS_KINDS = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO)


class NetworkLockstep(Lockstep):
    """A `Lockstep` that also compares nodes. `compiler` must have built the search's model."""

    executor: NetworkExecutor
    # Whether to cache the nodes restored from snapshots. A replay turns this off, since it sees
    # each state once. Without the cache, an asyncio program is inspected in place, and can be
    # reused for the next state.
    keeps_copies = True

    def __init__(
        self,
        executor: NetworkExecutor,
        tables: MemoTables,
        memos: PredicateMemos,
        claims: Claims,
        compiler: NetworkCompiler,
    ) -> None:
        self.compiler = compiler
        self.shapes: Callable[[Any], Shape] = shape_of
        super().__init__(executor, tables, memos, claims)
        self.names = [*compiler.nodes]  # the nodes occupy the first slots
        self.thawed: dict[Any, Any] = {}  # restored copies by snapshot, used only to compare
        self.current: dict[object, Any] = {}  # the snapshot of each node's current `LiveState`
        self.last_row: Row = ()
        # If timeouts count as moves, take the number of remaining moves from the search. A timeout
        # counts only if it changes something, and live nodes cannot tell whether it did.
        self.borrowed_slot = compiler.slot[BUDGET] if compiler.net.counts_timeouts else None
        if executor.objects is not None:
            executor.objects.on_rebuild = self.require_repeated

    @staticmethod
    def executor_class() -> type[NetworkExecutor]:
        return NetworkExecutor

    def is_comparable(self, prop: Property) -> bool:
        # Skip liveness properties if nodes change class, since that changes what is demanded.
        if prop.kind in LIVENESS_KINDS and self.compiler.changing_nodes:
            return False
        return prop.name in self.executor.direct

    def follow(self, before: Position | None, state: State, rows: Any) -> Position:
        objects = self.executor.objects
        if objects is not None and (damage := objects.wire.damage) is not None:
            raise Disagrees(damage._replace(subject=f"the copy of {damage.subject}"))
        position = super().follow(before, state, rows)
        if (slot := self.borrowed_slot) is None:
            return position
        budget = self.tables.values[position.row[slot]]
        return position._replace(state=ExactTuple((*state[:slot], budget, *state[slot + 1 :])))

    def visit(self, position: Position, may_go_on: bool) -> Position | None:
        state, row = position
        nodes: list[tuple[Any, Any]] = [
            (state[slot], self.tables.values[row[slot]]) for slot in range(len(self.names))
        ]
        if self.executor.objects is not None:
            self.current = {a.node: b.node for a, b in nodes if is_snapshot(a.node)}
        for slot, (live, searched) in enumerate(nodes):
            if len(self.execution) == 1 or row[slot] != self.last_row[slot]:
                self.compare_queries(self.names[slot], live, searched)
        self.last_row = row
        return super().visit(position, may_go_on)

    def compare_queries(self, name: str, live: NodeState, searched: NodeState) -> None:
        """Compare the timers and the actions that a node offers on the two sides.

        Comparing enabled steps is not enough, since one step serves several timers or actions.
        """
        layout = self.executor.layout
        subject = f"the timers of {name}"
        # Ask the search first: only it reports an exception as a `HandlerError`.
        expected = self.searched(subject, lambda: dict(self.compiler.timers(searched)))
        timers = self.executed(subject, lambda: layout.timers(live))
        if timers != expected:
            self.disagree(subject, short.repr(timers), short.repr(expected))
        subject = f"the actions of {name}"
        listed = self.searched(subject, lambda: self.compiler.actions(searched))
        actions = self.executed(subject, lambda: layout.actions(live))
        # The search lists the actions of every set order, so it may have more.
        for action in actions:
            if next(Comparison(has_sharing=False).matches(action, listed), None) is None:
                if self.claims.skipped_orders():
                    raise Unrepeatable
                self.disagree(subject, f"include {unpack(action)!r}", repr([*listed]))

    def compare_slot(self, slot: int, live: Any, value_id: int) -> Difference | None:
        if slot == self.borrowed_slot:
            return None
        if slot >= len(self.names):
            if is_same_channel(live, self.tables.values[value_id]):
                return None
            return super().compare_slot(slot, live, value_id)
        name = self.names[slot]
        searched: Any = self.tables.values[value_id]
        # Without a latency, `clocks` only tracks fairness, which the executor does not do.
        for part in ("up", "links", "clocks")[: 2 if self.compiler.net.latency is None else 3]:
            mine, theirs = getattr(live, part), getattr(searched, part)
            if mine != theirs:
                return Difference(f"{name} ({part})", short.repr(mine), short.repr(theirs))
        if is_snapshot(live.node):
            return self.compare_object(name, live.node, searched.node)
        return Comparison(has_sharing=False).difference(name, live.node, searched.node)

    def compare_object(self, name: str, live: Any, snapshot: Any) -> Difference | None:
        if snapshot.has_failed:
            return Difference(name, "has not raised", "has raised an exception")
        if not self.keeps_copies:
            copy = self.searched(name, snapshot.variants[0].peek)
        elif snapshot in self.thawed:
            copy = self.thawed[snapshot]
        else:
            copy = self.thawed[snapshot] = self.searched(name, snapshot.restore)
        ignore = live.live.definition.kind.ignore
        comparison = Comparison(
            ignore, has_order=not snapshot.is_merged, shapes=self.shapes, are_alike=self.are_alike
        )
        found = comparison.difference(name, live.restore(), copy)
        if found is not None:
            return found
        # Compare the timers too, since two outcomes may differ in nothing else.
        timers, expected = live.live.timers, dict(snapshot.variants[0].timers)
        if timers != expected:
            return Difference(f"the timers of {name}", short.repr(timers), short.repr(expected))
        return None

    def are_alike(self, live: Any, searched: Any) -> bool:
        """Return whether two classes, or instances of two classes, count as the same."""
        return False

    def require_repeated(self, live: LiveState) -> None:
        """Abandon the execution if a node, rebuilt from its inputs, differs from the original.

        That is no fault of the search: the order of a set of objects depends on their addresses.
        """
        if live in self.current and self.compare_object(live.name, live, self.current[live]):
            live.spoil()
            raise Unrepeatable


def lockstep_of(runtime: Runtime) -> type[NetworkLockstep]:
    """Return the class that compares the live nodes of a `Runtime` with those of a search."""
    return CheckerHooks.of(runtime).lockstep(NetworkLockstep)


def is_same_channel(live: Any, searched: Any) -> bool:
    """Cheaply test whether two channels hold the same messages. False means "unknown".

    Equal digests suffice, since each serialized message was compared with its original when sent.
    """
    if type(live) is not tuple or type(searched) is not tuple or len(live) != len(searched):
        return False
    return all(
        a is b or (isinstance(a, Packet) and a == b) for a, b in zip(live, searched, strict=True)
    )
