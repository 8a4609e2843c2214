"""Protocols that fail only at a limit in their code. With `is_fixed`, each is correct."""

from dataclasses import dataclass

from roamcheck import Inject, LinkDown, LinkUp, Network, Node, pubsub


class Broker(pubsub.Broker):
    """It floods and logs every event."""

    is_fixed = False

    def start(self):
        self.log = []
        self.wants = {}

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, message):
        if isinstance(message, str):
            self.log.append(message)
            self.broadcast([b for b in self.neighbours if b != sender], message)
            for subscriber in sorted(self.wants):
                self.offer(subscriber, [message])
        else:
            filters, seen = message
            self.admit(sender, filters)
            self.offer(sender, [event for event in self.log if event not in seen])

    def admit(self, subscriber, filters):
        self.wants[subscriber] = filters

    def offer(self, subscriber, events):
        for event in events:
            if pubsub.matches(event, self.wants.get(subscriber, ())):
                self.send(subscriber, event)

    def on_link_down(self, other):
        self.wants.pop(other, None)


class Subscriber(pubsub.Subscriber):
    seen = ()

    def on_attach(self):
        if self.broker:
            self.send(self.broker, (self.filters, self.seen))

    def on_filters(self):
        self.on_attach()

    def on_message(self, event):
        if event not in self.seen:
            self.seen += (event,)
            self.deliver(event)


class FewSeats(Broker):
    def admit(self, subscriber, filters):
        if len(self.wants) < 6 or self.is_fixed:
            super().admit(subscriber, filters)


class FewFilters(Broker):
    def admit(self, subscriber, filters):
        super().admit(subscriber, filters if self.is_fixed else filters[:5])


class LeakedSessions(Broker):
    sessions = 0

    def admit(self, subscriber, filters):
        self.sessions += 1
        if self.sessions <= 5 or self.is_fixed:
            super().admit(subscriber, filters)


class FullPage(Broker):
    def offer(self, subscriber, events):
        if len(events) != 12 or self.is_fixed:
            super().offer(subscriber, events)


class OneSeat(Broker):
    """It is written for one subscriber, and its limits do no harm."""

    def admit(self, subscriber, filters):
        self.wants = {subscriber: filters[:7]}
        self.log = self.log[-5000:]


def fixed(broker):
    return type(broker.__name__, (broker,), {"is_fixed": True})


SUBSCRIBING = {"kinds": "subscribe", "promises": ["no_loss"]}
subscribers = pubsub.model(FewSeats, Subscriber)
subscribers_ok = pubsub.model(fixed(FewSeats), Subscriber)
filters = pubsub.model(FewFilters, Subscriber, **SUBSCRIBING)
filters_ok = pubsub.model(fixed(FewFilters), Subscriber, **SUBSCRIBING)
moves = pubsub.model(LeakedSessions, Subscriber, subscribers=1)
moves_ok = pubsub.model(fixed(LeakedSessions), Subscriber)
exact = pubsub.model(FullPage, Subscriber)
exact_ok = pubsub.model(fixed(FullPage), Subscriber)
one_seat_ok = pubsub.model(OneSeat, Subscriber)


@dataclass(frozen=True)
class Meter:
    total: int = 0
    shown: int = 0

    def receive(self, sender, message):
        return Meter(self.total + 1, (self.shown + 1) & 0x3F), []


def is_accurate(meter: Meter):
    return meter.shown == meter.total


def frozen(graph, **keywords):
    nodes = {name: Meter() for name in graph}
    may = [Inject(name, "tick") for name in graph]
    return Network(nodes, graph, may=may, always=[is_accurate], **keywords)


class Peer(Node):
    def __init__(self):
        self.handles = []

    def receive(self, sender, message):
        pass

    def link_down(self, other):
        self.handles.append(other)
        assert len(self.handles) <= 40


def flapping(graph, **keywords):
    return Network({name: Peer() for name in graph}, graph, may=[LinkDown, LinkUp], **keywords)


def timed(graph):
    return flapping(graph, latency=0.1)
