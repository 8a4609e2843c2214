"""The papers' evaluation: brokers, subscribers and publishers that walk, each with a radio."""

from __future__ import annotations

from collections.abc import Mapping
from heapq import heappop, heappush
from itertools import count
from random import Random
from types import ModuleType
from typing import Any

from roamcheck.spec.aodv import CAREFUL, Careful
from roamcheck.spec.messages import FilterId, PublisherId, SubscriberId
from roamcheck.spec.protocols import KNOWN_PROTOCOLS
from roamcheck.spec.pubsub import BrokerNode, PublisherNode, SubscriberNode, family
from roamcheck.spec.readings import Readings
from roamcheck.spec.state import Publisher, Subscriber

from .history import Joined, Lost
from .metrics import Measured
from .mobility import Walkers
from .motes import BrokerMote, ClientMote, Mote, size
from .parameters import Configuration, World
from .radio import Air, Frame
from .routers import RouterMote

FILTERS = (FilterId("f1"), FilterId("f2"))  # each event matches one; stated


class Run:
    """One."""

    def __init__(
        self,
        of: Configuration,
        protocol: str,
        readings: Readings,
        world: World,
        seed: int,
        algorithms: Mapping[str, ModuleType] | None = None,
        careful: Careful = CAREFUL,
    ) -> None:
        self.of, self.world, self.now, self.order = of, world, 0.0, count()
        self.heap: list[Any] = []
        self.draw = draw = Random(f"{seed}")
        brokers = [f"b{n + 1}" for n in range(of.brokers)]
        subscribers = [f"s{n + 1}" for n in range(of.subscribers)]
        publishers = [f"p{n + 1}" for n in range(of.publishers)]
        self.names = [*brokers, *subscribers, *publishers]
        self.number = {name: k for k, name in enumerate(self.names)}
        events = {
            f"{p}-{n}": frozenset({draw.choice(FILTERS)})
            for p in publishers
            for n in range(int(world.publishes))
        }
        self.motes: dict[str, Mote] = {}
        if protocol == "aodv":
            for name in self.names:
                to = tuple(subscribers) if name in publishers else ()
                self.motes[name] = RouterMote(name, self, careful, to)
        else:
            shared = family(protocol, events, subscribers, publishers, readings, algorithms)  # type: ignore[arg-type]
            fresh = KNOWN_PROTOCOLS[protocol].broker.fresh
            for b in brokers:
                own = fresh(b, (), (), (), None)  # type: ignore[arg-type]
                self.motes[b] = BrokerMote(b, BrokerNode(own, shared), self, readings)
            for s in subscribers:
                client = Subscriber(SubscriberId(s), None, False, FILTERS, 0, FILTERS, (), ())
                self.motes[s] = ClientMote(s, SubscriberNode(client, shared), self)
            for p in publishers:
                speaker = Publisher(PublisherId(p), None, False, ())
                self.motes[p] = ClientMote(p, PublisherNode(speaker, shared), self)
        self.places = Walkers(len(self.names), of.side, world, draw)
        self.air = Air(len(self.names), world, draw, self.later, self.arrived, self.left)
        self.least = 10 ** (world.joins / 10)
        self.debts: dict[str, set[str]] = {s: set() for s in subscribers}
        self.has: dict[str, dict[str, tuple[int, float]]] = {s: {} for s in subscribers}
        self.began: dict[str, float] = {}
        self.twice, self.went_round = 0, set[str]()
        self.again: list[tuple[str, str]] = []  # events that came twice, and to whom
        self.history: list[Joined] = []
        self.walk()
        for b in brokers * (protocol != "aodv"):
            self.later(draw.uniform(0, world.period), self.motes[b].wait)  # type: ignore[attr-defined]
        for p in publishers:
            phase = draw.uniform(0, 1)
            for n in range(int(world.publishes)):
                self.later(n + phase, self.publish, p, f"{p}-{n}")

    def goes_on(self, seconds: float) -> bool:
        """So long, or to the end; whether there is more."""
        until = min(self.now + seconds, self.world.lasts)
        while self.heap[0][0] <= until:
            self.now, _, what, arguments = heappop(self.heap)
            self.air.now = self.now
            what(*arguments)
        self.now = until
        return until < self.world.lasts

    def measured(self) -> Measured:
        """What came of it."""
        got = [pair for mine in self.has.values() for pair in mine.values()]
        people = len(self.has)
        return Measured(
            sum(map(len, self.debts.values())) / people,
            sum(len(self.debts[s] & mine.keys()) for s, mine in self.has.items()) / people,
            sum(hops for hops, _ in got) / max(1, len(got)),
            sum(delay for _, delay in got) / max(1, len(got)),
            sum(self.air.sent) / len(self.names),
            sum(self.motes[s].migrations for s in self.has) / people,
            self.twice / people,
            len(self.went_round),
        )

    # ---- what happens ----------------------------------------------------------------------------

    def later(self, seconds: float, what: Any, *arguments: Any) -> None:
        """Something happens after so long."""
        heappush(self.heap, (self.now + seconds, next(self.order), what, arguments))

    def walk(self) -> None:
        """A second has gone by."""
        self.places.walk(1.0)
        self.air.power = self.places.power()
        self.later(1.0, self.walk)

    def publish(self, p: str, event: str) -> None:
        """A publisher has something to say."""
        self.began[event] = self.now
        self.motes[p].publish(event)  # type: ignore[attr-defined]

    def send(self, me: str, to: str | None, word: Any) -> None:
        """By radio."""
        frame = Frame(
            self.number[me], None if to is None else self.number[to], size(word, self.world), word
        )
        self.air.send(frame)

    def is_near(self, one: str, other: str) -> bool:
        """They hear each other well."""
        u, v = self.number[one], self.number[other]
        return min(self.air.power[u][v], self.air.power[v][u]) >= self.least

    def left(self, frame: Frame) -> None:
        """A frame has left its radio."""
        if frame.to is not None:
            self.motes[self.names[frame.sender]].has_sent(self.names[frame.to], frame.word)

    def arrived(self, at: int, frame: Frame) -> None:
        """A frame has arrived."""
        self.motes[self.names[at]].hear(self.names[frame.sender], frame.word)

    def owed(self, subscriber: str, event: str) -> None:
        """A broker that knows the subscriber has got an event for it."""
        self.debts[subscriber].add(event)

    def received(self, subscriber: str, event: str, hops: int) -> None:
        """It has it."""
        if event in self.has[subscriber]:
            self.twice += 1
            self.again.append((event, subscriber))
        self.has[subscriber].setdefault(event, (hops, self.now - self.began[event]))

    def joined(self, who: str, to: str | None) -> None:
        """A node has found another next hop, or leads."""
        self.history.append(Joined(self.now, who, to))

    def lost(self) -> list[Lost]:
        """What never arrived, and what came twice, in the order in which it was published."""
        never = [(e, s) for s, owed in self.debts.items() for e in owed - self.has[s].keys()]
        found = [(pair, False) for pair in never] + [(pair, True) for pair in set(self.again)]
        events = [Lost(e, e.partition("-")[0], s, self.began[e], twice) for (e, s), twice in found]
        return sorted(events, key=lambda one: (one.at, one.subscriber))

    def carried(self, event: str, hops: int) -> None:
        """It has come so far."""
        if hops > len(self.names):
            self.went_round.add(event)
