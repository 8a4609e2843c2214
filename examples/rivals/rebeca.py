"""Hand-overs without notice, in the style of REBECA. This is not REBECA.

Summaries of it give a virtual counterpart that stands in for an absent client, and subscriptions
that are issued again. Each rule marked "Ours" fills a gap; docs/findings/others.md has the sources.
None of them covers a second move during a relocation, and neither does this model.
"""

from roamcheck import pubsub


class Border(pubsub.Broker):
    def start(self):
        self.hops = {}  # by client
        self.wants = {}
        self.counterparts = {}  # by client: the number before its first logged event, and the log
        self.held = {}  # by client: fresh events, which wait for the replay
        self.greeted = set()  # the clients that have said hello on their present link

    def on_publish(self, event):
        # Ours: an event names its clients, so that it can turn back where their path has turned.
        self.forward(event, [c for c in sorted(self.wants) if pubsub.matches(event, self.wants[c])])

    def forward(self, event, clients):
        for hop in self.neighbours:
            if behind := [c for c in clients if self.hops.get(c) == hop]:
                self.send(hop, ("event", event, behind))
        for client in clients:
            if self.hops.get(client) == client and client in self.held:
                self.held[client].append(event)
            elif self.hops.get(client) == client:
                self.notify(client, event)

    def notify(self, client, event):
        """Ours: events are numbered and logged, and a client names the last that it has seen."""
        before, log = self.counterparts.setdefault(client, (0, []))
        log.append(event)
        if client in self.greeted:
            self.send(client, (before + len(log), event))

    def on_link_up(self, other):
        self.greeted.discard(other)  # Ours: a new connection ends the session of an older one.

    def on_link_down(self, other):
        if other not in self.clients:  # Ours: otherwise a newer connection has taken over.
            self.greeted.discard(other)

    def on_message(self, sender, message):
        match message:
            case "event", event, clients:
                self.forward(event, clients)
            case "subscribe", client, filters:  # Ours: with no advertisements, all brokers hear it.
                self.hops.setdefault(client, sender)
                self.wants[client] = filters
                self.broadcast([hop for hop in self.neighbours if hop != sender], message)
            case "hello", last, filters:
                self.greeted.add(sender)
                if sender in self.hops:
                    self.held.setdefault(sender, [])
                    self.fetch(sender, sender, last)
                if self.wants.get(sender) != filters:
                    self.on_message(sender, ("subscribe", sender, filters))
            case "fetch", client, last if client in self.hops:
                self.fetch(sender, client, last)
            case "replay", client, last, events:
                self.replay(client, last, events)

    def fetch(self, sender, client, last):
        """Ours: the request turns the old path round, and the replay comes back along it."""
        old, self.hops[client] = self.hops[client], sender
        if old == client:
            before, log = self.counterparts.pop(client, (last, []))
            self.replay(client, last, log[max(0, last - before) :])
        else:
            self.send(old, ("fetch", client, last))

    def replay(self, client, last, events):
        if self.hops[client] == client:
            self.counterparts[client] = last, []
            for event in events + self.held.pop(client, []):
                self.notify(client, event)
        else:
            self.send(self.hops[client], ("replay", client, last, events))


class Client(pubsub.Subscriber):
    def start(self):
        self.last = 0

    def on_attach(self):
        self.send(self.broker, ("hello", self.last, self.filters))

    def on_filters(self):
        if self.broker:
            self.send(self.broker, ("subscribe", self.name, self.filters))

    def on_message(self, message):
        self.last, event = message
        self.deliver(event)


rebeca = pubsub.model(Border, Client)
