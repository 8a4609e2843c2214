"""A client retries a payment until the server acknowledges it. The server reboots once."""

from dataclasses import dataclass, replace

from roamcheck import Crash, Network, Restart


@dataclass(frozen=True)
class Client:
    acknowledged: bool = False

    def start(self):
        return self, [("server", "pay")]

    def timers(self):
        return {} if self.acknowledged else {"server": 1}  # named after the peer

    def timeout(self, name):
        return self, [("server", "pay")]

    def receive(self, sender, message):
        return Client(acknowledged=True)


@dataclass(frozen=True)
class Server:
    durable: bool  # whether `seen` survives a crash
    seen: bool = False
    charges: int = 0

    def receive(self, sender, message):
        charges = self.charges if self.seen else self.charges + 1
        return replace(self, seen=True, charges=charges), [(sender, "ack")]

    def restart(self):
        return replace(self, seen=self.seen and self.durable)


def at_most_once(server):
    assert server.charges <= 1, "the client was charged twice"


def completes(client):
    return client.acknowledged


def retry(durable=False):
    nodes = {"client": Client(), "server": Server(durable)}
    moves = [[Crash("server"), Restart("server")]]
    return Network(
        nodes,
        moves=moves,
        losses=1,
        early_timeouts=1,
        always=[at_most_once],
        eventually_always=[completes],
    )
