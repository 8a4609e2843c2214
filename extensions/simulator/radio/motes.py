"""Simulate the link layer that connects a protocol's node to the radio channel.

A *mote* is a node together with this layer. It discovers neighbours by broadcast heartbeats
(*beacons*), and retransmits each message until it is acknowledged (stop-and-wait ARQ).

The protocols' papers do not say how a broker learns that a neighbour joined or left. Our rules are:

* Each message carries the time at which its link was opened. A later time announces a new link, and
  messages of an earlier link are not acknowledged.
* A neighbour has left if its heartbeat names another next hop.
* A heartbeat lists the sender's neighbours, so a node can detect that it was dropped.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection
from dataclasses import replace
from itertools import count
from random import Random
from typing import Any, Protocol

from roamcheck.nodes.calls.answers import parse_outcomes
from roamcheck.nodes.interface import LATER, Close, Note, Open, Sends
from roamcheck.spec.aodv import Packet
from roamcheck.spec.heartbeats import Heartbeat, Member, Station
from roamcheck.spec.messages import kind
from roamcheck.spec.pubsub import ANEW, BrokerNode, Party, SubscriberNode
from roamcheck.spec.readings import Readings
from roamcheck.spec.state import Owed

from .frames import EVENT_CARRIERS, Beacon, Data, DataAck, after_hop
from .parameters import RadioParameters

BROADCAST = "*"


class MoteEnvironment(Protocol):
    """The clock, radio and statistics that a mote uses."""

    world: RadioParameters
    now: float
    rng: Random
    carriers: Collection[type]  # the message classes in which a modified protocol sends events

    def schedule(self, seconds: float, callback: Callable[..., None], *arguments: object) -> None:
        """Call `callback` after a delay in simulated time."""

    def send(self, name: str, to: str | None, payload: Any) -> None:
        """Transmit a frame. If `to` is None, broadcast it."""

    def expect_delivery(self, subscriber: str, event: str) -> None:
        """Record that the subscriber should receive the event."""

    def record_delivery(self, subscriber: str, event: str, hops: int, is_rep: bool) -> None:
        """Record that the subscriber received the event. `is_rep` means that it was replayed."""

    def record_attachment(self, node: str, to: str | None) -> None:
        """Record a node's new next hop, or None if it became a leader."""

    def record_hops(self, event: str, hops: int) -> None:
        """Record how far an event has travelled, to detect routing loops."""


def is_replay(message: Any) -> bool:
    """Return whether the message is of the kind REP, which replays a stored event."""
    return kind(message) == "REP"


class Mote:
    """A protocol node together with its link layer."""

    def __init__(self, name: str, node: Party[Any], env: MoteEnvironment) -> None:
        self.name = name
        self.node = node
        self.env = env
        self.unacknowledged: dict[str, deque[Data]] = {}  # by receiver
        self.attempts: dict[str, int] = {}  # by receiver: transmissions of its first queued message
        self.sequence = count(1)
        self.last_received = dict[str, int]()  # by sender: the latest sequence number
        self.link_epochs: dict[str, float] = {}  # by neighbour: when the link was opened
        self.migrations = 0
        self.wants_acks = True
        self.joined_at = 0.0  # when the node joined its next hop (for a client, its broker)
        self.last_heard = 0.0  # when the latest beacon of that next hop arrived
        # The number of seconds without a beacon after which the node leaves its next hop.
        self.silence_timeout = env.world.misses * env.world.period

    # ---- Messages --------------------------------------------------------------------------------

    def handle(self, event: str, *arguments: Any) -> None:
        """Call the node's handler for `event`, and send what it returns."""
        before = self.node
        result = getattr(before, event)(*arguments)
        # Adopt the node's new state. These handlers have exactly one outcome.
        ((self.node, sends),) = parse_outcomes(result, self.node, event)
        if isinstance(before, SubscriberNode):
            # Count only the events that reach the application. The subscriber of a modified
            # protocol may discard or delay an event.
            is_rep = event == "receive" and is_replay(arguments[-1])
            for e in self.node.own.received[len(before.own.received) :]:
                self.env.record_delivery(self.name, str(e), getattr(e, "hops", 0), is_rep)
        for send in sends:
            self.dispatch(send)

    def dispatch(self, send: Any) -> None:
        """Carry out one output of a handler: a message, or a `Note` for the statistics.

        A message is queued if its receiver is linked. Otherwise the node gets it back.
        """
        if isinstance(send, Note):
            if isinstance(send.word, Owed):
                self.env.expect_delivery(send.to, send.word.event)
        elif self.node.linked(send[0]):
            self.enqueue(*send)
        else:
            self.handle("returned", *send)

    def enqueue(self, to: str, message: Any) -> None:
        """Queue a message for in-order delivery, with retransmission until it is acknowledged.

        By default, replayed events (REP) and publishers' messages are transmitted only once.
        """
        data = Data(message, next(self.sequence), self.link_epochs.get(to, 0.0))
        queue = self.unacknowledged.setdefault(to, deque())
        queue.append(data)
        # Only one message per receiver is in flight; later ones wait their turn.
        if len(queue) == 1:
            self.send_first(to)

    def needs_ack(self, message: Any) -> bool:
        """Return whether the receiver of `message` acknowledges it."""
        return bool(self.env.world.replay_acks) or not is_replay(message)

    def send_first(self, to: str) -> None:
        """Transmit or retransmit the first queued message."""
        self.attempts[to] = self.attempts.get(to, 0) + 1
        self.env.send(self.name, to, self.unacknowledged[to][0])

    def on_transmitted(self, to: str, payload: Any) -> None:
        """Start the acknowledgement timer, or go on to the next message if none is expected."""
        queue = self.unacknowledged.get(to)
        # Ignore an acknowledgement, or a message that has meanwhile left the queue.
        if not (isinstance(payload, Data) and queue and queue[0] is payload):
            return
        if self.wants_acks and self.needs_ack(payload.message):
            timeout = self.env.rng.uniform(0.5, 1.5) * self.env.world.patience
            self.env.schedule(timeout, self.on_ack_timeout, to, payload, self.attempts[to])
        else:
            self.send_next(to)

    def send_next(self, to: str) -> None:
        """Drop the first queued message, and transmit the next."""
        self.unacknowledged[to].popleft()
        self.attempts[to] = 0
        if self.unacknowledged[to]:
            self.send_first(to)

    def on_ack_timeout(self, to: str, payload: Data, attempts: int) -> None:
        """Retransmit or disconnect, unless the frame has been acknowledged meanwhile."""
        queue = self.unacknowledged.get(to)
        if queue and queue[0] is payload and self.attempts[to] == attempts:
            if attempts < self.env.world.tries:
                self.send_first(to)
            else:
                self.disconnect(to)

    def disconnect(self, to: str) -> None:
        """Take the link down, and return its unacknowledged messages to the node."""
        undelivered = self.unacknowledged.pop(to, deque())
        self.attempts[to] = 0
        if self.node.linked(to):
            self.handle("link_down", to)
        for data in undelivered:
            self.handle("returned", to, data.message)

    def on_frame(self, sender: str, payload: Any) -> None:
        """Dispatch a received frame."""
        if isinstance(payload, Beacon):
            self.on_beacon(sender, payload)
        elif isinstance(payload, DataAck):
            queue = self.unacknowledged.get(sender)
            if queue and queue[0].sequence == payload.sequence:
                self.send_next(sender)
        else:
            self.on_data(sender, payload)

    def on_data(self, sender: str, data: Data) -> None:
        """Acknowledge a data frame and deliver its message, unless it is stale or a duplicate."""
        if not self.accept_link(sender, data.link_epoch):
            return
        if self.needs_ack(data.message):
            self.env.send(self.name, sender, DataAck(data.sequence))
        if data.sequence <= self.last_received.get(sender, 0):
            return
        self.last_received[sender] = data.sequence
        message = data.message
        if isinstance(message, EVENT_CARRIERS) or type(message) in self.env.carriers:
            message = after_hop(message)
            event = str(message.event)
            hops = message.event.hops
            self.env.record_hops(event, hops)
            if isinstance(message, Packet) and message.to == self.name:
                self.env.record_delivery(self.name, event, hops, is_rep=False)
        self.handle("receive", sender, message)

    def is_dropped_by(self, other: str, payload: Beacon) -> bool:
        """Return whether a linked neighbour's beacon no longer lists this node.

        A beacon proves nothing while messages to `other` are unacknowledged, or within half a
        second of joining: the neighbour may not know of the link yet.
        """
        is_known = self.name in payload.neighbours or self.unacknowledged.get(other)
        return not is_known and self.node.linked(other) and self.env.now > self.joined_at + 0.5

    def keeps_next_hop(self, hop: str | None, sender: str) -> bool:
        """Return whether to ignore a beacon from `sender` and stay with the next hop, `hop`.

        The node stays while `hop` is linked and was heard recently. A beacon from `hop` itself is
        never ignored, and updates `last_heard`.
        """
        if sender == hop:
            self.last_heard = self.env.now
            return False
        is_linked = hop is not None and self.node.linked(hop)
        return is_linked and self.env.now - self.last_heard < self.silence_timeout

    def accept_link(self, sender: str, epoch: float) -> bool:
        """Return whether a message from `sender` belongs to the current link.

        `epoch` is when the message's link was opened. A newer link first replaces the current one.
        """
        if epoch > self.link_epochs.get(sender, 0.0):
            if self.node.linked(sender):
                self.disconnect(sender)
            self.link_epochs[sender] = epoch
            self.handle("link_up", sender)
        return epoch == self.link_epochs.get(sender) and self.node.linked(sender)

    def on_beacon(self, sender: str, payload: Beacon) -> None:
        """Handle a heartbeat. By default it is ignored."""


class BrokerMote(Mote):
    """A broker with its link layer. It builds a tree with other brokers by heartbeats."""

    node: BrokerNode

    def __init__(
        self, name: str, node: BrokerNode, env: MoteEnvironment, readings: Readings
    ) -> None:
        super().__init__(name, node, env)
        member = Member(name, leader=name, hop=None, newest=0)  # type: ignore[arg-type]
        self.station = Station(member, env.world.misses, readings, hears=(BROADCAST,))
        self.timer = ""

    def update_timer(self) -> None:
        """Start the heartbeat protocol's single timer, unless it is running already."""
        ((name, periods),) = self.station.timers().items()
        if name != self.timer:
            self.timer = name
            self.env.schedule(periods * self.env.world.period, self.on_timer, name)

    def on_timer(self, name: str) -> None:
        if name == self.timer:
            self.apply_overlay(self.station.timeout(name))

    def apply_overlay(self, result: tuple[Station, Sends]) -> None:
        """Apply a step of the heartbeat protocol: change the broker's links and broadcast
        heartbeats.

        That protocol, the *overlay*, elects a leader and gives each other broker a next hop towards
        it. `result` has its new state and its outputs.
        """
        before = self.station.member
        station, sends = result
        hop = station.member.hop
        if hop is None and before.hop is not None:
            self.env.record_attachment(self.name, None)
        hears = (BROADCAST,) if hop is None else (BROADCAST, hop)
        self.station = station if station.hears == hears else replace(station, hears=hears)
        for send in sends:
            if isinstance(send, Close) and self.node.linked(send.other):
                self.disconnect(send.other)
            elif isinstance(send, Open):
                self.migrations += 1
                self.joined_at = self.last_heard = self.link_epochs[send.other] = self.env.now
                self.env.record_attachment(self.name, send.other)
                # Tell the broker its previous next hop. A former leader had none, so use the last
                # hop that it ever had.
                self.handle("opened", send.other, before.hop or before.last)
            elif isinstance(send, tuple) and send[0] == BROADCAST:
                self.env.schedule(0.0, self.broadcast_beacon, send[1], hop)
        self.update_timer()

    def broadcast_beacon(self, beat: Heartbeat, hop: str | None) -> None:
        state = self.node.own
        neighbours = (*state.neighbours, *state.subscribers, *state.publishers)
        self.env.send(self.name, None, Beacon(beat, hop, neighbours))

    def on_beacon(self, sender: str, payload: Beacon) -> None:
        """Drop the link to a neighbour that has left, and pass its heartbeat to the overlay."""
        next_hop = self.station.member.hop
        if sender == next_hop and self.is_dropped_by(sender, payload):
            self.disconnect(sender)
        # A tree link exists only while one end is the other's next hop.
        if payload.hop != self.name and sender != next_hop and self.node.linked(sender):
            self.disconnect(sender)  # the sender has chosen another next hop
        has_same_leader = payload.beat.leader == self.station.member.leader
        if self.keeps_next_hop(next_hop, sender) and has_same_leader:
            return
        result = self.station.receive(sender, payload.beat)
        # `LATER` means: retry in half a period, so that the current next hop has time to relay the
        # same heartbeat.
        if result is LATER:
            self.env.schedule(self.env.world.period / 2, self.on_deferred_beacon, sender, payload)
        elif result is not None:
            self.apply_overlay(result)

    def on_deferred_beacon(self, sender: str, payload: Beacon) -> None:
        """Retry a postponed beacon, unless a heartbeat of the same or a later round came meanwhile.

        Setting `missed` to 1 keeps the beacon from being postponed again.
        """
        if self.station.member.newest < payload.beat.round:
            self.station = replace(self.station, member=replace(self.station.member, missed=1))
            self.on_beacon(sender, payload)

    def disconnect(self, to: str) -> None:
        if to == self.station.member.hop:
            self.station = replace(self.station, joined=False)
        super().disconnect(to)


class ClientMote(Mote):
    """A subscriber or publisher that attaches to the first broker that it hears."""

    def __init__(self, name: str, node: Party[Any], env: MoteEnvironment) -> None:
        super().__init__(name, node, env)
        self.member = Member(name, leader=name, hop=None, newest=0)  # type: ignore[arg-type]
        self.wants_acks = isinstance(node, SubscriberNode) or bool(env.world.publisher_acks)
        self.last_beacon = 0.0  # when it last accepted a heartbeat
        self.buffered: list[str] = []  # events published while detached

    def on_beacon(self, sender: str, payload: Beacon) -> None:
        """Attach to the sender of a heartbeat, unless the current broker was heard recently.

        The heartbeat must name a better leader, belong to a newer round, or follow a long silence.
        """
        member = self.member
        beat = payload.beat
        if self.keeps_next_hop(member.hop, sender):
            return
        better = member.hop is None or member.prefers(beat)
        silent = self.env.now - self.last_beacon > self.silence_timeout
        newer = beat.leader == member.leader and beat.round > member.newest
        if not (better or silent or newer):
            return
        self.member = member.follows(beat, sender)  # type: ignore[arg-type]
        self.last_beacon = self.env.now
        if isinstance(self.node, SubscriberNode) and self.is_dropped_by(sender, payload):
            self.disconnect(sender)
        if not self.node.linked(sender):
            previous = member.hop
            if previous is not None and self.node.linked(previous):
                self.disconnect(previous)
            if sender != previous:
                self.migrations += 1
            self.joined_at = self.last_heard = self.link_epochs[sender] = self.env.now
            self.env.record_attachment(self.name, sender)
            declines_replay = self.node.family.rules.readings.replay == "unwanted"
            # Passing ANEW instead of the previous broker declines a replay of the missed events.
            self.handle("opened", sender, ANEW if declines_replay else previous)
            buffered, self.buffered = self.buffered, []
            for event in buffered:
                self.publish(event)

    def publish(self, event: str) -> None:
        """Hand an event to the broker, or keep it until there is one."""
        if self.node.own.attached:
            self.handle("receive", None, event)
        else:
            self.buffered.append(event)
