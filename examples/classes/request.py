"""A client retries a request over a lossy link until the server acknowledges it.

Run `roamcheck check` on this file. Add `--set deduplicate=false` to get a counterexample.
"""

from roamcheck import Network, Node


# A node keeps its state in ordinary attributes. Each handler call is one atomic step.
class Client(Node):
    def __init__(self):
        self.done = False

    def start(self):
        self.send_request()

    def timeout(self, name):
        self.send_request()

    def send_request(self):
        self.send("server", "request")
        # A timer named after a neighbour fires only while no message is in flight between
        # the two, which keeps the state space finite.
        self.set_timer("server")

    def receive(self, sender, message):
        self.done = True
        self.cancel_timer("server")


class Server(Node):
    def __init__(self, deduplicate):
        self.deduplicate = deduplicate
        self.executed = []

    def receive(self, sender, message):
        if not (self.deduplicate and message in self.executed):
            self.executed.append(message)
        self.send(sender, "ack")


# A property's parameters name the nodes that it reads.
def at_most_once(server):
    """the request is executed at most once"""
    return len(server.executed) <= 1


def completes(client):
    """the client gets an acknowledgement"""
    return client.done


# `--set NAME=VALUE` sets this function's parameters.
def protocol(deduplicate=True):
    return Network(
        nodes={"client": Client(), "server": Server(deduplicate)},
        links=[("client", "server")],
        moves=[],  # environment events, such as roamcheck.Inject, LinkDown or Crash
        losses=1,  # how many messages may be lost
        early_timeouts=1,  # how often a timer may fire although a message is in flight
        always=[at_most_once],  # invariants (safety)
        eventually_always=[completes],  # eventually always true (liveness)
    )
