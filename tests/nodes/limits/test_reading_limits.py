"""The reader finds a limit however it is written, and a pass names those that are far."""

import importlib
import sys
from dataclasses import dataclass

import pytest

from roamcheck import Inject, Network, check, variant
from roamcheck.nodes.limits.reading import limits_of_nodes
from roamcheck.nodes.limits.screening import may_have_limits
from roamcheck.spec.repaired import mftr_alg2_events as events

pytestmark = pytest.mark.quick

MODEL = """
from collections import deque
from dataclasses import dataclass, replace
from types import SimpleNamespace
from typing import NamedTuple
from roamcheck import Inject, Network, Node
SIZE, BITS = 20, 8
TABLE = {{"size": 21}}
FROZEN = frozendict(size=31)
SPACE = SimpleNamespace(size=22)
@dataclass(frozen=True, slots=True)
class Settings:
    depth: int = 23
class Options(NamedTuple):
    width: int = 24
def trim(items, most=25):
    return items[-most:]
def is_full(items, most):
    return len(items) >= most
class Ring:
    def __init__(self, room):
        self.room, self.items = room, []
    def add(self, item):
        self.items = [*self.items, item][: self.room]
class Base(Node):
    most = 99
    def __init__(self, given=98, default=27, settings=Settings(), options=None):
        self.log, self.count, self.code, self.counts = [], 0, 0, {{}}
        {setup}
    def receive(self, sender, message):
        self.log.append(message)
        self.count += 1
        {step}
class Peer(Base):
    most = 26
def model():
    return Network({{"a": Peer(28, options=Options(29))}}, moves=[Inject("a", "go")] * 3)
"""
SIZES = [
    ("", "if len(self.log) > 19: pass", 19),
    ("", "self.log = self.log[-SIZE:]", 20),
    ("", "size = len(self.log); self.code = size == TABLE['size']", 21),
    ("", "self.code = SPACE.size - len(self.log)", 22),
    ("self.settings = settings", "del self.log[self.settings.depth :]", 23),
    ("", "self.log = trim(self.log)", 25),
    ("", "self.code = is_full(self.log, self.most)", 26),
    ("self.log = deque(maxlen=default)", "", 27),
    ("self.log = deque([], given)", "", 28),
    ("self.size = options.width", "assert len(self.log) < self.size", 29),
    ("self.settings = Settings(30)", "del self.log[self.settings.depth :]", 30),
    ("", "self.log = self.log[-FROZEN['size'] :]", 31),
    ("", "if len([*each for each in self.log]) > 32: pass", 32),
    ("", "self.counts = {**each for each in [{1: 2}]}; del self.log[33:]", 33),
]
LIMITS = [
    *((setup, step, [(value, "log")]) for setup, step, value in SIZES),
    ("self.ring = Ring(2 * SIZE)", "self.ring.add(message)", [(40, "items")]),
    ("", "self.count &= (1 << BITS) - 1", [(256, "count")]),
    ("", "self.count = (self.count + 1) % 2**32", [(2**32, "count")]),
    ("", "self.counts[1] = min(self.counts.get(1, 0) + 1, 15)", [(15, "counts")]),
    ("self.credit = SIZE", "self.credit -= 1", [(20, "credit")]),
    ("", "if self.code == 404: self.code = 0", [(404,)]),
    ("", "self.set_timer('beat', 30); message[4]", []),
]


@pytest.fixture
def load(tmp_path, monkeypatch):
    def load(setup, step):
        (tmp_path / "limited.py").write_text(MODEL.format(setup=setup, step=step))
        monkeypatch.syspath_prepend(tmp_path)
        return importlib.import_module("limited").model()

    yield load
    sys.modules.pop("limited", None)


@pytest.mark.parametrize(("setup", "step", "expected"), LIMITS)
def test_a_limit_is_read_with_what_it_bounds(setup, step, expected, load):
    limits = limits_of_nodes(load(setup, step).nodes.values())
    assert [(each.value, *each.attributes) for each in limits] == expected


def far_lines(result):
    return [each.line for each in result.unreached if each.kind == "limit"]


@pytest.mark.parametrize(
    ("step", "is_far"),
    [
        ("self.log = self.log[-SIZE:]", True),
        ("self.count %= 65_535", True),
        ("self.log = self.log[-3:]", False),
        ("self.count %= 3", False),  # it has wrapped, although no state has 3
        ("assert len(message) < 15", False),  # no attribute shows how long they were
    ],
)
def test_a_pass_names_only_a_limit_that_was_far(step, is_far, load):
    result = check(load("", step))
    result.assert_holds()
    line = MODEL.splitlines().index("        {step}") + 1
    assert far_lines(result) == ([line] if is_far else [])


@dataclass(frozen=True)
class Mote:
    modulus: int
    number: int = 0

    def receive(self, sender, message):
        return Mote(self.modulus, (self.number + 1) % self.modulus)


@pytest.mark.parametrize(("modulus", "notes"), [(256, 1), (3, 0)])
def test_a_frozen_node_has_its_limit_in_a_field(modulus, notes):
    result = check(Network({"a": Mote(modulus)}, moves=[Inject("a", "go")] * 3))
    assert len(far_lines(result)) == notes


def capped(i, z, m, rules):
    assert len(i.queue("s1")) < 64
    return events.on_pub(i, z, m, rules)


def test_a_check_of_a_variant_names_its_limit():
    protocol = variant("mft-pubsub-r", replace={events.on_pub: capped})
    result = check("client-then-broker", protocol=protocol)
    assert far_lines(result) == [capped.__code__.co_firstlineno + 1]


def test_a_model_without_larger_numbers_skips_the_reader():
    assert not may_have_limits([Mote(2)])
    assert may_have_limits([Mote(3)])


ONE_NUMBER = """
from dataclasses import dataclass
from types import SimpleNamespace
from typing import NamedTuple
from roamcheck import Node
{}
class Peer(Node):
    {}
    def receive(self, sender, message, most={}):
        self.log = self.log[: {}]
"""


@pytest.mark.parametrize(
    "parts",
    [
        ("", "", 0, 9),
        ("SIZE = 9", "", 0, "SIZE"),
        ("", "size = 9", 0, "self.size"),
        ("", "", 9, "most"),
        ("S = {'size': 9}", "", 0, "S['size']"),
        ("S = SimpleNamespace(size=9)", "", 0, "S.size"),
        ("class S: size = 9", "", 0, "S.size"),
        ("class S(NamedTuple): size: int = 9", "", 0, "S().size"),
        ("@dataclass(slots=True)\nclass S: size: int = 9", "", 0, "S().size"),
        ("@dataclass(slots=True)\nclass S: size: int", "s = S(9)", 0, "self.s.size"),
    ],
)
def test_the_screening_sees_a_lone_number_wherever_the_reader_does(parts, tmp_path, monkeypatch):
    (tmp_path / "lone.py").write_text(ONE_NUMBER.format(*parts))
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "lone", raising=False)
    nodes = [importlib.import_module("lone").Peer()]
    assert [each.value for each in limits_of_nodes(nodes)] == [9]
    assert may_have_limits(nodes)
