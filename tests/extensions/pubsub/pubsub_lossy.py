"""Protocols whose delivery under loss can be worked out by hand."""

import random
from dataclasses import replace

from roamcheck import LATER, Inject, Network, pubsub


class Flooding(pubsub.Broker):
    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, event):
        self.broadcast([n for n in self.neighbours + self.clients if n != sender], event)


class Plain(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


class Resending(Flooding):
    def returned(self, other, event):
        if other in self.neighbours + self.clients:
            self.send(other, event)


class Retrying(pubsub.Broker):
    """Sends each event three times at once, and again after 25 ms unless it is acknowledged."""

    def on_publish(self, event):
        self.broadcast(self.clients * 3, event)
        self.set_timer(event, 0.025)

    def timeout(self, event):
        self.broadcast(self.clients, event)
        self.set_timer(event, 0.025)

    def on_message(self, sender, event):
        self.cancel_timer(event)


class Acknowledging(pubsub.Subscriber):
    def on_message(self, event):
        self.send(self.broker, event)
        self.deliver(event)


class Direct(pubsub.Broker):
    def on_publish(self, event):
        self.broadcast(self.clients, event)
        for other in self.neighbours:
            self.direct(other, event)

    def on_message(self, sender, event):
        self.broadcast(self.clients, event)


class Swapping(pubsub.Broker):
    """Sends the second event before the first."""

    def on_publish(self, event):
        self.held = [event, *getattr(self, "held", ())]
        if len(self.held) == 2:
            self.broadcast(self.clients, self.held[0])
            self.broadcast(self.clients, self.held[1])


class InOrder(pubsub.Subscriber):
    def start(self):
        self.count = 0

    def on_message(self, event):
        if not event.startswith(f"e{self.count + 1}:"):
            return LATER
        self.count += 1
        return self.deliver(event)


class Acting(pubsub.Broker):
    def start(self):
        self.outbox = []

    def on_publish(self, event):
        self.outbox.append(event)

    def actions(self):
        return self.outbox[:1]

    def act(self, event):
        self.broadcast(self.clients, self.outbox.pop(0))


class Choosing(pubsub.Subscriber):
    def on_message(self, event):
        if self.choose([True, False]):
            self.deliver(event)


class Sampling(pubsub.Subscriber):
    def on_message(self, event):
        if random.random() < 0.9:
            self.deliver(event)


class Inventing(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver([event])
        self.deliver("e99:a@b1")


class Polite(Plain):
    def on_leave(self):
        self.send(self.broker, "goodbye")  # and it is never ready


class Forgetful(Flooding):
    def start(self):
        self.log = []

    def on_publish(self, event):
        self.log.append(event)
        if len(self.log) > 100:
            self.log.pop(0)
        super().on_publish(event)


class Raising(pubsub.Subscriber):
    def on_message(self, event):
        raise KeyError(event)


SEEN = []


class Impure(pubsub.Subscriber):
    def on_message(self, event):
        SEEN.append(event)


flood = pubsub.model(Flooding, Plain, topics="a")
resend = pubsub.model(Resending, Plain)
direct = pubsub.model(Direct, Plain, direct=True)
swap = pubsub.model(Swapping, Plain)
act = pubsub.model(Acting, Plain)
choose = pubsub.model(Flooding, Choosing)
draw = pubsub.model(Flooding, Sampling)
invent = pubsub.model(Flooding, Inventing)
polite = pubsub.model(pubsub.Broker, Polite, kinds="announced-move")
reconnect = pubsub.model(Resending, Plain, kinds="reconnect+migrate")
forget = pubsub.model(Forgetful, Plain)
raises = pubsub.model(Flooding, Raising)
impure = pubsub.model(Flooding, Impure)
faulty = pubsub.model(
    Flooding,
    Plain,
    duplicates=1,
    capacity=3,
    subscribers=2,
    always=[lambda: True],
)


def hidden() -> Network:
    return flood()


def injecting() -> Network:
    return replace(flood(), moves=[Inject("b1", "e0:a@b1")])


def synchronous() -> Network:
    return pubsub.model(Flooding, Plain, synchronous=[("b1", "b2")])()


def retry(graph=None, latency=0.01) -> Network:
    return pubsub.model(Retrying, Acknowledging, latency=latency)(graph)


def defer(graph=None, order="fifo") -> Network:
    return pubsub.model(Swapping, InOrder, order=order)(graph)


def beacon(graph=None, period=0.25) -> Network:
    class Beacon(Plain):
        def on_attach(self):
            self.set_timer(self.name, period)

        def timeout(self, name):
            self.send(self.broker, "here")
            self.set_timer(name, period)

    class Quiet(Flooding):
        def on_message(self, sender, event):
            if event != "here":
                super().on_message(sender, event)

    return pubsub.model(Quiet, Beacon, periodic=["*"])(graph)


printed = pubsub.bundled("mft-pubsub")
repair = pubsub.bundled("mft-pubsub-r")
printed_with_cuts = pubsub.bundled("mft-pubsub", kinds="client-move+migrate+link-down")
repair_with_cuts = pubsub.bundled("mft-pubsub-r", kinds="client-move+migrate+link-down")
