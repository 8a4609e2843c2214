"""MQTT session takeover: a client reconnects before the broker notices that it was gone.

Cleaning up the old connection then deletes the new session. The fix (`--set fixed=true`) deletes
a session only when its own connection ends. Topics, QoS and wills are omitted.
"""

from roamcheck import Network, Node


class Client(Node):
    def link_down(self, broker):
        self.open(broker)


class Broker(Node):
    def __init__(self):
        self.sessions = {"client": 0}  # each client's connection; an initial link is number 0

    def link_up(self, client, *, connection):
        self.sessions[client] = connection

    def link_down(self, client, *, connection):
        self.sessions.pop(client, None)


class FixedBroker(Broker):
    def link_down(self, client, *, connection):
        if self.sessions.get(client) == connection:
            del self.sessions[client]


def online(broker):
    assert "client" in broker.sessions, "the client has no session"


def takeover(fixed=False, transport="tcp", disconnects=1):
    nodes = {"client": Client(), "broker": FixedBroker() if fixed else Broker()}
    return Network(nodes, transport=transport, disconnects=disconnects, eventually_always=[online])
