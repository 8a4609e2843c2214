"""Cache invalidation, with singledispatchmethod, OrderedDict and partial."""

from collections import OrderedDict, namedtuple
from functools import partial, singledispatchmethod
from roamcheck import Inject, Network, Node

Write = namedtuple("Write", "key value")
Read = namedtuple("Read", "key")
Fill = namedtuple("Fill", "key value")
Drop = namedtuple("Drop", "key")


class Origin(Node):
    def __init__(self):
        self.rows = dict.fromkeys("xy", 0)

    def receive(self, sender, message):
        if isinstance(message, Write):
            self.rows[message.key] = message.value
            self.send("cache", Drop(message.key))
        else:
            self.send(sender, Fill(message.key, self.rows[message.key]))


class Cache(Node):
    SIZE = 1

    def __init__(self):
        self.entries = OrderedDict()

    def receive(self, sender, message):
        self.handle(message)

    @singledispatchmethod
    def handle(self, message):
        raise NotImplementedError

    @handle.register
    def _(self, message: Read):
        try:
            self.entries.move_to_end(message.key)
        except KeyError:
            self.send("origin", message)

    @handle.register
    def _(self, message: Fill):
        self.entries[message.key] = message.value
        if len(self.entries) > self.SIZE:
            self.entries.popitem(last=False)

    @handle.register
    def _(self, message: Drop):
        self.entries.pop(message.key, None)


def at_most(size, cache):
    return len(cache.entries) <= size


def coherent(cache, origin):
    return cache.entries.items() <= origin.rows.items()


def model():
    moves = [
        Inject("cache", Read("x")),
        Inject("cache", Read("y")),
        Inject("origin", Write("x", 1)),
    ]
    return Network(
        {"origin": Origin(), "cache": Cache()},
        moves=moves,
        always=[partial(at_most, 1)],
        when_quiescent=[coherent],
    )
