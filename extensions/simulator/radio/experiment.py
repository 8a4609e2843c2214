"""Simulate mobile nodes with radios for one run, and measure how many events are delivered.

This reproduces the evaluation in the papers on the bundled protocols, such as the technical report
TR19. The nodes run a publish/subscribe protocol or AODV, an ad hoc routing protocol. Each node is
wrapped in a `Mote`, which adds the link layer.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import count
from math import nan
from random import Random
from types import ModuleType
from typing import Any

from roamcheck.spec.aodv import CAREFUL, Careful
from roamcheck.spec.messages import FilterId, PublisherId, SubscriberId
from roamcheck.spec.pubsub import BrokerNode, PublisherNode, SubscriberNode, family
from roamcheck.spec.readings import Readings
from roamcheck.spec.state import Publisher, Subscriber

from .channel import RadioChannel, RadioFrame
from .frames import frame_size
from .history import Attachment, DeliveryFailure
from .mobility import RandomWaypoint
from .motes import BrokerMote, ClientMote, Mote
from .parameters import Configuration, RadioParameters
from .routers import RouterMote

FILTERS = (FilterId("f1"), FilterId("f2"))  # the papers state that each event matches one


@dataclass(frozen=True, slots=True)
class Metrics:
    """The measurements of one run. Counts of events and migrations are means per subscriber.

    `sent` is the mean number of frames per node, and `rounds` is a total. The field names are also
    the names of stored columns.
    """

    to_receive: float
    received: float
    hops: float
    delay: float
    sent: float
    migrations: float
    twice: float = nan  # duplicate deliveries
    rounds: float = nan  # looping events: those that made more hops than there are nodes
    max_hops: float = nan  # the longest path of a first delivery (TR19 Figure 8b)
    overall_rate: float = nan  # the fraction of all published events that were received

    @property
    def rate(self) -> float:
        """The papers' delivery rate: the fraction of the expected events that were received.

        With publish/subscribe, an event is expected only if it reached a broker that knew the
        subscriber. With AODV, all events are expected. So use `overall_rate` to compare protocols.
        The rate is NaN if no event is expected.
        """
        return self.received / self.to_receive if self.to_receive else nan


class Experiment:
    """One seeded run, with its event queue, nodes and statistics. The motes call back into it."""

    def __init__(
        self,
        configuration: Configuration,
        protocol: str,
        readings: Readings,
        world: RadioParameters,
        seed: int,
        algorithms: Mapping[str, ModuleType] | None = None,
        careful: Careful = CAREFUL,
    ) -> None:
        """Create the nodes, and schedule their movement, heartbeats and publications.

        `protocol` is "aodv" or a publish/subscribe protocol. `careful` holds AODV's options. For
        publish/subscribe, `readings` resolves the papers' ambiguities, and `algorithms` may replace
        the protocol's modules. `world` holds the radio's parameters.
        """
        self.carriers: Collection[type] = ()
        self.configuration = configuration
        self.world = world
        self.now = 0.0
        self.sequence = count()
        # A heap of (time, sequence number, callback, arguments).
        self.queue: list[tuple[float, int, Callable[..., None], tuple[object, ...]]] = []
        self.rng = rng = Random(f"{seed}")
        brokers = [f"b{n + 1}" for n in range(configuration.brokers)]
        subscribers = [f"s{n + 1}" for n in range(configuration.subscribers)]
        publishers = [f"p{n + 1}" for n in range(configuration.publishers)]
        self.names = [*brokers, *subscribers, *publishers]
        self.index = {name: k for k, name in enumerate(self.names)}
        events = {
            f"{p}-{n}": frozenset({rng.choice(FILTERS)})
            for p in publishers
            for n in range(int(world.publishes))
        }
        self.motes: dict[str, Mote] = {}
        if protocol == "aodv":
            for name in self.names:
                recipients = tuple(subscribers) if name in publishers else ()
                self.motes[name] = RouterMote(name, self, careful, recipients)
        else:
            shared = family(protocol, events, subscribers, publishers, readings, algorithms)  # type: ignore[arg-type]
            self.carriers = frozenset(shared.protocol.returns)
            subscriber = shared.protocol.subscriber or Subscriber
            for b in brokers:
                state = shared.acts.change(shared.protocol.broker, "fresh", b, (), (), (), None)
                self.motes[b] = BrokerMote(b, BrokerNode(state, shared), self, readings)
            for s in subscribers:
                client = subscriber(
                    SubscriberId(s),
                    broker=None,
                    attached=False,
                    wants=FILTERS,
                    sent=0,
                    asked=FILTERS,
                    owed=(),
                    received=(),
                )
                self.motes[s] = ClientMote(s, SubscriberNode(client, shared), self)
            for p in publishers:
                publisher = Publisher(PublisherId(p), broker=None, attached=False, published=())
                self.motes[p] = ClientMote(p, PublisherNode(publisher, shared), self)
        self.mobility = RandomWaypoint(len(self.names), configuration.side, world, rng)
        self.radio = RadioChannel(
            len(self.names),
            world,
            rng,
            schedule=self.schedule,
            on_received=self.on_received,
            on_transmitted=self.on_transmitted,
        )
        # By subscriber: the events that it should receive.
        self.expected: dict[str, set[str]] = {s: set() for s in subscribers}
        # By subscriber and event: the hops and the delay of the first delivery.
        self.deliveries: dict[str, dict[str, tuple[int, float]]] = {s: {} for s in subscribers}
        # How many first deliveries came in a REP, the message that replays a stored event.
        self.replayed = dict.fromkeys(subscribers, 0)
        self.published_at: dict[str, float] = {}
        self.looping_events = set[str]()
        self.duplicates: list[tuple[str, str]] = []  # (event, subscriber)
        self.history: list[Attachment] = []
        self.move_nodes()
        for mote in self.motes.values():
            if isinstance(mote, BrokerMote):
                self.schedule(rng.uniform(0, world.starts), mote.update_timer)
        for p in publishers:
            phase = rng.uniform(0, world.starts)
            for n in range(int(world.publishes)):
                self.schedule(n + phase, self.publish, p, f"{p}-{n}")

    def advance(self, seconds: float) -> bool:
        """Simulate up to `seconds` more, and return whether the run has time left."""
        until = min(self.now + seconds, self.world.lasts)
        # The heap's first entry starts with the earliest time. It is never empty, because
        # `move_nodes` always schedules itself again.
        while self.queue[0][0] <= until:
            self.now, _, callback, arguments = heappop(self.queue)
            self.radio.now = self.now
            callback(*arguments)
        self.now = until
        return until < self.world.lasts

    def metrics(self) -> Metrics:
        """Return the metrics of the run so far."""
        # The (hops, delay) of each first delivery.
        samples = [pair for delivered in self.deliveries.values() for pair in delivered.values()]
        subscribers = len(self.deliveries)
        possible = len(self.published_at) * subscribers  # every subscriber has every filter
        received = sum(
            len(self.expected[s] & delivered.keys()) for s, delivered in self.deliveries.items()
        )
        return Metrics(
            to_receive=sum(map(len, self.expected.values())) / subscribers,
            received=received / subscribers,
            hops=sum(hops for hops, _ in samples) / max(1, len(samples)),
            delay=sum(delay for _, delay in samples) / max(1, len(samples)),
            sent=sum(self.radio.sent) / len(self.names),
            migrations=sum(self.motes[s].migrations for s in self.deliveries) / subscribers,
            twice=len(self.duplicates) / subscribers,
            rounds=len(self.looping_events),
            max_hops=max((hops for hops, _ in samples), default=0),
            overall_rate=len(samples) / possible if possible else nan,
        )

    # ---- Events ----------------------------------------------------------------------------------

    def schedule(self, seconds: float, callback: Callable[..., None], *arguments: object) -> None:
        """Call `callback` after a delay in simulated time."""
        heappush(self.queue, (self.now + seconds, next(self.sequence), callback, arguments))

    def move_nodes(self) -> None:
        """Move every node and update the signal strengths, once per second."""
        self.mobility.advance(1.0)
        self.radio.power = self.mobility.power()
        self.schedule(1.0, self.move_nodes)

    def publish(self, publisher: str, event: str) -> None:
        self.published_at[event] = self.now
        self.motes[publisher].publish(event)  # type: ignore[attr-defined]

    def send(self, sender: str, to: str | None, payload: Any) -> None:
        frame = RadioFrame(
            self.index[sender],
            None if to is None else self.index[to],
            frame_size(payload, self.world, self.carriers),
            payload,
        )
        self.radio.send(frame)

    def on_transmitted(self, frame: RadioFrame) -> None:
        if frame.to is not None:
            self.motes[self.names[frame.sender]].on_transmitted(self.names[frame.to], frame.payload)

    def on_received(self, receiver: int, frame: RadioFrame) -> None:
        self.motes[self.names[receiver]].on_frame(self.names[frame.sender], frame.payload)

    def expect_delivery(self, subscriber: str, event: str) -> None:
        self.expected[subscriber].add(event)

    def record_delivery(self, subscriber: str, event: str, hops: int, is_rep: bool) -> None:
        if event in self.deliveries[subscriber]:
            self.duplicates.append((event, subscriber))
        elif is_rep:
            self.replayed[subscriber] += 1
        self.deliveries[subscriber].setdefault(event, (hops, self.now - self.published_at[event]))

    def record_attachment(self, node: str, to: str | None) -> None:
        self.history.append(Attachment(self.now, node, to))

    def delivery_failures(self) -> list[DeliveryFailure]:
        """Return the lost and the duplicated events, in order of publication."""
        lost = [
            (event, subscriber)
            for subscriber, expected in self.expected.items()
            for event in expected - self.deliveries[subscriber].keys()
        ]
        failures = [
            DeliveryFailure(
                event=event,
                publisher=event.partition("-")[0],  # events are named as in p1-17
                subscriber=subscriber,
                published_at=self.published_at[event],
                is_duplicate=is_duplicate,
            )
            for pairs, is_duplicate in ((lost, False), (set(self.duplicates), True))
            for event, subscriber in pairs
        ]
        return sorted(failures, key=lambda failure: (failure.published_at, failure.subscriber))

    def record_hops(self, event: str, hops: int) -> None:
        if hops > len(self.names):  # the event has visited some node twice
            self.looping_events.add(event)
