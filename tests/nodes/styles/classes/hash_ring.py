"""Consistent hashing, with hashlib, bisect, lru_cache and a shared helper object."""

import bisect
import functools
import hashlib
from roamcheck import Inject, Network, Node


@functools.lru_cache(maxsize=None)
def position(key):
    return int.from_bytes(hashlib.sha256(key.encode()).digest()[:2], "big")


class Ring:
    def __init__(self, names):
        self._points = []
        for name in names:
            bisect.insort(self._points, (position(name), name))

    def __getitem__(self, key):
        index = bisect.bisect(self._points, position(key), key=lambda point: point[0])
        return self._points[index % len(self._points)][1]


NAMES = ["n0", "n1", "n2"]
RING = Ring(NAMES)
KEYS = ["apple", "pear", "plum"]


class Shard(Node):
    def __init__(self):
        self.keys = set()

    def receive(self, sender, key):
        if RING[key] == self.name:
            self.keys.add(key)
        else:
            self.send(RING[key], key)


def disjoint(a: Shard, b: Shard):
    return a.keys.isdisjoint(b.keys)


def stored(net):
    return set().union(*(n.keys for n in net.nodes.values())) == set(KEYS)


def model():
    moves = [Inject(name, key) for name, key in zip(NAMES, KEYS, strict=True)]
    return Network(
        {n: Shard() for n in NAMES}, moves=moves, always=[disjoint], eventually_always=[stored]
    )
