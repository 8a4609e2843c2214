"""`transport="tcp"`: the slots and steps of overlapping connections. See `connections.py`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from roamcheck.model.compiler.channels import Arrival, Ended
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import Channel, SlotName
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.compiler.steps import BranchLimitExceeded, SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Step, StepKind, Value
from roamcheck.model.network import Network

from .base import Fault
from .connections import TcpExecution
from .disconnects import cut_accesses, cut_outcomes

CONNECTIONS = "connections between two nodes"  # a key of the branch limits


class Tcp(Fault):
    """The slots and steps of TCP connections, of which two nodes can have several at a time.

    The slot ("live", u, v) holds u's number for its open connection with v, or None. The slot
    ("ended", u, v) lists the connections whose end v has not noticed, with the messages from u that
    v can still read.
    """

    def __init__(self, layout: NetworkLayout) -> None:
        super().__init__(layout)
        layout.execution_class = TcpExecution
        # Each pair of nodes that can ever be connected: once in `links`, both ways below.
        self.links = layout.possible_links(layout.possible_peers)
        self.directions = [end for u, v in self.links for end in ((u, v), (v, u))]
        # How many connection numbers have steps. A search that needs more rebuilds the model.
        self.limit = layout.branch_limits.get(CONNECTIONS, 1)

    @staticmethod
    def is_used(net: Network) -> bool:
        return net.transport == "tcp"

    @staticmethod
    def assumption(net: Network, branch_limits: Mapping[str, int]) -> str:
        return "TCP connections, which may overlap"

    def slots(self) -> Mapping[SlotName, Value]:
        slots: dict[SlotName, Value] = {}
        for u, v in self.directions:
            # An initial link is connection number 0.
            slots["live", u, v] = 0 if v in self.layout.links[u] else None
            slots["ended", u, v] = ()
        return slots

    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Return the connection slots that a step must read to act on the direction from u to v.

        A send needs the sender's connection, and a delivery the receiver's. To "observe" is to test
        for messages in flight. To "relink" is to open or close, which can also cancel u's pending
        requests ("wish").
        """
        match purpose:
            case "send":
                return [("live", u, v)]
            case "deliver":
                return [("live", v, u)]
            case "observe":
                return [("ended", u, v), ("blocked", u, v)]
            case "relink":
                return [*direction_slots(u, v), ("wish", u, "")]
        # A crash or restart of u touches all of its connections.
        return [name for end in self.directions if u in end for name in direction_slots(*end)]

    def arrive(self, slots: SlotValues, channel: Channel, arrival: Arrival) -> Arrival | Disabled:
        """Hold back a message that a partition blocks, or add the receiver's connection number."""
        u, v = channel
        if arrival.is_blocked:  # TCP retransmits, so the message is held
            return Disabled(f"no partition blocks {u}→{v}")
        return arrival._replace(connection=slots.get(("live", v, u)))

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield the steps of ended connections, and a timeout per link that can be partitioned."""
        for channel in self.directions:
            for number in range(self.limit):
                yield from self.ended_steps(factory, channel, number)
        for a, b in self.links:
            if self.layout.slot.keys() & {("blocked", a, b), ("blocked", b, a)}:
                yield from factory.make_steps(
                    "connection timeout",
                    (("a", a), ("b", b)),
                    StepKind.PROTOCOL,
                    partial(self.time_out, a, b),
                    cut_accesses(self.layout, a, b),
                )

    def time_out(
        self, a: str, b: str, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """End the connection between two nodes if a partition blocks either direction."""
        if slots.get(("blocked", a, b)) or slots.get(("blocked", b, a)):
            return cut_outcomes(self.layout, a, b, slots)
        return iter([Disabled(f"a partition separates {a} and {b}")])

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
                raise BranchLimitExceeded(needed, CONNECTIONS)
            return next((each for each in connections if each.number == number), None)

        def deliver(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
            if (ended := find(slots[queue])) is None or not ended.messages:
                yield Disabled(f"a message from {u} remains on {v}'s ended connection {number}")
            elif isinstance(arrival := factory.arrive(slots, channel, ended.messages[0]), Disabled):
                yield arrival
            else:
                execution = TcpExecution(self.layout, slots)
                execution.take_message(channel, ended)
                yield from factory.receive(execution, channel, arrival._replace(connection=number))

        def notice(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
            if (ended := find(slots[queue])) is None:
                yield absent
            elif ended.messages and not slots.get(("blocked", u, v)):
                yield Disabled(f"{v} has read what remains on its connection {number} to {u}")
            else:
                execution = TcpExecution(self.layout, slots)
                execution.notice(v, u, ended)
                yield execution.outcome()

        reads, appends = self.layout.handler_accesses(v)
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
        # While there is no such connection, the queue alone shows that the steps are disabled.
        return factory.with_dynamic_footprint(
            steps, queue, lambda connections: footprint if find(connections) else absent
        )


def direction_slots(u: str, v: str) -> list[SlotName]:
    """Return the channel from u to v, and the slots of its live and ended connections."""
    return [(u, v), ("live", u, v), ("ended", u, v)]
