"""Two-phase commit, with mutable dataclasses, enums and match."""

from __future__ import annotations
from dataclasses import dataclass, field
from enum import Enum, auto
from roamcheck import Network, Node


class Phase(Enum):
    WORKING = auto()
    PREPARED = auto()
    COMMITTED = auto()
    ABORTED = auto()


@dataclass
class Vote:
    yes: bool


@dataclass
class Decision:
    outcome: Phase


@dataclass
class Coordinator(Node):
    members: list[str]
    votes: dict[str, bool] = field(default_factory=dict)

    def start(self):
        self.broadcast(self.members, "prepare")

    def receive(self, sender: str, message: Vote):
        self.votes[sender] = message.yes
        if self.votes.keys() == set(self.members):
            outcome = Phase.COMMITTED if all(self.votes.values()) else Phase.ABORTED
            self.broadcast(self.members, Decision(outcome))


@dataclass
class Member(Node):
    phase: Phase = Phase.WORKING

    def receive(self, sender, message):
        match message:
            case "prepare":
                yes = self.choose([True, False])
                self.phase = Phase.PREPARED if yes else Phase.ABORTED
                self.send(sender, Vote(yes))
            case Decision(outcome=outcome):
                self.phase = outcome
            case _:
                raise ValueError(f"unexpected {message!r}")


def consistent(p: Member, q: Member) -> bool:
    return not (p.phase is Phase.COMMITTED and q.phase is Phase.ABORTED)


def decided(p: Member) -> bool:
    return p.phase in {Phase.COMMITTED, Phase.ABORTED}


def model() -> Network:
    nodes = {"tm": Coordinator(["a", "b"]), "a": Member(), "b": Member()}
    return Network(nodes, always=[consistent], when_quiescent=[decided], terminates=True)
