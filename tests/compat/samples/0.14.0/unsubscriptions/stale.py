"""Brokers that go on delivering for a dropped filter. `stale` does so only after a hand-over."""

from roamcheck import pubsub


class Broker(pubsub.Broker):
    def start(self):
        self.wants = {}
        self.stored = []

    def on_publish(self, event):
        for s, filters in sorted(self.wants.items()):
            if s not in self.clients:
                self.stored += [event] * (1 if filters else 2)
            elif pubsub.matches(event, filters):
                self.send(s, event)

    def on_message(self, s, filters):
        self.wants[s] = filters
        for event in self.stored:
            self.send(s, event)
        self.stored = []


class Deaf(Broker):
    def on_message(self, s, filters):
        self.wants.setdefault(s, filters)


class Subscriber(pubsub.Subscriber):
    def on_attach(self):
        self.send(self.broker, self.filters)

    def on_filters(self):
        if self.broker:
            self.on_attach()

    def on_message(self, event):
        self.deliver(event)


BOUNDS = {"brokers": 1, "topics": "a", "kinds": "client-move+unsubscribe"}
stale = pubsub.model(Broker, Subscriber, **BOUNDS)
deaf = pubsub.model(Deaf, Subscriber, **BOUNDS)
