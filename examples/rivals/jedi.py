"""Announced hand-overs on a hierarchy of servers, in the style of JEDI. This is not JEDI.

Summaries of JEDI give moveOut and moveIn, subscriptions that are issued again, and a line between
the two servers. Each rule marked "Ours" fills a gap; docs/findings/others.md has the sources.
"""

from roamcheck import LATER, pubsub


class Server(pubsub.Broker):
    def start(self):
        self.below = {}  # by (client, its server): the next hop and the filters
        self.stored = {}  # by client that is away or still moving in: its events

    def on_publish(self, event):
        self.dispatch(None, event)

    def dispatch(self, sender, event):
        # Ours: every event climbs to the root, and descends where it is wanted.
        wanted = [hop for hop, filters in self.below.values() if pubsub.matches(event, filters)]
        for hop in [*self.neighbours, *self.subscribers]:
            if hop != sender and (hop == self.parent or hop in wanted):
                if hop in self.stored:
                    self.stored[hop].append(event)
                else:
                    self.send(hop, ("event", event))

    def on_message(self, sender, message):
        match message:
            case "event", event:
                self.dispatch(sender, event)
            case "subscribe", key, filters:
                self.subscribe(sender, key, filters)
            case "moveOut":
                if sender in self.stored:
                    return LATER  # Ours: moveOut waits for the last moveIn, and is acknowledged.
                self.stored[sender] = []
                self.send(sender, "bye")
            case "moveIn", old, filters:  # Ours: the client supplies its filters.
                self.subscribe(sender, (sender, self.name), filters)
                if old in (None, self.name):
                    self.release(sender, [])
                else:
                    self.stored[sender] = []
                    self.climb((), ("subscribed", sender, old))
            case "climb", path, then:
                self.climb(path, then)
            case "descend", path, then:
                self.descend(path, then)
            case "subscribed", client, old:
                self.direct(old, ("fetch", client))
            case "fetch", client:
                if self.parent:
                    self.send(self.parent, ("subscribe", (client, self.name), ()))
                self.climb((), ("unsubscribed", client, sender))
            case "unsubscribed", client, new:
                self.below.pop((client, self.name), None)
                self.direct(new, ("stored", client, self.stored.pop(client, [])))
            case "stored", client, events:
                self.release(client, events)
        return None

    def subscribe(self, hop, key, filters):
        self.below[key] = hop, filters
        if not filters:
            del self.below[key]
        if self.parent:  # Ours: a subscription goes only towards the root.
            self.send(self.parent, ("subscribe", key, filters))

    def climb(self, path, then):
        """Ours: a round trip to the root flushes the events that took the former route."""
        if self.parent:
            self.send(self.parent, ("climb", (*path, self.name), then))
        else:
            self.descend(path, then)

    def descend(self, path, then):
        if path:
            self.send(path[-1], ("descend", path[:-1], then))
        else:
            self.on_message(None, then)

    def release(self, client, older):
        # Ours: nothing removes copies, since the Phoenix paper reports duplicates in JEDI.
        for event in older + self.stored.pop(client, []):
            self.send(client, ("event", event))


class Client(pubsub.Subscriber):
    def start(self):
        self.server = None

    def on_attach(self):
        self.send(self.broker, ("moveIn", self.server, self.filters))
        self.server = self.broker

    def on_leave(self):
        self.send(self.broker, "moveOut")

    def on_filters(self):
        if self.broker:
            self.send(self.broker, ("subscribe", (self.name, self.broker), self.filters))

    def on_message(self, message):
        if message == "bye":
            self.ready()
        else:
            self.deliver(message[1])


jedi = pubsub.model(Server, Client, direct=True, kinds="announced-move")
