"""Build one-node models from fragments of source code."""

from dataclasses import dataclass
from textwrap import indent

import roamcheck

IMPORTS = """\
import array, contextvars, copy, datetime, decimal, enum, functools, hashlib, io, itertools
import logging, os, pathlib, queue, random, re, socket, sys, threading, time, uuid, warnings
import weakref, zlib
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from dataclasses import dataclass, field
from roamcheck import LATER, Crash, Network, Node, Restart, Inject
"""
CRASH = "[Crash('node'), Restart('node')]"


@dataclass(frozen=True)
class Program:
    """A node that receives m = "a" and m = "b" in either order, and counts them in `self.n`.

    `then` runs in a separate, later step, so it sees only what the stored state has preserved.
    """

    init: str = ""
    receive: str = ""
    then: str = ""
    module: str = ""
    members: str = ""
    invariant: str = "bool(node)"  # true, but not vacuous
    parameters: str = "node"  # of the invariant
    argument: str = "None"
    moves: str = ""
    options: str = ""

    def source(self):
        receive = f"self.n += 1\n{self.receive}"
        if self.then:
            last = indent(f"{self.then}\nreturn", "    ")
            receive = (
                f"if m == 'then':\n{last}\n{receive}\nif self.n == 2: self.send('node', 'then')"
            )
        return f"""{IMPORTS}{self.module}
class Subject(Node):
{indent(self.members, " " * 4)}
    def __init__(self, argument):
        self.n = 0
{indent(self.init, " " * 8)}
    def receive(self, sender, m):
{indent(receive, " " * 8)}
def invariant({self.parameters}):
    return {self.invariant}
def network():
    nodes = dict(node=Subject({self.argument}))
    moves = [Inject('node', 'a'), Inject('node', 'b'), {self.moves}]
    return Network(nodes, None, moves, always=[invariant], {self.options})
"""

    def write(self, folder):
        (folder / "case.py").write_text(self.source())
        return f"{folder / 'case.py'}:network"

    def check(self, folder, **options):
        result = roamcheck.check(self.write(folder), **options)
        assert not result.disagreements
        return result

    def location(self, text):
        """Return the file and line of the last occurrence of `text`."""
        source = self.source()
        line = source.count("\n", 0, source.rindex(text)) + 1
        return f"case.py:{line}"


def is_violated(result):
    """Return whether a property or an assertion fails. Any other exception is a broken test."""
    assert result.failure is None or isinstance(result.failure.error, AssertionError), (
        result.failure
    )
    return any(prop.failed for prop in result.properties.values())
