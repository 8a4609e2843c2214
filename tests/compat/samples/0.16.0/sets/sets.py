"""Models whose traces depend on the order of a set that 0.16.0 did not explore."""

import asyncio
from dataclasses import dataclass, replace

from roamcheck import Inject, Network, Node, Program

NAMES = "xyz"


class Unpacker(Node):
    picked = None

    def receive(self, sender, message):
        self.picked = [*set(NAMES)][0], set("xy").pop(), self.choose([1, 2])


@dataclass(frozen=True)
class Popper:
    picked: object = None

    def receive(self, sender, message):
        return replace(self, picked=set(NAMES).pop())


class Starter(Node):
    picked = None

    def __init__(self):
        self.order = list(set(NAMES))

    def receive(self, sender, message):
        self.picked = self.order[0]


class Looper(Program):
    picked = None

    async def main(self):
        for name in set(NAMES):
            await asyncio.sleep(1)
            self.order = name
        self.picked = self.order


def undecided(a, b):
    return a.picked is None or b.picked is None or f"{set(NAMES)} are decided"


def two(kind):
    moves = [] if kind is Looper else [Inject("a", 0), Inject("b", 0)]
    return Network({"a": kind(), "b": kind()}, moves=moves, always=[undecided])


def unpacker():
    return two(Unpacker)


def popper():
    return two(Popper)


def starter():
    return two(Starter)


def looper():
    return two(Looper)
