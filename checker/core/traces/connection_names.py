"""Give each tcp connection of a trace one name.

States and handlers use each node's own numbers, which differ between the ends of a connection, and
are reused. A trace instead counts its connections from 0, in the order in which they open.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from typing import NamedTuple, Protocol

from roamcheck.model.compiler.execution import Event
from roamcheck.model.interface import Model, State, Step
from roamcheck.nodes.handler_code import handler_code
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import CONNECTION_EVENTS
from roamcheck.nodes.records import record
from roamcheck.nodes.runtime import runtime_of
from roamcheck.nodes.segments import Post
from roamcheck.nodes.sends import Close
from roamcheck.nodes.snapshot import node_class

from .links import ConnectionEnd, LinkSlots

End = tuple[str, str, int]  # a node, its peer, and the node's own number for the connection


class Transition(Protocol):
    """The part of a `TraceStep` that shows which connections it opens."""

    @property
    def step(self) -> Step: ...

    @property
    def model(self) -> Model: ...

    @property
    def events(self) -> Sequence[Event]: ...

    @property
    def before(self) -> State: ...

    @property
    def after(self) -> State: ...


class Learned(NamedTuple):
    """The end of a connection, before and after its node learns of it."""

    provisional: End
    end: End


@record(frozen=True, slots=True)
class ConnectionNames:
    """The names at one position of a trace. A number that is free keeps its last name."""

    by_end: Mapping[End, int] = field(default_factory=dict)
    readers: frozenset[str] = frozenset()  # the nodes whose handlers get their own numbers

    @staticmethod
    def initially(model: Model, state: State) -> ConnectionNames:
        """Name the initial links, of which two nodes have at most one."""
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

    def after(self, step: Transition) -> ConnectionNames:
        """Return the names after a step. They stay `UNNAMED` outside a trace over tcp."""
        if self is UNNAMED:
            return self
        by_end = dict(self.by_end)
        if learned := learned_end(step):
            by_end[learned.end] = by_end[learned.provisional]
        for ends in opened_connections(step):
            by_end |= dict.fromkeys(ends, max(by_end.values(), default=-1) + 1)
        return replace(self, by_end=by_end)

    def name(self, node: str, peer: str, number: int) -> int:
        """Return the name of a node's connection. Outside a trace, that is the node's number."""
        return self.by_end.get((node, peer, number), number)

    def ends(self, slots: LinkSlots, state: State) -> list[tuple[ConnectionEnd, int]]:
        """Return each end of each connection in the state, with its name."""
        return [
            (end, self.name(end.node, end.peer, end.number)) for end in slots.connections(state)
        ]

    def aside(self, node: str, peer: str, number: int, *, always: bool = False) -> str:
        """Return the node's own number as a remark, if it differs and can be in its state."""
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
    if runtime_of(kind).uses_sockets:  # only its kernel sees them
        return False
    codes = filter(None, (handler_code(kind, event) for event in CONNECTION_EVENTS))
    return any(
        "connection" in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        for code in codes
    )


def connection_calls(events: Sequence[Event]) -> Iterator[tuple[str, End]]:
    """Yield each handler that a step calls for a connection, with the end at which it runs."""
    number = None
    for node, event, arguments in events:
        if number is not None:
            yield event, (node, arguments[0], number)
        # The event "connection" precedes the call to which it belongs.
        number = arguments[0] if event == "connection" else None


def announced_ends(step: Transition) -> list[End]:
    return [end for event, end in connection_calls(step.events) if event in ("link_up", "opened")]


def learned_end(step: Transition) -> Learned | None:
    """Return the end that gets its number in this step, although its connection opened earlier."""
    if step.step.action != "learn" or not (announced := announced_ends(step)):
        return None
    before, after = map(LinkSlots.of(step.model).unknown_ends, (step.before, step.after))
    (provisional,) = {*before} - {*after}
    return Learned(provisional, announced[0])


def served_request(step: Transition) -> Post | Close | None:
    """Return the request of a program that a step serves, if it serves one."""
    return next((arguments[0] for _, event, arguments in step.events if event == "served"), None)


def dialled_ends(step: Transition) -> list[End]:
    """Return the dialler's end and the other, if the step opens a connection for a program."""
    request = served_request(step)
    if not isinstance(request, Post) or request.segment.kind != "connect":
        return []
    node = dict(step.step.arguments)["node"]
    peer = request.other
    for name, event, arguments in step.events:
        if (name, event) == (peer, "connection"):  # the number with which the peer is told
            for end in LinkSlots.of(step.model).live_ends(step.after).get((peer, node), ()):
                if end.number == arguments[0] and end.peer_number is not None:
                    return [(node, peer, end.peer_number), (peer, node, end.number)]
    return []


def opened_connections(step: Transition) -> list[list[End]]:
    """Return the ends of each connection that a step opens; it opens at most one per pair.

    States alone would not do: a step can close a connection and give its numbers to a new one.
    """
    if ends := dialled_ends(step):
        return [ends]
    if step.step.action == "learn" or not (announced := announced_ends(step)):
        return []
    before, after = map(LinkSlots.of(step.model).unknown_ends, (step.before, step.after))
    by_pair: dict[frozenset[str], list[End]] = {}
    for end in (*announced, *(end for end in after if end not in before)):
        by_pair.setdefault(frozenset(end[:2]), []).append(end)
    return [*by_pair.values()]
