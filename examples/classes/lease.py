"""A server grants a lease to one client at a time, and takes it back after ten seconds.

A client counts from the grant's arrival, so it still holds the lease when the server grants it
again. The fix (`--set margin=2`) gives it up early, by more than the latency plus the clock drift.
Renewals and crashes are omitted.
"""

from roamcheck import LATER, Network, Node

LEASE_SECONDS = 10


class Server(Node):
    def __init__(self):
        self.holder = None

    def receive(self, client, request):
        if self.holder is not None:
            return LATER
        self.holder = client
        self.send(client, "grant")
        self.set_timer("expiry", LEASE_SECONDS)

    def timeout(self, name):
        self.holder = None


class Client(Node):
    def __init__(self, duration):
        self.duration = duration
        self.phase = "waiting"

    def start(self):
        self.send("server", "acquire")

    def receive(self, server, grant):
        self.phase = "holding"
        self.set_timer("release", self.duration)

    def timeout(self, name):
        self.phase = "done"


def exclusive(a, b):
    assert not a.phase == b.phase == "holding", "both clients hold the lease"


def served(client: Client):
    return client.phase == "done"


def lease(margin=0.0, drift=0.0, latency=1.0):
    duration = (LEASE_SECONDS - margin - drift, LEASE_SECONDS - margin + drift)
    nodes = {"server": Server(), "a": Client(duration), "b": Client(duration)}
    return Network(nodes, latency=latency, always=[exclusive], at_last=[served])
