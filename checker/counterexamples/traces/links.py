"""Read the messages in flight, partitions and tcp connections from a state, for traces.

Slots are found by their labels, such as "a→b" for a channel.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from itertools import count, takewhile
from typing import Any, NamedTuple, Protocol

from roamcheck.checker.counterexamples.wording.published import is_published_node
from roamcheck.model.compiler.channels import End, payload
from roamcheck.model.compiler.execution import Event
from roamcheck.model.compiler.layout import LANE, Channel
from roamcheck.model.compiler.steps import DELIVER_TOGETHER
from roamcheck.model.interface import Model, State, Step
from roamcheck.nodes.interface import NodeState

DELIVERIES = ("deliver", "deliver again later", "deliver ended", DELIVER_TOGETHER)
# Identifies a queue: the sender, the receiver and, over tcp, the receiver's number for the
# connection. That number is negative until the receiver learns of the connection, and stays the
# same when the connection ends.
QueueKey = tuple[str, str, int | None]


class ConnectionEnd(NamedTuple):
    """A tcp connection as one node holds it."""

    node: str
    peer: str
    number: int
    is_live: bool  # otherwise it has ended, and the node has yet to notice


class LinkSlots:
    """Maps the positions in a state vector that describe links to their (from, to) pairs."""

    def __init__(self, labels: tuple[str, ...], nodes: tuple[str, ...]) -> None:
        """Find the slots by their `labels`, such as "a→b" or "blocked a→b", for all `nodes`."""
        slots = {label: slot for slot, label in enumerate(labels)}

        def find(prefix: str) -> dict[int, Channel]:
            pairs = {f"{prefix}{u}→{v}": (u, v) for u in nodes for v in nodes}
            return {slots[label]: pair for label, pair in pairs.items() if label in slots}

        self.channels = find("")
        self.returns = find("returned ") | find("back ")  # messages on their way back to the sender
        self.blocking = find("blocked ")  # by a partition
        self.live = find("live ")  # empty unless the transport is tcp
        self.ended = find("ended ")  # connections whose end the receiver has yet to notice
        # `ends`, `openings` and extra lanes exist only if two nodes can have several live
        # connections; see `faults/tcp.py`.
        self.ends = find("ends ")
        self.openings = find("opening ")
        self.lanes = [self.channels, *takewhile(bool, (find(f"{LANE}{n} ") for n in count(1)))]

    @staticmethod
    def of(model: Model) -> LinkSlots:
        """Return the link slots of a model, cached by its slot labels and node names."""
        labels = tuple(spec.name for spec in model.layout.slots)
        slots = zip(labels, model.initial_states[0], strict=True)
        values = (slot for slot in slots if type(slot[1]) not in (tuple, bool))  # a quick prefilter
        nodes = (n for n, v in values if isinstance(v, NodeState) or is_published_node(v))
        return _cached_slots(labels, tuple(nodes))

    def holder(self, slot: int) -> Channel | None:
        """Return (node, peer) if this slot holds the node's connection numbers for that peer."""
        if channel := self.ended.get(slot) or self.openings.get(slot):
            peer, node = channel
            return node, peer
        return self.live.get(slot) or self.ends.get(slot)

    def blocked(self, state: State) -> list[Channel]:
        """Return the directions that a partition blocks."""
        return [channel for slot, channel in self.blocking.items() if state[slot]]

    def held(self, state: State) -> list[Channel]:
        """Return the directions whose messages wait for a partition to heal, as over tcp."""
        return self.blocked(state) if self.live else []

    def connections(self, state: Sequence[Any]) -> list[ConnectionEnd]:
        """Return each end of a tcp connection that its node knows, ended ones first."""
        ended = [
            ConnectionEnd(v, u, connection.number, is_live=False)
            for slot, (u, v) in self.ended.items()
            for connection in state[slot]
            if connection.number >= 0
        ]
        live = [
            ConnectionEnd(u, v, end.number, is_live=True)
            for (u, v), ends in self.live_ends(state).items()
            for end in ends
        ]
        return ended + live

    def newest(self, state: Sequence[Any], node: str, peer: str) -> int | None:
        """Return the node's number for the connection that its sends use by default, if any."""
        for slot, pair in self.ends.items():
            if pair == (node, peer):
                return state[slot][-1].number if state[slot] else None
        # With one lane, sends use the live connection, or else the last ended one.
        numbers = [end.number for end in self.connections(state) if end[:2] == (node, peer)]
        return numbers[-1] if numbers else None

    def unknown_ends(self, state: Sequence[Any]) -> list[tuple[str, str, int]]:
        """Return (node, peer, provisional number) for each connection that the node has yet to
        learn of.
        """
        return [
            (v, u, payload(opening).number)
            for slot, (u, v) in self.openings.items()
            for opening in state[slot]
        ]

    def live_ends(self, state: Sequence[Any]) -> dict[Channel, list[End]]:
        """Return, by (node, peer), the node's ends of live connections in the order of lanes."""
        if self.ends:
            return {
                pair: [end for end in state[slot] if end.peer_number is not None]
                for slot, pair in self.ends.items()
            }
        numbers = {pair: state[slot] for slot, pair in self.live.items()}
        return {(u, v): [End(n, numbers[v, u])] for (u, v), n in numbers.items() if n is not None}

    def live_numbers(self, state: Sequence[Any]) -> dict[tuple[str, str, int], int | None]:
        """Return the receiver's number for each live connection, by sender, receiver and lane."""
        return {
            (*channel, lane): end.peer_number
            for channel, ends in self.live_ends(state).items()
            for lane, end in enumerate(ends)
        }

    def queues(self, state: Sequence[Any]) -> dict[QueueKey, list[Any]]:
        """Return the messages of each nonempty queue, without the countdowns of timed mode.

        The key is (sender, receiver, connection number), with None for the number without tcp.
        Ended connections keep their unread messages.
        """
        numbers = self.live_numbers(state)
        queues: dict[QueueKey, Any] = {
            (*channel, connection.number): connection.messages
            for slot, channel in self.ended.items()
            for connection in state[slot]
        }
        for lane, channels in enumerate(self.lanes):
            for slot, (u, v) in channels.items():
                if state[slot]:
                    queues[u, v, numbers.get((u, v, lane))] = state[slot]
        return {key: [*map(payload, items)] for key, items in queues.items() if items}

    def source_queue(self, step: Step, before: State) -> QueueKey | None:
        """Return the queue from which a step delivers or loses a message, if it does."""
        if step.action not in (*DELIVERIES, "lose"):
            return None
        match dict(step.arguments):
            case {"from": u, "to": v, "connection": number}:
                return u, v, int(number)
            # A step that names no connection uses a live one. Without tcp, the number is None.
            case {"from": u, "to": v, **rest}:
                return u, v, self.live_numbers(before).get((u, v, int(rest.get("lane", 0))))
        return None

    def is_blocked_delivery(self, step: Step, before: State) -> bool:
        """Return whether the step delivers in a direction that a partition blocks."""
        # The key begins with the sender and the receiver.
        key = self.source_queue(step, before)
        return key is not None and step.action != "lose" and key[:2] in self.blocked(before)


_cached_slots = lru_cache(16)(LinkSlots)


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
