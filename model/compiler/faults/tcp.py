"""Model `transport="tcp"`, by adding the slots and steps of connections.

A model begins with one lane. A search that needs more lanes rebuilds the model
(`Learned.parallel_connections`). Each node numbers its own connections.

    slot                 holds
    (u, v)               lane 0: the messages on u's oldest live connection to v
    ("live", u, v)       u's number for that connection, or None
    ("ended", u, v)      an `Ended` for each connection whose end v has not noticed: v's number for
                         it, and the messages from u that v can still read
    only with several lanes:
    ("lane k", u, v)     the messages on u's k-th oldest live connection to v
    ("ends", u, v)       an `End` for each connection that u knows, oldest first: u's number, and
                         v's number while it is live. The live ones occupy the lanes in this order
    ("opening", u, v)    an `Opening` for each connection of which v has yet to learn. Until then,
                         v's number for it is negative, in "ends" and in "ended"

A connection is older if the sender learned of it earlier, so its two directions can be in
different lanes. When it ends, the newer ones move down. Lanes add no states: the order of the
connections is part of the state anyway, since a send uses the newest.

The steps follow. A step with several outcomes has a numbered *way* for each.

    step                                 does
    deliver(from, to)                    delivers from lane 0
    deliver(from, to, lane)              delivers from a further lane
    deliver ended(from, to, connection)  delivers from an ended connection, by the receiver's number
    notice(node, of, connection)         calls `link_down`
    relink(node)                         serves a request. If its dial races with another connection
                                         (see `dials.py`), way 1 tells both ends, way 2 only the
                                         dialler, and way 3 only the acceptor
    learn(node, of)                      tells the other end: `opened` or `link_up`; a way for each
    disconnect(a, b)                     ends one connection; its ways choose which
    connection timeout(a, b)             ends all of them, except the idle ones of programs

In a step's events, each handler call on a connection follows an event "connection" with its number.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Any, ClassVar, cast

from roamcheck.model.compiler.channels import Arrival, End, Ended, is_overdue, payload
from roamcheck.model.compiler.dialling import Request, is_repeat, sends_of
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import LANE, Channel, SlotName, has_tag, lane_slot
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.compiler.steps import SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Step, StepKind, Value
from roamcheck.model.network import ALL, Network
from roamcheck.nodes.interface import Close
from roamcheck.nodes.learned import Learned, RebuildWith, grown

from .base import Append, Fault
from .dials import TcpExecution
from .disconnects import cut_accesses


def blocking_slots(a: str, b: str) -> set[tuple[str, str, str]]:
    return {("blocked", a, b), ("blocked", b, a)}


class Tcp(Fault):
    standing_slots: ClassVar[Mapping[str, Value]] = {"live": None, "ends": ()}

    def __init__(self, layout: NetworkLayout) -> None:
        super().__init__(layout)
        layout.execution_class = TcpExecution
        # With `late_accepts`, only one end may know of a connection. That needs the "opening"
        # slots, which exist only with several lanes.
        least = 2 if self.net.late_accepts else 1
        layout.lanes = max(layout.learned.parallel_connections, least)
        # `links` has each pair of nodes that can ever be connected, and `directions` has it both
        # ways.
        self.links = layout.possible_links(layout.possible_peers)
        self.directions = [end for u, v in self.links for end in ((u, v), (v, u))]
        # Steps exist for the connection numbers below this limit. A search that needs more rebuilds
        # the model.
        self.limit = layout.learned.connection_numbers

    def begin_step(self, slots: SlotValues) -> TcpExecution:
        return cast(TcpExecution, self.layout.begin_step(slots))

    @staticmethod
    def assumption(net: Network, learned: Learned) -> str:
        limit = "any number" if net.connections == ALL else f"at most {int(net.connections)}"
        return f"TCP connections, which may overlap ({limit} dialled per peer)"

    def slots(self) -> Mapping[SlotName, Value]:
        slots: dict[SlotName, Value] = {}
        for u, v in self.directions:
            # An initial link is connection number 0.
            slots["live", u, v] = 0 if v in self.layout.links[u] else None
            slots["ended", u, v] = ()
        for u, v in self.directions if self.layout.lanes > 1 else ():
            # An initial link counts as dialled by both nodes.
            initial = End(0, 0, is_counted=1 < self.net.connections < ALL)
            slots["ends", u, v] = (initial,) if v in self.layout.links[u] else ()
            slots["opening", u, v] = ()
            if self.layout.has_handler(v, "receive"):
                slots |= dict.fromkeys(self.layout.lane_slots((u, v))[1:], ())
        return slots

    def has_slot(self, tag: str, u: str, v: str) -> bool:
        return u != v and (tag in ("live", "ends", "ended", "opening") or tag.startswith(LANE))

    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Return the connection slots that a step must read to act on the direction from u to v.

        A send needs the sender's connection, and a delivery the receiver's number. To "observe" is
        to test for messages in flight. To "relink" is to open or close, which can also rewrite u's
        pending requests ("wish"), and waits for the answers to its earlier dials.
        """
        peers = self.layout.possible_peers[u]
        match purpose:
            case "handle":
                return [("ends", u, peer) for peer in peers]
            case "send":
                return [("live", u, v)]
            case "deliver":
                return [("live", v, u), ("ends", u, v)]
            case "observe":
                lanes = self.layout.lane_slots((u, v))[1:]
                return [("ended", u, v), ("blocked", u, v), *lanes]
            case "relink":
                openings = [("opening", peer, u) for peer in peers]
                return [*self.direction_slots(u, v), ("wish", u, ""), *openings]
        # A crash or restart of u touches all of its connections, and so its peers' ends.
        ends = [end for peer in peers if peer != u for end in ((u, peer), (peer, u))]
        return [name for end in ends for name in self.direction_slots(*end)]

    def direction_slots(self, u: str, v: str) -> list[SlotName]:
        """Return all slots of the direction from u to v."""
        tagged = [(tag, u, v) for tag in ("live", "ended", "ends", "opening")]
        return [*self.layout.lane_slots((u, v)), *tagged]

    def append_function(self, name: SlotName, inner: Append) -> Append:
        """Return the function that appends to a slot.

        For a queue of link requests, that function reports each `Open` that it drops as a repeat.
        """
        if not has_tag(name, "wish"):
            return inner

        def append(queue: Any, requests: tuple[Request, ...]) -> Value:
            for request in requests:
                if is_repeat(queue, request, self.net.connections):
                    for send in sends_of(request):
                        if not isinstance(send, Close):
                            self.layout.on_dropped_dial(name[1], send.other)
                queue = inner(queue, (request,))
            return queue  # type: ignore[no-any-return]

        return append

    def arrive(self, slots: SlotValues, channel: Channel, arrival: Arrival) -> Arrival | Disabled:
        """Hold back a message that a partition blocks, or add the receiver's connection number."""
        u, v = channel
        if arrival.is_blocked:  # TCP retransmits, so the message is held
            return Disabled(f"no partition blocks {u}→{v}")
        if arrival.connection is not None:  # the message is on an ended connection
            return arrival
        if ("ends", u, v) not in slots:
            return arrival._replace(connection=slots.get(("live", v, u)))
        numbers = [end.peer_number for end in slots["ends", u, v] if end.peer_number is not None]
        # The lane may be missing: timed steps are also evaluated on values that no state has.
        if arrival.lane >= len(numbers) or numbers[arrival.lane] < 0:
            return Disabled(f"{v} has learned of its connection to {u}")
        return arrival._replace(connection=numbers[arrival.lane])

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield the steps that only TCP has. Deliveries from lane 0, `relink` and `disconnect` are
        built elsewhere.
        """
        for channel in self.directions:
            for number in range(self.limit):
                yield from self.ended_steps(factory, channel, number)
        for a, b in self.links:
            if self.layout.slot.keys() & blocking_slots(a, b):
                yield from factory.make_steps(
                    "connection timeout",
                    (("a", a), ("b", b)),
                    StepKind.PROTOCOL,
                    partial(self.time_out, a, b),
                    cut_accesses(self.layout, a, b),
                )
        for channel in self.directions if self.layout.lanes > 1 else ():
            yield from self.learn_steps(factory, channel)
            for lane in range(1, self.layout.lanes) if channel in self.layout.slot else ():
                yield from self.lane_steps(factory, channel, lane)

    def time_out(
        self, a: str, b: str, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """End the connections between two nodes if a partition blocks either direction."""
        execution = self.begin_step(slots)
        if not slots.get(("blocked", a, b)) and not slots.get(("blocked", b, a)):
            yield Disabled(f"a partition separates {a} and {b}")
        elif not execution.connections(a, b):
            yield Disabled(f"the link between {a} and {b} is up")
        elif expiring := execution.expiring(a, b):
            branches = execution.end_connections(expiring, has_left=False)
            yield from (after.outcome() for after in branches)
        else:
            yield Disabled(f"a connection between {a} and {b} has unacknowledged data or keepalive")

    def lane_steps(self, factory: StepFactory, channel: Channel, lane: int) -> Iterator[Step]:
        """Yield the steps that deliver the first message of a lane other than lane 0."""
        u, v = channel

        def deliver(slots: SlotValues, item: Any) -> Iterable[Outcome | Disabled]:
            if isinstance(arrival := factory.arrive(slots, channel, item, lane=lane), Disabled):
                return [arrival]
            return factory.receive(self.begin_step(slots), channel, arrival)

        reads, appends = self.layout.handler_accesses(v)
        accesses = [*reads, *self.layout.fault_reads("deliver", channel)], appends
        queue = lane_slot(channel, lane)
        arguments = (("from", u), ("to", v), ("lane", str(lane)))
        return factory.make_steps(
            "deliver", arguments, StepKind.PROTOCOL, deliver, accesses, takes=queue, serves=queue
        )

    def learn_steps(self, factory: StepFactory, channel: Channel) -> Iterator[Step]:
        """Yield the steps in which a node learns of a connection. `channel` is (peer, node)."""
        u, v = channel
        queue = ("opening", *channel)
        idle = Disabled(f"{v} has yet to learn of a connection to {u}")

        def learn(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
            if not slots[queue]:
                yield idle
            for item in slots[queue]:
                execution = self.begin_step(slots)
                execution.values[queue] = tuple(each for each in slots[queue] if each is not item)
                execution.learn(v, u, payload(item))
                yield execution.outcome(payload(item).number, is_overdue(item))

        reads, appends = self.layout.handler_accesses(v)
        reads += [*self.direction_slots(u, v), *self.direction_slots(v, u), ("wish", v, "")]
        accesses = reads, appends
        arguments = (("node", v), ("of", u))
        steps = factory.make_steps(
            "learn", arguments, StepKind.PROTOCOL, learn, accesses, serves=queue
        )
        footprint = factory.footprint(accesses)
        return factory.with_dynamic_footprint(
            steps, queue, lambda openings: footprint if openings else idle
        )

    def ended_steps(self, factory: StepFactory, channel: Channel, number: int) -> Iterator[Step]:
        """Yield the steps in which a node reads an ended connection, and then notices its end.

        `channel` is (peer, node), and `number` is the node's number for the connection. The node
        notices the end only after the remaining messages, unless a partition blocks them.
        """
        u, v = channel
        queue = ("ended", *channel)
        absent = Disabled(f"{v} has yet to notice that its connection {number} to {u} has ended")

        # Returns the connection with this number. A number for which the model has no steps forces
        # a rebuild with more of them.
        def find(connections: tuple[Ended, ...]) -> Ended | None:
            if (needed := max((each.number + 1 for each in connections), default=0)) > self.limit:
                raise RebuildWith(Learned(connection_numbers=grown(self.limit, needed)))
            return next((each for each in connections if each.number == number), None)

        def deliver(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
            if (ended := find(slots[queue])) is None or not ended.messages:
                yield Disabled(f"a message from {u} remains on {v}'s ended connection {number}")
                return
            arrival = factory.arrive(slots, channel, ended.messages[0], connection=number)
            if isinstance(arrival, Disabled):
                yield arrival
            else:
                execution = self.begin_step(slots)
                execution.take_message(channel, ended)
                yield from factory.receive(execution, channel, arrival)

        def notice(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
            if (ended := find(slots[queue])) is None:
                yield absent
            elif ended.messages and not slots.get(("blocked", u, v)):
                yield Disabled(f"{v} has read what remains on its connection {number} to {u}")
            else:
                execution = self.begin_step(slots)
                yield from (after.outcome() for after in execution.notice(v, u, ended))

        reads, appends = self.layout.handler_accesses(v)
        if self.layout.lanes > 1:  # noticing an end cancels a pending `Close`
            reads.append(("wish", v, ""))
        accesses = [queue, *reads, *self.layout.fault_reads("deliver", channel)], appends
        label = ("connection", str(number))
        kind = StepKind.PROTOCOL
        steps: list[Step] = []
        if channel in self.layout.slot:  # there is no channel to a node without `receive`
            arguments = (("from", u), ("to", v), label)
            steps += factory.make_steps(
                "deliver ended", arguments, kind, deliver, accesses, serves=queue
            )
        arguments = (("node", v), ("of", u), label)
        steps += factory.make_steps("notice", arguments, kind, notice, accesses)
        footprint = factory.footprint(accesses)
        # If no ended connection has this number, the steps are disabled and read only `queue`.
        return factory.with_dynamic_footprint(
            steps, queue, lambda connections: footprint if find(connections) else absent
        )
