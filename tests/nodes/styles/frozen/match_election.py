"""Election on a ring, with match on messages and several initial states."""

from __future__ import annotations
import dataclasses as dc
from itertools import permutations
from typing import assert_never
from roamcheck import Network


@dc.dataclass(frozen=True)
class Candidate:
    rank: int


@dc.dataclass(frozen=True)
class Elected:
    rank: int


@dc.dataclass(frozen=True)
class Process:
    rank: int
    right: str
    leader: int | None = None

    def start(self):
        return self, [(self.right, Candidate(self.rank))]

    def receive(self, sender: str, message: Candidate | Elected):
        match message:
            case Candidate(rank) if rank > self.rank:
                return self, [(self.right, message)]
            case Candidate(self.rank):
                return self, [(self.right, Elected(self.rank))]
            case Candidate():
                return None
            case Elected(rank):
                onward = [] if rank == self.rank else [(self.right, message)]
                return dc.replace(self, leader=rank), onward
            case _:
                assert_never(message)


def highest(p: Process):
    return p.leader in (None, 3)


def known(p: Process):
    return p.leader is not None


def model():
    rings = [
        {name: Process(rank, right) for name, right, rank in zip("abc", "bca", (*ranks, 3))}
        for ranks in permutations((1, 2))
    ]
    return Network(rings, always=[highest], eventually_always=[known], terminates=True)
