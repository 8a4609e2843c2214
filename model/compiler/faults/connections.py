"""Send messages over a model's TCP connections, and end those connections, within one step.

A node *knows* a connection from `link_up` or `opened` until `link_down`. For that time it has an
`End` with its own number for the connection, and counts as linked to the peer. `tcp.py` lists the
slots.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import product
from typing import NamedTuple, Self

from roamcheck.model.compiler.channels import End, Ended
from roamcheck.model.compiler.dialling import without_close
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import Channel, lane_slot
from roamcheck.nodes.learned import Learned, RebuildWith, grown
from roamcheck.nodes.recording import LINK_DOWN
from roamcheck.nodes.sends import DISCARDED


class Connection(NamedTuple):
    """A live connection, as seen from `node`. A node's number is negative until it learns of it."""

    node: str
    other: str
    number: int
    peer_number: int

    def reversed(self) -> Connection:
        return Connection(self.other, self.node, self.peer_number, self.number)


class ConnectionExecution(StepExecution):
    """A step in progress over `transport="tcp"`, with the operations on existing connections."""

    # ---- what a node knows -----------------------------------------------------------------------

    def require_lanes(self, count: int = 2) -> None:
        """Request a rebuild unless two nodes can have this many live connections."""
        if count > self.layout.lanes:
            room = grown(self.layout.learned.parallel_connections, count)
            raise RebuildWith(Learned(parallel_connections=room))

    def ends(self, node: str, other: str) -> tuple[End, ...]:
        """Return the node's ends of its connections to `other`, in the order it learned of them."""
        if self.layout.lanes > 1:
            return self.values["ends", node, other]  # type: ignore[no-any-return]
        # With one lane there is at most one end, which is derived from other slots.
        if (number := self.values["live", node, other]) is not None:
            return (End(number, self.values["live", other, node]),)
        is_linked = self.values[node].linked(other)
        return (End(self.values["ended", other, node][-1].number, None),) if is_linked else ()

    def set_ends(self, node: str, other: str, ends: Iterable[End]) -> None:
        """Store the node's ends, and update its "live" slot and its link to `other` to match."""
        ends = tuple(ends)
        live = [end.number for end in ends if end.peer_number is not None]
        self.require_lanes(len(live))
        self.values["live", node, other] = live[0] if live else None
        if self.layout.lanes > 1:
            self.values["ends", node, other] = ends
        # A step that only ends a connection need not read the node, which stays linked.
        state = self.values.get(node)
        if state is not None and state.linked(other) != bool(ends):
            self.values[node] = state.with_link(other) if ends else state.without_link(other)

    def connections(self, node: str, other: str) -> list[Connection]:
        """Return the live connections between two nodes, even if only one node knows of them."""
        if self.layout.lanes == 1:
            number = self.values["live", node, other]
            peer_number = self.values["live", other, node]
            return [] if number is None else [Connection(node, other, number, peer_number)]
        known = [
            Connection(node, other, end.number, end.peer_number)
            for end in self.ends(node, other)
            if end.peer_number is not None
        ]
        unknown = [
            Connection(node, other, end.peer_number, end.number)
            for end in self.ends(other, node)
            if end.peer_number is not None and end.peer_number < 0
        ]
        return [*known, *unknown]

    def is_live(self, node: str, other: str) -> bool:
        return node == other or self.values["live", node, other] is not None

    # ---- messages --------------------------------------------------------------------------------

    def has_traffic(self, channel: Channel) -> bool:
        """Return whether a live or ended connection has messages that no partition holds back."""
        queues = [self.values[name] for name in self.layout.lane_slots(channel)]
        queues += [each.messages for each in self.values["ended", *channel]]
        return any(queues) and not self.values.get(("blocked", *channel))

    def put_on_channel(self, channel: Channel, message: object, connection: int | None) -> None:
        lane = self.lane(*channel, connection)
        if lane is None:  # as on a socket, a send on a connection that has ended vanishes
            self.layout.on_disturbed(LINK_DOWN, *channel)
            self.events.append((channel[0], DISCARDED, (channel[1], message)))
        else:
            self.append(lane_slot(channel, lane), message)

    def lane(self, node: str, other: str, number: int | None) -> int | None:
        """Return the lane of connection `number` (by default the newest), or None if it ended."""
        if node == other:
            return 0 if number is None else None
        if self.layout.lanes == 1:  # a step that sends does not read the peer's slots
            live = self.values["live", node, other]
            return 0 if live is not None and number in (None, live) else None
        ends = self.ends(node, other)
        number = ends[-1].number if number is None else number
        numbers = [end.number for end in ends if end.peer_number is not None]
        return numbers.index(number) if number in numbers else None

    def take_message(self, channel: Channel, connection: Ended) -> None:
        """Remove the first surviving message of an ended connection."""
        self.values["ended", *channel] = tuple(
            replace(each, messages=each.messages[1:]) if each is connection else each
            for each in self.values["ended", *channel]
        )

    # ---- ending ----------------------------------------------------------------------------------

    def expiring(self, a: str, b: str) -> list[Connection]:
        """Return the connections that time out if a partition lasts."""
        return self.connections(a, b)

    def end_connections(
        self, ending: Sequence[Connection], has_left: bool, is_graceful: bool = False
    ) -> Iterator[Self]:
        """End live connections. Yield a branch for each choice of the messages that survive.

        In each direction, any prefix of the messages in flight may survive, or all of them if
        `is_graceful`. With `has_left`, each connection's `node` reads no more messages. Call this
        before any handler runs in the step, because the remaining connections change lanes.
        """
        directions = []
        options = []
        for connection in ending:
            sides = [connection] if has_left else [connection, connection.reversed()]
            for side, messages in zip(sides, self.vacate_lanes(connection), strict=False):
                directions.append((side.node, side.other))
                options.append(self.remnants(side, messages, has_left, is_graceful))
        for survivors in product(*options):
            branch = self.fork()
            for (u, v), ended in zip(directions, survivors, strict=True):
                branch.set_ended(u, v, [*branch.values["ended", u, v], ended])
            yield branch

    def remnants(
        self, side: Connection, messages: tuple[object, ...], has_left: bool, is_graceful: bool
    ) -> list[Ended]:
        """Return one `Ended` for each possible set of survivors among `side.node`'s `messages`.

        Any prefix may survive. After a graceful close, all messages do.
        """
        shortest = len(messages) if is_graceful else 0
        lengths = range(len(messages), shortest - 1, -1)
        return [Ended(side.peer_number, messages[:length]) for length in lengths]

    def vacate_lanes(self, connection: Connection) -> list[tuple[object, ...]]:
        """Mark a connection as ended, and return the messages in flight from `node` and `other`."""
        sides = connection, connection.reversed()
        # Read both nodes' ends before writing any: with one lane, each depends on both nodes'
        # slots.
        all_ends = [self.ends(side.node, side.other) for side in sides]
        in_flight = []
        for (node, other, number, _), ends in zip(sides, all_ends, strict=True):
            numbers = [end.number for end in ends if end.peer_number is not None]
            names = self.layout.lane_slots((node, other))
            queues = [self.values.get(name, ()) for name in names]
            in_flight.append(queues.pop(numbers.index(number)) if number in numbers else ())
            self.values |= zip(names, [*queues, ()], strict=False)
            if in_flight[-1]:
                self.layout.on_disturbed(LINK_DOWN, node, other)
            marked = (End(number, None) if end.number == number else end for end in ends)
            self.set_ends(node, other, marked)
        return in_flight

    def set_ended(self, sender: str, receiver: str, ended: list[Ended]) -> None:
        """Store the connections whose end the receiver has not noticed."""
        # Sort them, so that their order does not tell states apart. With one lane, keep the order,
        # since it shows which connection is the newest.
        if self.layout.lanes > 1:
            ended = sorted(ended, key=lambda each: each.number)
        self.values["ended", sender, receiver] = tuple(ended)

    def leave(
        self, node: str, closing: Sequence[tuple[str, int]], is_graceful: bool
    ) -> Iterator[Self]:
        """Make a node drop its (peer, number) connections, and yield each branch.

        The node reads no more messages from them.
        """
        ending = [
            connection
            for other, number in closing
            for connection in self.connections(node, other)
            if connection.number == number
        ]
        for branch in self.end_connections(ending, has_left=True, is_graceful=is_graceful):
            for other, number in closing:
                branch.release(node, other, number)
            yield branch

    def release(self, node: str, other: str, number: int) -> None:
        """Free the node's number for a connection that has ended."""
        ended = self.values["ended", other, node]
        self.values["ended", other, node] = tuple([e for e in ended if e.number != number])
        if self.layout.lanes > 1:
            self.set_ends(node, other, [e for e in self.ends(node, other) if e.number != number])
            # A pending `Close` must not hit the next connection that gets this number.
            if (requests := ("wish", node, "")) in self.values:
                self.values[requests] = without_close(self.values[requests], other, number)
        # The newest connection is the last ended one, or else the one that the node is closing.
        elif not self.is_live(node, other) and number not in [e.number for e in ended[:-1]]:
            self.set_ends(node, other, ())

    def notice(self, node: str, other: str, connection: Ended) -> Iterator[StepExecution]:
        """Call `link_down` for an ended connection, and yield each resulting branch."""
        self.release(node, other, connection.number)
        self.call(node, "link_down", other, connection=connection.number)
        yield self

    def numbers(self, node: str, other: str) -> list[int]:
        """Return the numbers of the node's live connections, then those of its ended ones."""
        live = [connection.number for connection in self.connections(node, other)]
        return [*live, *(each.number for each in self.values["ended", other, node])]

    def crash(self, name: str) -> Iterator[StepExecution]:
        """End all of a node's connections, then stop it. Its peers notice that later."""
        # Look for the node's connections in both `values` and the layout. A random run omits empty
        # slots from `values`, and a deployed node has slots that its layout lacks.
        slots = (("live", name, other) for other in self.layout.nodes)
        peers = [slot[-1] for slot in slots if slot in self.values or slot in self.layout.slot]
        closing = [(other, number) for other in peers for number in self.numbers(name, other)]
        for branch in self.leave(name, closing, is_graceful=False):
            branch.values |= {("opening", other, name): () for other in peers}
            yield from StepExecution.crash(branch, name)
