"""Agreement on the least proposal, with generators for choice and frozensets."""

from dataclasses import dataclass, field, replace
from typing import ClassVar
from roamcheck import Network


@dataclass(frozen=True)
class Party:
    PEERS: ClassVar[tuple[str, ...]] = ("p", "q")
    me: str
    heard: frozenset = field(default_factory=frozenset)

    @property
    def decision(self):
        return min(v for _, v in self.heard) if len(self.heard) == len(self.PEERS) else None

    def start(self):
        for value in range(3):
            yield self, [(peer, value) for peer in self.PEERS]

    def receive(self, sender, value):
        yield replace(self, heard=self.heard | {(sender, value)})


def agreement(p, q):
    return None in (p.decision, q.decision) or p.decision == q.decision


def irrevocable(before: Party, after: Party):
    return before.decision in (None, after.decision)


def model():
    return Network(
        {name: Party(name) for name in Party.PEERS},
        always=[agreement],
        every_step=[irrevocable],
        sometimes=[lambda p: p.decision == 2],
    )
