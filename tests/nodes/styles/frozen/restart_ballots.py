"""An acceptor whose promise survives a reboot, with ordered NamedTuples."""

from dataclasses import dataclass, replace
from typing import NamedTuple, Optional
from roamcheck import Crash, Network, Restart


class Ballot(NamedTuple):
    round: int = 0
    owner: str = ""

    def next(self, owner):
        return self._replace(round=self.round + 1, owner=owner)


@dataclass(frozen=True)
class Acceptor:
    promised: Ballot = Ballot()
    last_caller: Optional[str] = None

    def restart(self):
        return type(self)(promised=self.promised)

    def receive(self, sender, ballot):
        if ballot <= self.promised:
            return None
        return Acceptor(ballot, sender), [(sender, ballot)]


@dataclass(frozen=True)
class Proposer:
    name: str
    asked: bool = False
    promise: Ballot = Ballot()

    def actions(self):
        return () if self.asked else ("prepare",)

    def act(self, action):
        return replace(self, asked=True), [("acceptor", Ballot().next(self.name))]

    def receive(self, sender, ballot):
        return replace(self, promise=ballot)


def remembered(acceptor, proposer: Proposer):
    return proposer.promise <= acceptor.promised


def model():
    nodes = {"acceptor": Acceptor(), "x": Proposer("x"), "y": Proposer("y")}
    return Network(nodes, moves=[[Crash("acceptor"), Restart("acceptor")]], always=[remembered])
