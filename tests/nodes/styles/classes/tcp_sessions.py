"""Sessions over TCP connections that break, with SimpleNamespace and suppress."""

from contextlib import suppress
from types import SimpleNamespace
from roamcheck import Network, Node


class Client(Node):
    def __init__(self):
        self.welcomed = False

    def start(self):
        self.open("server")

    def opened(self, other, instead_of):
        self.send(other, SimpleNamespace(kind="login", user=self.name))

    def receive(self, sender, message):
        self.welcomed = True

    def link_down(self, other):
        self.welcomed = False
        self.open(other)


class Server(Node):
    def __init__(self):
        self.sessions = {}

    def receive(self, sender, message, *, connection):
        self.sessions[connection] = SimpleNamespace(user=message.user)
        self.send(sender, "welcome")

    def link_down(self, other, *, connection):
        with suppress(KeyError):
            del self.sessions[connection]


def one_session(server):
    return [session.user for session in server.sessions.values()] == ["client"]


def model():
    return Network(
        {"client": Client(), "server": Server()},
        links=[],
        transport="tcp",
        disconnects=1,
        eventually_always=[one_session],
    )
