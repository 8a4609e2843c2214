"""Give each tcp connection of a trace one name.

States and handlers use each node's own numbers, which differ between the ends of a connection, and
are reused. A trace instead counts its connections from 0, in the order in which they open.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import field, replace

from roamcheck.model.interface import Model, State
from roamcheck.nodes.analysis.connection_parameter import connection_passing
from roamcheck.nodes.handlers import has_user_method
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import CONNECTION_EVENTS
from roamcheck.nodes.snapshot import node_class
from roamcheck.nodes.support.records import record

from .links import ConnectionEnd, LinkSlots, Transition
lazy from .connection_events import End, learned_end


@record(frozen=True, slots=True)
class ConnectionNames:
    """The connections' names at one point of a trace.

    A node's number keeps its name after the connection closes, until the number is reused.
    """

    by_end: Mapping[End, int] = field(default_factory=dict)
    readers: frozenset[str] = frozenset()  # nodes whose handlers take a `connection` parameter

    @staticmethod
    def initially(model: Model, state: State) -> ConnectionNames:
        """Name the connections of the initial state. Each pair of nodes has at most one."""
        links: dict[frozenset[str], int] = {}
        by_end = {
            (node, peer, number): links.setdefault(frozenset((node, peer)), len(links))
            for node, peer, number, _ in LinkSlots.of(model).connections(state)
        }
        readers = frozenset(
            spec.name
            for spec, value in zip(model.layout.slots, state, strict=True)
            if isinstance(value, NodeState) and reads_numbers(node_class(value.node))
        )
        return ConnectionNames(by_end, readers)

    def after(self, step: Transition, opened: Iterable[list[End]]) -> ConnectionNames:
        """Return the names after a step. `opened` has the ends of each new connection."""
        by_end = dict(self.by_end)
        if learned := learned_end(step):
            by_end[learned.end] = by_end[learned.provisional]
        for ends in opened:
            by_end |= dict.fromkeys(ends, max(by_end.values(), default=-1) + 1)
        return replace(self, by_end=by_end)

    def name(self, node: str, peer: str, number: int) -> int:
        """Return the name of a node's connection, or the node's own number if it has no name."""
        return self.by_end.get((node, peer, number), number)

    def ends(self, slots: LinkSlots, state: State) -> list[tuple[ConnectionEnd, int]]:
        """Return each end of each connection in the state, with its name."""
        return [
            (end, self.name(end.node, end.peer, end.number)) for end in slots.connections(state)
        ]

    def aside(self, node: str, peer: str, number: int, *, always: bool = False) -> str:
        """Return a remark such as " (b calls it 0)" if the node's number differs from the name.

        Unless `always`, the remark is made only for nodes whose handlers see their numbers.
        """
        matters = number >= 0 and (always or node in self.readers)
        differs = self.name(node, peer, number) != number
        return f" ({node} calls it {number})" if matters and differs else ""

    def text(self, node: str, peer: str, number: int, *, always: bool = False) -> str:
        """Return a phrase such as "connection 2 (b calls it 0)"."""
        aside = self.aside(node, peer, number, always=always)
        return f"connection {self.name(node, peer, number)}{aside}"


UNNAMED = ConnectionNames()


def reads_numbers(kind: type) -> bool:
    """Return whether a handler of this class has the parameter `connection`."""
    events = (event for event in CONNECTION_EVENTS if has_user_method(kind, event))
    return any(connection_passing(getattr(kind, event), 0, event) for event in events)
