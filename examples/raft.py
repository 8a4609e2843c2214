"""Raft's leader election: at most one server leads in each term.

Five servers have too many states to check exhaustively, so use `roamcheck hunt`. With
`--set durable_vote=false` a server forgets its vote when it restarts, and can vote twice.
Log replication and heartbeats are omitted.
"""

from dataclasses import dataclass, replace

from roamcheck import Crash, Network, Restart


@dataclass(frozen=True)
class RequestVote:
    term: int


@dataclass(frozen=True)
class Vote:
    term: int


@dataclass(frozen=True)
class Server:
    name: str
    peers: tuple[str, ...]
    max_term: int
    durable_vote: bool
    term: int = 0
    voted_for: str | None = None
    votes: frozenset[str] = frozenset()  # empty unless it is a candidate or the leader

    @property
    def is_leader(self):
        return 2 * len(self.votes) > len(self.peers) + 1

    def timers(self):
        return {"election": 1} if self.term < self.max_term and not self.is_leader else {}

    def timeout(self, name):
        term = self.term + 1
        candidate = replace(self, term=term, voted_for=self.name, votes=frozenset({self.name}))
        return candidate, [(peer, RequestVote(term)) for peer in self.peers]

    def receive(self, sender, message):
        server = self
        if message.term > self.term:
            server = replace(self, term=message.term, voted_for=None, votes=frozenset())
        match message:
            case RequestVote(server.term) if server.voted_for in (None, sender):
                return replace(server, voted_for=sender), [(sender, Vote(server.term))]
            case Vote(server.term) if server.votes:
                return replace(server, votes=server.votes | {sender})
        return server

    def restart(self):
        vote = self.voted_for if self.durable_vote else None
        return replace(self, voted_for=vote, votes=frozenset())


def one_leader(a: Server, b: Server):
    assert not (a.is_leader and b.is_leader and a.term == b.term), "two leaders in one term"


def raft(servers=5, max_term=2, durable_vote=True):
    names = [f"s{number}" for number in range(1, servers + 1)]
    nodes = {
        name: Server(name, tuple(peer for peer in names if peer != name), max_term, durable_vote)
        for name in names
    }
    reboots = [[Crash(name), Restart(name)] for name in names[: servers // 2]]
    return Network(nodes, moves=reboots, always=[one_leader])
