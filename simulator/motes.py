"""What a node of the protocol needs on a radio: it finds out by heartbeats who its neighbours are,
and sends again what was not acknowledged.

The papers leave open how a broker learns that it was joined or left.  Here a message tells when its
sender opened their link: a new link is one that has joined it, and what came over an old one is not
answered.  Who is heard to follow another has left; and a heartbeat names whom its sender takes for
a neighbour, so that nobody stays whom the other has given up.
"""

from __future__ import annotations

from collections import deque
from dataclasses import replace
from functools import lru_cache
from itertools import count
from random import Random
from typing import Any, NamedTuple, Protocol

from roamcheck.model.encoding import left_out
from roamcheck.spec.aodv import Packet
from roamcheck.spec.heartbeats import Heartbeat, Member, Station
from roamcheck.spec.messages import Pub, Rep
from roamcheck.spec.node import LATER, Close, Note, Open, answers
from roamcheck.spec.pubsub import BrokerNode, Party, SubscriberNode
from roamcheck.spec.readings import Readings
from roamcheck.spec.state import Owed

from .parameters import World

EVERYBODY = "*"


class Round(NamedTuple):
    """A heartbeat in the air, and whom its sender follows."""

    beat: Heartbeat
    hop: str | None
    near: tuple[str, ...]  # whom it takes for neighbours


class Data(NamedTuple):
    """A message of the protocol."""

    message: Any
    number: int  # of its sender, for this receiver
    since: float  # when their link was opened, so that nothing is taken that came over another
    hops: int  # that an event has come


class Got(NamedTuple):
    """It has arrived."""

    number: int


class Field(Protocol):
    """Where a mote is."""

    world: World
    now: float
    draw: Random

    def later(self, seconds: float, what: Any, *arguments: Any) -> None:
        """Something happens after so long."""

    def send(self, me: str, to: str | None, word: Any) -> None:
        """By radio."""

    def is_near(self, one: str, other: str) -> bool:
        """They hear each other well."""

    def owed(self, subscriber: str, event: str) -> None:
        """A broker that knows the subscriber has got an event for it."""

    def received(self, subscriber: str, event: str, hops: int) -> None:
        """It has it."""

    def joined(self, who: str, to: str | None) -> None:
        """A node has found another next hop, or leads."""

    def carried(self, event: str, hops: int) -> None:
        """It has come so far."""


class Mote:
    """A node of a protocol, on a radio."""

    def __init__(self, me: str, node: Party[Any], field: Field) -> None:
        self.me, self.node, self.field = me, node, field
        self.waiting: dict[str, deque[Data]] = {}  # for an acknowledgement, by receiver
        self.tries: dict[str, int] = {}
        self.numbers, self.newest = count(1), dict[str, int]()
        self.hops: dict[Any, int] = {}  # by event
        self.since: dict[str, float] = {}  # when its links were opened
        self.migrations = 0
        # for this long it waits for one that it does not hear
        self.patience = field.world.misses * field.world.period

    # ---- messages --------------------------------------------------------------------------------

    def do(self, event: str, *arguments: Any) -> None:
        """Something happens to the node."""
        answer = getattr(self.node, event)(*arguments)
        ((self.node, sends),) = answers(answer, self.node, event)
        for send in sends:
            self.says(send)

    def says(self, send: Any) -> None:
        """Something that the node sends."""
        if isinstance(send, Note):
            if isinstance(send.word, Owed):
                self.field.owed(send.to, send.word.event)
        elif self.node.linked(send[0]):
            self.post(*send)
        else:
            self.do("returned", *send)

    def post(self, to: str, message: Any) -> None:
        """Send it after what went there before, and again until it is acknowledged.

        An event that was kept is sent but once, and so is what publishers say.
        """
        hops = self.hops.get(event_of(message), 0) + 1
        data = Data(message, next(self.numbers), self.since.get(to, 0.0), hops)
        queue = self.waiting.setdefault(to, deque())
        queue.append(data)
        if len(queue) == 1:
            self.send_first(to)

    asks_back = True

    def send_first(self, to: str) -> None:
        """Once more."""
        self.tries[to] = self.tries.get(to, 0) + 1
        self.field.send(self.me, to, self.waiting[to][0])

    def has_sent(self, to: str, word: Any) -> None:
        """It has left the radio."""
        if isinstance(word, Data) and self.waiting.get(to) and self.waiting[to][0] is word:
            if isinstance(word.message, Rep) or not self.asks_back:
                self.has_arrived(to)
            else:
                wait = self.field.draw.uniform(0.5, 1.5) * self.field.world.patience
                self.field.later(wait, self.too_late, to, word, self.tries[to])

    def has_arrived(self, to: str) -> None:
        """The next one, then."""
        self.waiting[to].popleft()
        self.tries[to] = 0
        if self.waiting[to]:
            self.send_first(to)

    def too_late(self, to: str, word: Data, tries: int) -> None:
        """There was no answer, unless there was."""
        queue = self.waiting.get(to)
        if queue and queue[0] is word and self.tries[to] == tries:
            if tries < self.field.world.tries:
                self.send_first(to)
            else:
                self.lose(to)

    def lose(self, to: str) -> None:
        """The other is out of reach: what it did not get comes back."""
        back, self.tries[to] = self.waiting.pop(to, deque()), 0
        if self.node.linked(to):
            self.do("link_down", to)
        for data in back:
            self.do("returned", to, data.message)

    def hear(self, sender: str, word: Any) -> None:
        """A frame has arrived."""
        if isinstance(word, Round):
            if self.node.linked(sender) or self.field.is_near(self.me, sender):
                self.beats(sender, word)
        elif isinstance(word, Got):
            queue = self.waiting.get(sender)
            if queue and queue[0].number == word.number:
                self.has_arrived(sender)
        else:
            self.takes(sender, word)

    def takes(self, sender: str, data: Data) -> None:
        """A message, perhaps again."""
        if not self.shares(sender, data.since):
            return
        if not isinstance(data.message, Rep):
            self.field.send(self.me, sender, Got(data.number))
        if data.number <= self.newest.get(sender, 0):
            return
        self.newest[sender] = data.number
        event, to = event_of(data.message)
        if event is not None:
            self.hops[event, to] = data.hops
            self.field.carried(event, data.hops)
            if to == self.me or isinstance(self.node, SubscriberNode):
                self.field.received(self.me, event, data.hops)
        self.do("receive", sender, data.message)

    def forgotten(self, other: str, word: Round) -> bool:
        """The other takes it for a neighbour no longer."""
        told = self.me in word.near or self.waiting.get(other)
        return not told and self.node.linked(other) and self.field.now > self.joined + 0.5

    joined = near = 0.0  # when it joined its next hop, or its broker, and when it heard it last

    def stays(self, hop: str | None, sender: str) -> bool:
        """It hears another than its next hop, which it may yet hear again."""
        if sender == hop:
            self.near = self.field.now
            return False
        known = hop is not None and self.node.linked(hop)
        return known and self.field.now - self.near < self.patience

    def shares(self, sender: str, since: float) -> bool:
        """Both mean the same link.  One that the sender has opened replaces another."""
        if since > self.since.get(sender, 0.0):
            if self.node.linked(sender):
                self.lose(sender)
            self.since[sender] = since
            self.do("link_up", sender)
        return since == self.since.get(sender) and self.node.linked(sender)

    def beats(self, sender: str, word: Round) -> None:
        """It hears a heartbeat."""


class BrokerMote(Mote):
    """A broker, with its part in the overlay below it."""

    node: BrokerNode

    def __init__(self, me: str, node: BrokerNode, field: Field, readings: Readings) -> None:
        super().__init__(me, node, field)
        member = Member(me, me, None, 0)  # type: ignore[arg-type]
        self.station = Station(member, field.world.misses, readings, hears=(EVERYBODY,))
        self.timer = ""

    def wait(self) -> None:
        """Its one timer may be another now."""
        ((name, periods),) = self.station.timers().items()
        if name != self.timer:
            self.timer = name
            self.field.later(periods * self.field.world.period, self.rings, name)

    def rings(self, name: str) -> None:
        """The wait is over."""
        if name == self.timer:
            self.overlay(self.station.timeout(name))

    def overlay(self, answer: Any) -> None:
        """What the overlay does is told to the broker, and to all who hear it."""
        before = self.station.member
        ((station, sends),) = answers(answer, self.station, "overlay")
        hop = station.member.hop
        if hop is None and before.hop is not None:
            self.field.joined(self.me, None)
        self.station = replace(station, hears=(EVERYBODY,) if hop is None else (EVERYBODY, hop))
        for send in sends:
            if isinstance(send, Close) and self.node.linked(send.other):
                self.lose(send.other)
            elif isinstance(send, Open):
                self.migrations += 1
                self.joined = self.near = self.since[send.other] = self.field.now
                self.field.joined(self.me, send.other)
                self.do("opened", send.other, before.hop or before.last)
            elif isinstance(send, tuple) and send[0] == EVERYBODY:
                passed = send[1].leader != self.me
                wait = self.field.draw.uniform(0, self.field.world.spreads) if passed else 0.0
                self.field.later(wait, self.beat, send[1], hop)
        self.wait()

    def beat(self, beat: Heartbeat, hop: str | None) -> None:
        """All who hear it are told."""
        own = self.node.own
        near = (*own.neighbours, *own.subscribers, *own.publishers)
        self.field.send(self.me, None, Round(beat, hop, near))

    def beats(self, sender: str, word: Round) -> None:
        mine = self.station.member.hop
        if sender == mine and self.forgotten(sender, word):
            self.lose(sender)
        if word.hop != self.me and sender != mine and self.node.linked(sender):
            self.lose(sender)  # it follows another
        same = word.beat.leader == self.station.member.leader
        if self.stays(mine, sender) and same:
            return
        answer = self.station.receive(sender, word.beat)
        if answer is LATER:
            self.field.later(self.field.world.period / 2, self.late, sender, word)
        elif answer is not None:
            self.overlay(answer)

    def late(self, sender: str, word: Round) -> None:
        """Half a period later the next hop was not heard."""
        if self.station.member.newest < word.beat.round:
            self.station = replace(self.station, member=replace(self.station.member, missed=1))
            self.beats(sender, word)

    def lose(self, to: str) -> None:
        if to == self.station.member.hop:
            self.station = replace(self.station, joined=False)
        super().lose(to)


class ClientMote(Mote):
    """A subscriber or publisher: it goes to the broker that it hears first."""

    def __init__(self, me: str, node: Party[Any], field: Field) -> None:
        super().__init__(me, node, field)
        self.member = Member(me, me, None, 0)  # type: ignore[arg-type]
        self.asks_back = isinstance(node, SubscriberNode)
        self.followed = 0.0  # when it last took a heartbeat
        self.kept: list[str] = []  # events, while there is no broker

    def beats(self, sender: str, word: Round) -> None:
        i, beat = self.member, word.beat
        if self.stays(i.hop, sender):
            return
        better = i.hop is None or i.prefers(beat)
        silent = self.field.now - self.followed > self.patience
        if not (better or silent or (beat.leader == i.leader and beat.round > i.newest)):
            return
        self.member = i.follows(beat, sender)  # type: ignore[arg-type]
        self.followed = self.field.now
        if self.asks_back and self.forgotten(sender, word):
            self.lose(sender)
        if not self.node.linked(sender):
            before = i.hop
            if before is not None and self.node.linked(before):
                self.lose(before)
            self.migrations += sender != before
            self.joined = self.near = self.since[sender] = self.field.now
            self.field.joined(self.me, sender)
            self.do("opened", sender, before)
            kept, self.kept = self.kept, []
            for event in kept:
                self.publish(event)

    def publish(self, event: str) -> None:
        """Hand an event to the broker, or keep it until there is one."""
        if self.node.own.attached:
            self.do("receive", None, event)
        else:
            self.kept.append(event)


def event_of(message: Any) -> tuple[str | None, str | None]:
    """The event that a message carries, and to whom alone."""
    return getattr(message, "event", None), getattr(message, "to", None)


def size(word: Any, world: World) -> int:
    """Bytes."""
    if isinstance(word, Data):
        if isinstance(word.message, Pub | Rep | Packet):
            return world.payload + world.overhead
        return (fields_of(word.message) + 2) * world.field + world.overhead
    return fields_of(word) * world.field + world.overhead


@lru_cache(10_000)
def fields_of(word: Any) -> int:
    """How many values it carries."""
    if isinstance(word, tuple | frozenset):
        return sum(map(fields_of, word))
    if hasattr(word, "__slots__") and not isinstance(word, str):
        names = [name for name in word.__slots__ if not left_out(word, name)]
        return sum(fields_of(getattr(word, name)) for name in names)
    return 1
