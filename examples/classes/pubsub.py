"""Mobile publish/subscribe: every broker logs every event. It has one bug.

Events flood the tree. A subscriber tells each new broker what it wants and what it has seen, and
gets the rest from that broker's log. roamcheck supplies the publishers, moves and properties.
"""

from roamcheck import pubsub


class Broker(pubsub.Broker):
    def start(self):
        self.log = []
        self.wants = {}  # the filters of each subscriber that is here

    def on_publish(self, event):
        self.on_message(None, ("event", event))

    def on_message(self, sender, message):
        match message:
            case "event", event:
                self.log.append(event)
                self.broadcast([b for b in self.neighbours if b != sender], message)
                for subscriber, filters in sorted(self.wants.items()):
                    if pubsub.matches(event, filters):
                        self.send(subscriber, event)
            case "hello", filters, seen:
                self.wants[sender] = filters
                for event in self.log:
                    if pubsub.matches(event, filters) and event not in seen:
                        self.send(sender, event)

    def on_link_down(self, other):
        self.wants.pop(other, None)


class Subscriber(pubsub.Subscriber):
    def start(self):
        self.seen = ()

    def on_attach(self):
        self.send(self.broker, ("hello", self.filters, self.seen))

    def on_message(self, event):
        self.seen += (event,)
        self.deliver(event)


protocol = pubsub.model(Broker, Subscriber, moves=1, topics="a")  # `--set` overrides these
