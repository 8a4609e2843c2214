"""A pass names a limit however it is written, in true words, and names no other constant."""

import importlib
import sys

import pytest

from roamcheck import check, hunt

MODEL = """
import ctypes, heapq, struct
from collections import defaultdict, deque
from dataclasses import dataclass, field
from enum import Enum, IntEnum
from itertools import islice
from roamcheck import Inject, Network, Node
import sibling
{top}
class Peer(Node):
    def __init__(self):
        self.log, self.count, self.out = [], 0, None
        {setup}
    def receive(self, sender, message):
        self.log.append(message)
        self.count += 1
        {step}
    {member}
def model(graph=None, at_most={at_most}):
    nodes = {{name: Peer() for name in graph or "a"}}
    return Network(nodes, links=graph, may=[Inject(min(nodes), "x" * 600)], at_most=at_most)
"""


def way(step="", *, top="", setup="", member="", at_most=2):
    return {"step": step, "top": top, "setup": setup, "member": member, "at_most": at_most}


def block(*lines):
    return "\n        ".join(lines)


TRIM = "del self.log[{}:]".format
CONFIG = "@dataclass\nclass Config:\n    {}".format
FAR = {
    "local variable": way("most = 1000; size = len(self.log); assert size < most"),
    "helper": way(TRIM("most()"), top="def most(): return 1000"),
    "method": way(TRIM("self.most()"), member="def most(self): return 1000"),
    "property": way(TRIM("self.most"), member="@property\n    def most(self): return 1000"),
    "size method": way("assert self.size() < 1000", member="def size(self): return len(self.log)"),
    "size property": way(
        "assert self.size < 1000", member="@property\n    def size(self): return len(self.log)"
    ),
    "__len__": way(
        "self.box.items.append(1); assert len(self.box) < 1000",
        top="class Box:\n    def __init__(self): self.items = []\n"
        "    def __len__(self): return len(self.items)",
        setup="self.box = Box()",
    ),
    "range": way(block("for _ in range(1000):", "    if self.log: self.log.pop()")),
    "zip": way("self.out = [x for _, x in zip(range(1000), self.log)]"),
    "islice": way("self.out = list(islice(self.log, 1000))"),
    "nlargest": way("self.log = heapq.nlargest(1000, self.log)"),
    "enumerate": way("self.out = [x for n, x in enumerate(self.log) if n < 1000]"),
    "default factory": way(
        "self.box.items.append(1)",
        top=CONFIG("items: deque = field(default_factory=lambda: deque(maxlen=1000))"),
        setup="self.box = Config()",
    ),
    "defaultdict": way(
        "self.rows[1].append(1)",
        top="def row(): return deque(maxlen=1000)",
        setup="self.rows = defaultdict(row)",
    ),
    "deque of a helper": way(top="def ring(): return deque([], 1000)", setup="self.log = ring()"),
    "deque": way(setup="self.log = deque(maxlen=1000)"),
    "dataclass": way(
        TRIM("self.c.most"), top=CONFIG("most: int = 1000"), setup="self.c = Config()"
    ),
    "class constant": way(TRIM("self.MOST"), member="MOST = 1000"),
    "enum": way(TRIM("Size.LOG.value"), top="class Size(Enum): LOG = 1000"),
    "int enum": way(TRIM("Size.LOG"), top="class Size(IntEnum): LOG = 1000"),
    "global dict": way(TRIM("SETTINGS['most']"), top="SETTINGS = {'most': 1000}"),
    "own dict": way(TRIM("self.settings['most']"), setup="self.settings = {'most': 1000}"),
    "getattr": way(TRIM("getattr(self, 'most', 1000)")),
    "default argument": way("trim(self.log)", top="def trim(log, most=1000): del log[most:]"),
    "sibling": way(TRIM("sibling.MOST")),
    "float": way("assert len(self.log) < 1e3"),
    "min": way("self.count = min(self.count, 1000)"),
    "divmod": way("_, self.count = divmod(self.count, 1000)"),
    "window": way("assert self.count < self.base + 1000", setup="self.base = 0"),
    "countdown": way("self.credit -= 1", setup="self.credit = 1000"),
}
WIDTHS = {
    "shift": (way("assert len(self.log) < 1 << 10"), 1024),
    "power": (way("self.count &= 2**16 - 1"), 65536),
    "mask of a helper": (
        way(
            "self.id = after(self.id)",
            top="def after(n, bits=16): return (n + 1) & ((1 << bits) - 1)",
            setup="self.id = 0",
        ),
        65536,
    ),
    "struct": (way("self.out = struct.pack('!2sBH', b'', 1, self.count)"), 65536),
    "Struct": (way("self.out = HEAD.pack(self.count)", top="HEAD = struct.Struct('b')"), 128),
    "to_bytes": (way("self.out = self.count.to_bytes(2, 'big')"), 65536),
    "bytes": (way("self.out = bytes([self.count])"), 256),
    "ctypes": (way("self.count = ctypes.c_uint8(self.count).value"), 256),
}
UNSURE = {
    "sum": way("assert sum(len(x) for x in self.log) < 9000"),
    "slots": way("self.slots[self.count] = 1", setup="self.slots = [None] * 9000"),
    "message": way("assert len(message) < 9000"),
    "library": way("self.out = message.split('y', 9000)"),
}
NAMED = {
    **{name: (each, "nothing came near the limit 1,000") for name, each in FAR.items()},
    **{name: (each, f"nothing came near the limit {n:,}") for name, (each, n) in WIDTHS.items()},
    **{name: (each, "9,000") for name, each in UNSURE.items()},
}
FLUSH = block("if self.size + len(message) > 1400:", "    self.size = 0", "self.size += 600")
UNNAMED = {
    "port": way("self.out = ('host', PORT)", top="PORT = 1883"),
    "timeout": way("self.out = self.count > 1 and wait(5000)", top="def wait(timeout): pass"),
    "time": way("self.out = self.sent_at > TIMEOUT", top="TIMEOUT = 500", setup="self.sent_at = 0"),
    "hash": way("self.mix = (self.mix * 131 + self.count) % 1000003", setup="self.mix = 0"),
    "unit": way("self.out = self.count * 1000"),
    "status": way("self.out = message == 404"),
    "flag": way("self.out = self.count & 0x80"),
    "flushed": way(FLUSH, setup="self.size = 0", at_most=3),
    "flushed at once": way(block("if len(message) > 500:", "    self.log.clear()")),
    "emptied in one step": way(
        block(
            "for letter in message:",
            "    self.log.append(letter)",
            "    if len(self.log) < 200:",
            "        continue",
            "    self.log = []",
        )
    ),
    "counted down": way("self.credit -= 1", setup="self.credit = 3"),
}


@pytest.fixture
def load(tmp_path, monkeypatch):
    def load(parts):
        (tmp_path / "written.py").write_text(MODEL.format(**parts))
        (tmp_path / "sibling.py").write_text("MOST = 1000")
        monkeypatch.syspath_prepend(tmp_path)
        return importlib.import_module("written").model

    yield load
    sys.modules.pop("written", None)
    sys.modules.pop("sibling", None)


def notes(result):
    assert result.ok
    return [each.text for each in result.unreached if each.kind == "limit"]


@pytest.mark.parametrize("name", NAMED)
def test_a_pass_names_the_limit(name, load):
    parts, words = NAMED[name]
    [note] = notes(check(load(parts)()))
    assert words in note
    assert ("came near" in note) == (name not in UNSURE)


@pytest.mark.parametrize("name", UNNAMED)
def test_a_pass_names_no_other_constant_and_no_limit_that_it_reached(name, load):
    assert notes(check(load(UNNAMED[name])())) == []


@pytest.mark.parametrize(
    "parts", [UNNAMED["flushed"], way("self.out = message.split('y', 70)", at_most="float('inf')")]
)
def test_a_hunt_names_no_limit_that_it_passed(parts, load):
    assert notes(hunt(load(parts), nodes=1, examples=15, workers=1)) == []
