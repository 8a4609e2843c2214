"""The repair, in order: a layer on the broker and the subscriber of mft-pubsub-r.

An event's first broker numbers it for each subscriber that it matches, and the subscriber holds it
until its turn. On reliable links the repair loses nothing, so every gap closes.

Order has a price. An event behind a partition holds back the later ones of its publisher. A
volatile crash loses events and counters, so it can stall a subscriber. And `early` has no bound.
"""

from typing import NamedTuple

from roamcheck import pubsub

RepairedBroker, RepairedSubscriber = pubsub.bundled_classes("mft-pubsub-r")


class Numbered(NamedTuple):
    event: str  # the repair matches filters against this field, and carries the others along
    origin: str
    numbers: tuple[tuple[str, int], ...]  # by subscriber


class Broker(RepairedBroker):
    def start(self):
        super().start()
        self.sent = {}  # by subscriber: the last number

    def on_publish(self, event):
        # With one counter for all, an event that a subscriber does not want would leave it a gap.
        numbers = tuple((s, self.sent.get(s, 0) + 1) for s in self.recipients(event))
        self.sent.update(numbers)
        super().on_publish(Numbered(event, self.name, numbers))


class Subscriber(RepairedSubscriber):
    def start(self):
        super().start()
        self.delivered = {}  # by origin: the last number
        self.early = {}  # by origin and number: the event

    def deliver(self, numbered):
        event, origin, numbers = numbered
        self.early[origin, dict(numbers)[self.name]] = event
        while (origin, turn := self.delivered.get(origin, 0) + 1) in self.early:
            self.delivered[origin] = turn
            super().deliver(self.early.pop((origin, turn)))


ordered = pubsub.model(Broker, Subscriber, topics="a", moves=1)
