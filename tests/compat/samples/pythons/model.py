"""Nodes with values that versions of Python store differently. Run it to record their traces."""

import datetime
import enum
import itertools
import pathlib
import queue
import random
import sys
from collections import OrderedDict, deque
from dataclasses import dataclass, replace

import roamcheck
from roamcheck import Network, Node, Inject


class Access(enum.Flag):
    READ = 1
    WRITE = 2


def plan(last):
    for step in ("retry", "retry", last):
        yield from [step for _ in "a"]


def fork(is_left):
    """Its branches have the same variables, so only a later step shows which one it is in."""
    if is_left:
        del is_left
        yield 0
        yield 1
    else:
        del is_left
        yield 0
        yield 2


def library_values(number):
    date = datetime.datetime(2020, 1, 1 + number, tzinfo=datetime.UTC)
    return pathlib.PurePosixPath("logs", str(number)), date, Access(number) | Access.WRITE


SOURCES = {
    "loop": lambda number: plan(number),
    "fork": lambda number: itertools.chain([0], fork(number)),
    "product": lambda number: map(sum, itertools.product([number], [3, 2, 0])),
}


class Reader(Node):
    def __init__(self, source):
        self.source = source
        self.items = None
        self.read = []
        self.received = []
        self.extras = deque([OrderedDict(a=1), random.Random(1), queue.Queue()], maxlen=3)

    def receive(self, sender, message):
        if sender is not None:
            self.received.append(message[0])
            return
        if self.items is None:
            self.items = SOURCES[self.source](self.choose([0, 1]))
            for number in range(2):
                self.send("a", [number, library_values(number)])
        self.read.append(next(self.items))


@dataclass(frozen=True)
class FrozenReader:
    values: tuple = ()
    read: tuple = ()
    received: tuple = (1, 0)

    def receive(self, sender, message):
        for number in range(2):
            yield replace(self, values=library_values(number), read=(*self.read, number)), ()


def unfinished(a):
    return [*a.read[2:]] != [1] or [*a.received] != [1, 0]


def network(source="loop"):
    node = FrozenReader() if source == "frozen" else Reader(source)
    return Network(
        {"a": node}, may=[Inject("a", "read")], at_most=3, order="any", always=[unfinished]
    )


if __name__ == "__main__":
    for source in (*SOURCES, "frozen"):
        system = roamcheck.load(__file__, params={"source": source})
        trace = roamcheck.check(system)["unfinished"].trace
        trace.save(pathlib.Path(__file__).with_name(f"{source}.3.{sys.version_info.minor}.jsonl"))
