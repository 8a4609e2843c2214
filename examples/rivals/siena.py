"""Proxies on top of plain publish/subscribe, in the style of SIENA's mobility service.

This is not SIENA. Summaries of it give the proxies, move-out and move-in, and flooding to find the
two brokers. Each rule marked "Ours" fills a gap; docs/findings/others.md has the sources.
"""

from roamcheck import LATER, pubsub


class Proxy(pubsub.Broker):
    def start(self):
        self.routes = {}  # by (client, its proxy): the next hop and the filters
        self.buffers = {}  # by client that is away or still moving in: its events

    def on_publish(self, event):
        self.route(None, event)

    def route(self, sender, event):
        wanted = [hop for hop, filters in self.routes.values() if pubsub.matches(event, filters)]
        for hop in [*self.neighbours, *self.subscribers]:
            if hop != sender and hop in wanted:
                if hop in self.buffers:
                    self.buffers[hop].append(event)
                else:
                    self.send(hop, ("event", event))

    def on_message(self, sender, message):
        match message:
            case "event", event:
                self.route(sender, event)
            case "move-out":
                if sender in self.buffers:
                    return LATER  # Ours: move-out waits for the last move-in, and is acknowledged.
                self.buffers[sender] = []
                self.send(sender, "bye")
            case "move-in", old, filters:
                self.flood(sender, ("subscribe", sender, self.name, filters))
                if old in (None, self.name):
                    self.release(sender, [])
                else:
                    self.buffers[sender] = []
                    self.flood(None, ("ping", sender, old, self.name))
            case "download", client:  # Ours: the buffer travels over a direct line.
                self.direct(sender, ("buffer", client, self.buffers.pop(client, [])))
                self.flood(None, ("subscribe", client, self.name, ()))
            case "buffer", client, events:
                self.release(client, events)
            case _:
                self.flood(sender, message)
        return None

    def flood(self, sender, message):
        """Ours: all of these reach every broker, which decides the cost of a hand-over."""
        self.broadcast([hop for hop in self.neighbours if hop != sender], message)
        match message:
            case "subscribe", client, proxy, ():
                self.routes.pop((client, proxy), None)
            case "subscribe", client, proxy, filters:
                self.routes[client, proxy] = sender, filters
            # Ours: ping and pong show that the new subscription has reached the old proxy.
            case "ping", client, old, new if old == self.name:
                self.flood(None, ("pong", client, old, new))
            case "pong", client, old, new if new == self.name:
                self.direct(old, ("download", client))

    def release(self, client, older):
        newer = [event for event in self.buffers.pop(client, []) if event not in older]
        for event in older + newer:  # Ours: the old buffer comes first.
            self.send(client, ("event", event))


class Client(pubsub.Subscriber):
    def start(self):
        self.proxy = None
        self.seen = set()

    def on_attach(self):
        self.send(self.broker, ("move-in", self.proxy, self.filters))
        self.proxy = self.broker

    def on_leave(self):
        self.send(self.broker, "move-out")

    def on_filters(self):
        if self.broker:
            self.send(self.broker, ("subscribe", self.name, self.broker, self.filters))

    def on_message(self, message):
        if message == "bye":
            self.ready()
        elif message[1] not in self.seen:  # Ours: a copy that comes after the merge is dropped too.
            self.seen.add(message[1])
            self.deliver(message[1])


siena = pubsub.model(Proxy, Client, direct=True, kinds="announced-move")
