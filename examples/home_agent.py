"""A home agent forwards letters to a client that roams along three edge nodes.

The client's location updates carry a sequence number. If the agent ignores it (`--set
counts=False`), a stale update can replace a newer one, and letters circulate forever.
"""

from dataclasses import dataclass, replace

from roamcheck import Inject, Network, Walk


@dataclass(frozen=True)
class Home:
    counts: bool
    edge: str = "a"
    moves: int = 0  # the sequence number of the last accepted update

    def receive(self, sender, message):
        match message:
            case ("here", moves) if moves > self.moves or not self.counts:
                return replace(self, edge=sender, moves=moves)
            case ("letter", _):
                return self, [(self.edge, message)]


@dataclass(frozen=True)
class Edge:
    """Relays messages, and returns undeliverable ones to the home agent."""

    guest: bool = False

    def link_up(self, _):
        return Edge(True)

    def link_down(self, _):
        return Edge(False)

    def receive(self, sender, message):
        if sender == "client" or not self.guest:
            return self, [("home", message)]
        return self, [("client", message)]

    def returned(self, _, message):
        return self, [("home", message)]


@dataclass(frozen=True)
class Client:
    moves: int = 0
    got: tuple[str, ...] = ()

    def opened(self, edge, _):
        return replace(self, moves=self.moves + 1), [(edge, ("here", self.moves + 1))]

    def receive(self, _, message):
        return replace(self, got=(*self.got, message[1]))


def once(client):
    """no letter arrives twice"""
    return len(client.got) == len(set(client.got))


def arrives(client):
    """every letter has arrived"""
    return {"first", "second"} <= set(client.got)


def home_agent(counts=True):
    edges = {"a": Edge(guest=True), "b": Edge(), "c": Edge()}
    nodes = {"home": Home(counts), **edges, "client": Client()}
    links = [*(("home", edge) for edge in edges), ("a", "client")]
    letters = [Inject("home", ("letter", text)) for text in ("first", "second")]
    walks = [Walk("client", "a", "b"), Walk("client", "b", "c")]
    return Network(nodes, links, [*letters, walks], always=[once], eventually_always=[arrives])
