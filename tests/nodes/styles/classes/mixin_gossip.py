"""A replicated counter, with generics, an abstract base and mixins."""

import abc
import copy
from typing import Generic, Protocol, Self, TypeVar
from roamcheck import Inject, Network, Node


class Lattice(Protocol):
    def __or__(self, other: Self) -> Self: ...


T = TypeVar("T", bound=Lattice)


class GCounter:
    def __init__(self, counts=None):
        self.counts = dict(counts or {})

    def __or__(self, other):
        keys = self.counts.keys() | other.counts.keys()
        return GCounter({k: max(self.counts.get(k, 0), other.counts.get(k, 0)) for k in keys})

    def __int__(self):
        return sum(self.counts.values())

    def __eq__(self, other):
        return isinstance(other, GCounter) and self.counts == other.counts


class GossipMixin:
    def gossip(self):
        self.broadcast(self.peers, copy.deepcopy(self.value))


class Replica(GossipMixin, Node, abc.ABC, Generic[T]):
    def __init__(self, peers, value: T):
        self.peers, self.value = peers, value

    @abc.abstractmethod
    def update(self) -> None: ...

    def receive(self, sender, message):
        if sender is None:
            self.update()
            self.gossip()
        else:
            self.value |= message


class Counting(Replica[GCounter]):
    def update(self):
        self.value.counts[self.name] = self.value.counts.get(self.name, 0) + 1


def grows(before: Counting, after: Counting):
    return int(after.value) >= int(before.value)


def agree(a, b):
    return a.value == b.value


def model():
    nodes = {name: Counting({"a", "b"}, GCounter()) for name in "ab"}
    moves = [Inject("a", "add"), Inject("b", "add")]
    return Network(
        nodes, moves=moves, duplicates=1, order="any", every_step=[grows], when_quiescent=[agree]
    )
