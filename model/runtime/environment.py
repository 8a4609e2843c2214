"""Decide which moves are possible in a simulated or real run.

The driver tracks the environment's state, the remaining budgets of moves and faults, and which
links each node believes to be up. It never sees the nodes' own states.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from roamcheck.model.compiler.layout import BUDGET, ENVIRONMENT_SLOT, Channel, NodeLayout, SlotName
from roamcheck.model.interface import Disabled
from roamcheck.model.network import Change

from .connections import ConnectionPlan, ConnectionTable
from .faults import FaultState
from .moves import RuntimeMove

MAX_OPTIONAL_MOVES = 10  # optional moves and faults per run
MAX_ACTIONS = 50  # application actions per run


class Environment:
    """The driver's view of a run: links, crashed nodes, environment state and remaining budget."""

    def __init__(
        self, layout: NodeLayout, slots: Mapping[SlotName, Any], nodes: Iterable[str]
    ) -> None:
        """Start from `slots`, the initial state by slot name, and track the named `nodes`.

        `ground` is the environment's own state, which only moves read and write. `half_open_ends`
        holds the pairs (node, peer) in which the node has yet to notice that its link is down.
        `history` lists the moves played so far.
        """
        self.layout = layout
        self.ground = slots.get(ENVIRONMENT_SLOT)
        self.initial_budget = slots.get(BUDGET)
        # By node, the peers that it believes itself linked to.
        self.links = {node: {*slots[node].links} - {node} for node in nodes}
        self.down = set[str]()  # the crashed nodes
        self.half_open_ends = set[Channel]()
        # By node, whether it offers an application action.
        self.has_actions: dict[str, bool] = {}  # as each node last reported
        self.history: list[RuntimeMove] = []
        self.budget = self.initial_budget  # what remains after `history`
        self.faults = FaultState(layout)

    def effect_of(self, move: RuntimeMove) -> Any:
        """Return the move's effect in the current state, or None if it is disabled.

        A move is disabled by the limits on a run, by its budget, or by its own function. That
        function receives the environment state (`ground`), or a node's neighbours, or None if the
        acting node has crashed.
        """
        if (
            move.is_optional
            and sum(past.is_optional for past in self.history) >= MAX_OPTIONAL_MOVES
        ):
            return None
        if move.is_action and (
            not self.has_actions.get(move.actor)
            or sum(past.is_action for past in self.history) >= MAX_ACTIONS
        ):
            return None
        if move.cost is not None and isinstance(move.cost(self.budget), Disabled):
            return None
        argument = self.ground
        if move.input_slot != ENVIRONMENT_SLOT:
            argument = (
                None if move.actor in self.down else frozenset(self.links[str(move.input_slot)])
            )
        change = move.effect(argument)
        # A string is the reason why the move is disabled.
        if isinstance(change, str) or not self.faults.allows(change, move.fault):
            return None
        # A change that touches nodes or links is possible only if they are ready for it.
        if isinstance(change, Change) and change != Change(environment=change.environment):
            if not self.down.isdisjoint(change.required_nodes):
                return None
            # A fault that is a `Change` always cuts one link, which must still be up.
            if move.fault:
                return change if self.is_live(*change.cuts[0]) else None
            return None if self.must_wait(change, move.awaited_ends) else change
        return change

    def is_live(self, u: str, v: str) -> bool:
        """Return whether two nodes share a link that has not failed."""
        is_linked = v in self.links[u] and u in self.links.get(v, ())
        return is_linked and self.half_open_ends.isdisjoint([(u, v), (v, u)])

    def unreachable_from(self, node: str) -> set[str]:
        """Return the crashed nodes, and those that a partition separates from this one."""
        return self.down | {other for other in self.links if self.faults.separates(node, other)}

    def must_wait(self, change: Change, ends: Sequence[Channel] | None = None) -> bool:
        """Return whether one of the (node, peer) `ends` has yet to notice a failed link.

        `ends` defaults to both ends of each link that the change closes or opens.
        """
        if ends is None:
            ends = [end for u, v, *_ in (*change.falls, *change.opens) for end in ((u, v), (v, u))]
        return not self.half_open_ends.isdisjoint(ends)

    def record(self, move: RuntimeMove) -> None:
        """Record that a move has happened, and pay its cost."""
        self.history.append(move)
        self.budget = self.budget if move.cost is None else move.cost(self.budget)

    def undo(self, move: RuntimeMove) -> None:
        """Take back the latest play of `move` and refund its cost, since a node has postponed
        it.
        """
        history = self.history
        self.history = []
        self.budget = self.initial_budget
        del history[max(index for index, other in enumerate(history) if other is move)]
        for other in history:  # costs have no inverse, so pay the others again
            self.record(other)

    def apply_change(self, change: Change) -> tuple[list[Channel], list[Channel]]:
        """Apply `change` to the links. Return (failed links, ends that notice the failure later).

        An end is (node, peer). In `falls` the first node drops the link at once, whereas `cuts`
        fail without either end acting. `parts` close at both ends. `opens` and `meets` come up.
        """
        falls = [(u, v) for u, v in change.falls if v in self.links[u]]
        _, later = self.layout.split_by_detection(falls, change.cuts)
        self.half_open_ends |= {*later}
        for node, other in [*falls, *change.parts, *((v, u) for u, v in change.parts)]:
            self.links[node].discard(other)
        for u, v, *_ in (*change.opens, *change.meets):
            self.links[u].add(v)
            self.links[v].add(u)
        return [*falls, *change.cuts], later

    def record_detection(self, node: str, other: str) -> None:
        """Record that a node has detected the loss of its link to `other`."""
        self.half_open_ends.discard((node, other))
        self.links[node].discard(other)


class TcpEnvironment(Environment):
    """The driver's view of a run over TCP, where a `ConnectionTable` determines the links."""

    def __init__(
        self, layout: NodeLayout, slots: Mapping[SlotName, Any], nodes: Iterable[str]
    ) -> None:
        super().__init__(layout, slots, nodes)
        self.table = ConnectionTable(layout, slots)

    def is_live(self, u: str, v: str) -> bool:
        return bool(self.table.live(u, v))

    def must_wait(self, change: Change, ends: Sequence[Channel] | None = None) -> bool:
        """Return whether the change must wait before it opens a connection.

        It waits while the peer is unreachable, or an earlier attempt has no answer yet.
        """
        return any(
            self.table.begin_step(self.unreachable_from(dialler)).pending_detection(change)
            for dialler, *_ in change.opens
        )

    def commit(self, plan: ConnectionPlan) -> None:
        self.table.commit(plan)
        self.links = {node: self.table.links(node) for node in self.links}

    def release(self, node: str, other: str, number: int) -> None:
        """Record that a node has noticed the end of a connection."""
        self.table.release(node, other, number)
        self.links[node] = self.table.links(node)


def local_change(change: Change, falls: Sequence[Channel], node: str) -> Change:
    """Return the part of a change that concerns one node. `falls` lists the links that went down.

    An entry of a `Change` concerns the node that it names first. `opens`, `meets` and `parts`
    change both ends of a link, so they concern the second node too.
    """
    return Change(
        falls=tuple(pair for pair in change.falls if pair[0] == node and pair in falls),
        opens=tuple(entry for entry in change.opens if node in entry[:2]),
        tells=tuple(entry for entry in change.tells if entry[0] == node),
        forgets=tuple(name for name in change.forgets if name == node),
        follows=tuple(entry for entry in change.follows if entry[0] == node),
        meets=tuple(pair for pair in change.meets if node in pair),
        parts=tuple(pair for pair in change.parts if node in pair),
        failed_opens=tuple(pair for pair in change.failed_opens if pair[0] == node),
    )
