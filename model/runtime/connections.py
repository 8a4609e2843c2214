"""Track the TCP connections of a simulated or real run, by the same rules as the model checker.

A `ConnectionTable` runs the checker's own TCP code (`compiler/faults/tcp.py`), but holds no
messages or node states and calls no handlers. Instead, each step returns a `ConnectionPlan`, which
says what the nodes and their sockets must do.

If a driver coordinates the run, it has one table for all nodes. Otherwise each node has its own
table, and updates it from its sockets.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Self

from roamcheck.model.compiler.channels import End, Opening, payload
from roamcheck.model.compiler.dialling import Queue, Request, enqueue
from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.faults.connections import Connection
from roamcheck.model.compiler.faults.dials import TcpExecution
from roamcheck.model.compiler.layout import Channel, NodeLayout, SlotName
from roamcheck.model.network import ALL, Change
from roamcheck.nodes.interface import NodeState


class LinkCall(NamedTuple):
    """A call of `opened`, `open_failed`, `link_up` or `link_down`. It travels as a JSON array."""

    handler: str
    arguments: Sequence[Any]  # the first is the peer
    connection: int | None
    ends: Mapping[str, Sequence[int]]  # by peer, the node's connection numbers, newest last
    provisional: int | None = None  # a new connection's temporary, negative number


@dataclass(slots=True)
class ConnectionPlan:
    """What the nodes must do for one step. They do it in the order of these fields."""

    values: Mapping[SlotName, Any]  # the table's contents after the step
    severed: list[tuple[str, str, int, bool]] = field(default_factory=list)  # see `Planner`
    dials: list[Channel] = field(default_factory=list)  # (dialler, acceptor)
    calls: dict[str, list[LinkCall]] = field(default_factory=dict)  # by node


class Planner(TcpExecution):
    """A step that records its effects on nodes and sockets in `events`, and calls no handlers.

    A "sever" event stands for (node, peer, number, is_graceful): the node's connection has ended,
    and the node has yet to notice.
    """

    def require_lanes(self, count: int = 2) -> None:
        # Make room for `count` connections per pair. The table stores no messages, so unlike the
        # checker it need not rebuild the model for the extra channels.
        self.layout.lanes = max(self.layout.lanes, count)

    def can_reach(self, node: str, other: str) -> bool:
        return other not in self.values["unreachable",]

    def end_connections(
        self, ending: Sequence[Connection], has_left: bool, is_graceful: bool = False
    ) -> Iterator[Self]:
        for connection in ending:
            for end in [connection.reversed(), *([] if has_left else [connection])]:
                self.events.append((end.node, "sever", (end.other, end.number, is_graceful)))
        return super().end_connections(ending, has_left, is_graceful)

    def connect(self, node: str, peer: str, *arguments: Any) -> Iterator[Self]:
        self.events.append((node, "dial", (peer,)))
        return super().connect(node, peer, *arguments)

    def announce(self, node: str, other: str, number: int, opening: Opening) -> None:
        super().announce(node, other, number, opening)
        _, _, (call,) = self.events.pop()
        self.events.append((node, "call", (call._replace(provisional=opening.number),)))

    def call(self, node: str, event: str, *arguments: Any, connection: int | None = None) -> None:
        peers = sorted(self.values[node].links - {node})
        ends = {peer: [end.number for end in self.ends(node, peer)] for peer in peers}
        self.events.append((node, "call", (LinkCall(event, arguments, connection, ends),)))


def plan_of(step: StepExecution | Outcome) -> ConnectionPlan:
    """Return the plan for a finished step: its ended connections, dials and handler calls."""
    plan = ConnectionPlan(step.values)
    for node, kind, arguments in step.events:
        if kind == "sever":
            peer, number, is_graceful = arguments
            plan.severed.append((node, peer, number, is_graceful))
        elif kind == "dial":
            plan.dials.append((node, arguments[0]))
        else:
            plan.calls.setdefault(node, []).append(*arguments)
    return plan


class ConnectionTable:
    """The connections of each node, and its pending requests to open or close one.

    A method that returns plans changes nothing. The plans are alternatives, and the caller passes
    one to `commit`. In the first plan, both ends learn of a new connection at once.
    """

    def __init__(self, layout: NodeLayout, slots: Mapping[SlotName, Any]) -> None:
        """Start from `slots`, an initial state of the model."""
        self.layout = copy(layout)
        self.layout.lanes = 2
        self.values: dict[SlotName, Any] = {}
        # An initial link is connection number 0, and counts as opened by both ends.
        initial = End(0, 0, is_counted=1 < layout.connections < ALL)
        for u in layout.nodes:
            links = slots[u].links
            self.values[u] = NodeState(None, links)
            self.values["wish", u, ""] = slots.get(("wish", u, ""), ())
            for v in layout.nodes.keys() - {u}:
                self.values["live", u, v] = 0 if v in links else None
                self.values["ends", u, v] = (initial,) if v in links else ()
                self.values["ended", u, v] = ()
                self.values["opening", u, v] = ()

    def begin_step(self, unreachable: Collection[str] = ()) -> Planner:
        step = Planner(self.layout, self.values)
        step.values["unreachable",] = unreachable
        return step

    def commit(self, plan: ConnectionPlan) -> None:
        self.values = {**plan.values}

    def links(self, node: str) -> set[str]:
        return {*self.values[node].links} - {node}

    def live(self, node: str, other: str) -> list[Connection]:
        return self.begin_step().connections(node, other)

    def requests(self, node: str) -> Queue:
        return self.values["wish", node, ""]  # type: ignore[no-any-return]

    def unaware_of(self, node: str) -> list[str]:
        """Return the peers whose new connection `node` has not learned of yet."""
        return [peer for peer in self.layout.nodes if self.values.get(("opening", peer, node))]

    # ---- what a node does by itself --------------------------------------------------------------

    def enqueue(self, node: str, requests: Iterable[Request]) -> None:
        queue = enqueue(self.requests(node), requests, self.layout.connections)
        self.values["wish", node, ""] = queue

    def release(self, node: str, other: str, number: int) -> None:
        """Record that a node has noticed the end of a connection."""
        step = self.begin_step()
        step.release(node, other, number)
        self.values = step.values

    def hang_up(self, node: str, other: str, number: int) -> None:
        """Record that `other` has closed a connection to `node`, if it was still open."""
        for connection in self.live(node, other):
            if connection.number == number:
                closing = [(node, connection.peer_number)]
                self.values = next(self.begin_step().leave(other, closing, True)).values

    # ---- plans -----------------------------------------------------------------------------------

    def serve(self, node: str, unreachable: Collection[str]) -> list[ConnectionPlan]:
        """Return the alternative plans for the node's first request to open or close a connection.

        The list is empty if there is no request, or it must wait.
        """
        if not self.requests(node):
            return []
        outcomes = self.begin_step(unreachable).serve_request(node)
        return [plan_of(outcome) for outcome in outcomes if isinstance(outcome, Outcome)]

    def learn(self, node: str, other: str) -> list[ConnectionPlan]:
        """Return the plans in which the node learns of one new connection to `other`.

        The connections that `other` has opened arrive in order, as on a listening socket.
        """
        plans = []
        openings = self.values["opening", other, node]
        oldest = {payload(item).is_dialler: item for item in reversed(openings)}
        for item in oldest.values():
            step = self.begin_step()
            step.values["opening", other, node] = tuple(e for e in openings if e is not item)
            step.learn(node, other, payload(item))
            plans.append(plan_of(step))
        return plans

    def apply(self, change: Change) -> list[ConnectionPlan]:
        """Return the plans for ending and opening the connections that `change` names."""
        return [*map(plan_of, self.begin_step().apply_change(change))]

    def disconnect(self, a: str, b: str) -> list[ConnectionPlan]:
        """Return the plans in which one connection between two nodes breaks."""
        return [*map(plan_of, self.begin_step().failures(a, b))]

    def crash(self, node: str) -> list[ConnectionPlan]:
        return [*map(plan_of, self.begin_step().crash(node))]
