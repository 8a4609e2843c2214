"""Events flood the tree, and a subscriber repeats its filters until its broker confirms them."""

from roamcheck import pubsub


class Broker(pubsub.Broker):
    def start(self):
        self.wants = ()

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, message):
        if sender in self.clients:
            self.take(message)
            self.send(sender, self.wants)
        else:
            self.broadcast([b for b in self.neighbours if b != sender], message)
            if pubsub.matches(message, self.wants):
                self.broadcast(self.clients, message)

    def take(self, filters):
        self.wants = filters


class NeverAdds(Broker):
    """It cuts a request off after one filter, so "b" is never confirmed or served."""

    def take(self, filters):
        self.wants = filters[:1]


class Subscriber(pubsub.Subscriber):
    def start(self):
        self.set_timer("housekeeping", 3)

    def on_attach(self):
        self.timeout("retry")

    def on_filters(self):
        self.timeout("retry")

    def timeout(self, name):
        if name == "retry":
            self.send(self.broker, self.filters)
        self.set_timer(name, 3)

    def on_message(self, message):
        if isinstance(message, str):
            self.deliver(message)
        elif message == self.filters:
            self.cancel_timer("retry")


class NeverDrops(Subscriber):
    """It does not report that it has dropped its last filter, so events keep coming."""

    def on_filters(self):
        if self.filters:
            super().on_filters()


BOUNDS = {
    "brokers": 2,
    "kinds": "subscribe+unsubscribe",
    "moves": 1,
    "latency": 1,
    "periodic": "housekeeping",
}
correct = pubsub.model(Broker, Subscriber, **BOUNDS)
never_adds = pubsub.model(NeverAdds, Subscriber, **BOUNDS)
never_drops = pubsub.model(Broker, NeverDrops, **BOUNDS)


class Forgetful(Broker):
    def on_link_down(self, other):
        self.wants = ()


class Careful(Broker):
    def on_link_down(self, other):
        if other not in self.clients:
            self.wants = ()


forgetful = pubsub.model(Forgetful, Subscriber, **BOUNDS)
careful = pubsub.model(Careful, Subscriber, **BOUNDS)
widened = pubsub.model(NeverAdds, Subscriber, **BOUNDS | {"latency": 0.001})
