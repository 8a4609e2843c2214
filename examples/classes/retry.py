"""A client retries a payment until the server acknowledges it. The server reboots once."""

from roamcheck import Crash, Network, Node, Restart


class Client(Node):
    def __init__(self):
        self.acknowledged = False

    def start(self):
        self.send("server", "pay")
        self.set_timer("server")  # named after the peer

    def timeout(self, name):
        self.start()

    def receive(self, sender, message):
        self.acknowledged = True
        self.cancel_timer("server")


class Server(Node):
    durable = ("charges",)  # the attributes that survive a crash

    def __init__(self):
        self.seen = False
        self.charges = 0

    def receive(self, sender, message):
        if not self.seen:
            self.seen = True
            self.charges += 1
        self.send(sender, "ack")


class DurableServer(Server):
    durable = ("charges", "seen")


def at_most_once(server):
    assert server.charges <= 1, "the client was charged twice"


def completes(client):
    return client.acknowledged


def retry(durable=False):
    nodes = {"client": Client(), "server": DurableServer() if durable else Server()}
    moves = [[Crash("server"), Restart("server")]]
    return Network(
        nodes,
        moves=moves,
        losses=1,
        early_timeouts=1,
        always=[at_most_once],
        eventually_always=[completes],
    )
