"""Networks whose client opens and closes its own link."""

from dataclasses import dataclass, replace

from roamcheck import Crash, Inject, Network, Open, Restart


@dataclass(frozen=True)
class Client:
    retry: str
    connected: bool = False

    def start(self):
        return self, [Open("server")]

    def timers(self):
        return {"redial": 0.002} if self.retry == "timer" and not self.connected else {}

    def timeout(self, name):
        return self, [Open("server")]

    def open_failed(self, other):
        return self, [Open(other)] if self.retry == "failure" else []

    def opened(self, other, instead_of):
        return replace(self, connected=True)


@dataclass(frozen=True)
class Server:
    accepted: bool = False

    def link_up(self, other):
        return Server(True)

    def restart(self):
        return self


@dataclass(frozen=True)
class Scripted:
    """Sends its request when told to, and records what happens to its link."""

    request: tuple
    events: tuple[str, ...] = ()

    def receive(self, sender, message):
        return self, self.request

    def opened(self, other, instead_of):
        return replace(self, events=(*self.events, "opened"))

    def open_failed(self, other):
        return replace(self, events=(*self.events, "failed"))

    def link_down(self, other):
        return replace(self, events=(*self.events, "down"))


def connected(client):
    return client.connected


def accepted(client, server):
    return server.accepted or not client.connected


def dial(retry):
    nodes = {"client": Client(retry), "server": Server()}
    moves = [[Crash("server"), Restart("server")]]
    return Network(nodes, [], moves, always=[accepted], eventually_always=[connected])


def scripted(request, events, linked=False, before=(), after=()):
    def has_events(client):
        return client.events == events

    nodes = {"client": Scripted(request), "server": Server()}
    moves = [[*before, Inject("client", "go"), *after]]
    return Network(nodes, None if linked else [], moves, eventually_always=[has_events])
