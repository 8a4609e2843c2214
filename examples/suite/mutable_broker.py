"""An ordinary broker for Algorithms 1 and 2 of the 2019 report. Every event matches."""

from collections import defaultdict

from roamcheck.spec.messages import Filters, Mig, Pub, Rep, Sub, Uns


class Broker:
    def __init__(self, name, peers, routes, send):
        self.name = name
        self.peers = set(peers)
        self.clients = set()  # the subscribers that are connected now
        self.routes = dict(routes)  # (filter, subscriber) -> next hop
        self.queues = defaultdict(list)  # subscriber -> the events that it has missed
        self.send = send

    def receive(self, sender, message):
        match message:
            case Sub(topic, subscriber):
                self.routes.setdefault((topic, subscriber), sender)
                self.flood(sender, message)
            case Uns(topic, subscriber):
                self.routes.pop((topic, subscriber), None)
                self.flood(sender, message)
            case Pub(event):
                for hop in set(self.routes.values()) - {sender}:
                    behind = {owner for (_, owner), via in self.routes.items() if via == hop}
                    self.forward(hop, Pub(event, sent_for=tuple(sorted(behind))))
            case Rep(_, subscriber):
                self.forward(self.next_hop(subscriber), message)
            case Mig(subscriber, previous):
                topics = sorted(topic for topic, owner in self.routes if owner == subscriber)
                if sender == subscriber:
                    self.send(subscriber, Filters(tuple(topics)))
                if previous != self.name and self.next_hop(subscriber) in self.peers:
                    self.send(self.next_hop(subscriber), message)
                self.routes.update({(topic, subscriber): sender for topic in topics})
                for event in self.queues.pop(subscriber, []):
                    self.forward(sender, Rep(event, subscriber))

    def undelivered(self, hop, message):
        """Queue an event for the subscribers that it was sent for."""
        match message:
            case Rep(event, subscriber):
                self.queues[subscriber].append(event)
            case Pub(event, sent_for):
                for subscriber in sent_for:
                    self.queues[subscriber].append(event)

    def forward(self, hop, message):
        if hop in self.peers | self.clients:
            self.send(hop, message)
        else:
            self.undelivered(hop, message)

    def flood(self, sender, message):
        for peer in self.peers - {sender}:
            self.send(peer, message)

    def next_hop(self, subscriber):
        return next((hop for (_, owner), hop in self.routes.items() if owner == subscriber), None)
