"""Paxos after Lamport: acceptors, and a leader for each ballot; messages arrive in any order."""

from dataclasses import dataclass, replace
from typing import Any

from roamcheck import Network


@dataclass(frozen=True)
class Leader:
    ballot: int
    acceptors: tuple
    values: tuple
    began: bool = False
    promised: frozenset = frozenset()
    proposed: Any = None

    def timers(self):
        if not self.began:
            return {"ask": 1}
        if self.proposed is None and 2 * len(self.promised) > len(self.acceptors):
            last = max((vote for _, vote in self.promised if vote), default=None)
            return dict.fromkeys([last[1]] if last else self.values, 1)
        return {}

    def timeout(self, name):
        if name == "ask":
            return replace(self, began=True), [(a, ("1a", self.ballot)) for a in self.acceptors]
        return replace(self, proposed=name), [
            (a, ("2a", self.ballot, name)) for a in self.acceptors
        ]

    def receive(self, sender, vote):
        if self.proposed is not None:
            return None
        return replace(self, promised=self.promised | {(sender, vote)})


@dataclass(frozen=True)
class Acceptor:
    ballot: int = 0
    vote: Any = None

    def receive(self, leader, message):
        match message:
            case ("1a", ballot) if ballot > self.ballot:
                return replace(self, ballot=ballot), [(leader, self.vote)]
            case ("2a", ballot, value) if ballot >= self.ballot:
                return Acceptor(ballot, (ballot, value))


def agree(one: Acceptor, other: Acceptor, third: Acceptor):
    """two never vote for different values in one ballot"""
    return not (one.vote and other.vote and one.vote[0] == other.vote[0] and one.vote != other.vote)


def ballots(leaders=3, acceptors=3):
    names = tuple(f"a{n}" for n in range(1, acceptors + 1))
    nodes = {f"l{n}": Leader(n, names, ("x", "y")) for n in range(1, leaders + 1)}
    links = [(leader, name) for leader in nodes for name in names]
    nodes |= dict.fromkeys(names, Acceptor())
    return Network(nodes, links, order="any", always=[agree])
