"""Routers that the prover could misread. No second opinion runs, since it would cover for that."""

import pytest

from roamcheck.checker.proofs.acyclic import premises, ranks
from roamcheck.checker.proofs.acyclic.answers import NOT_PROVED, PROVED
from roamcheck.checker.proofs.acyclic.induction import NOT_LOWER, RISES
from roamcheck.checker.proofs.acyclic.proving import prove_model
from roamcheck.checker.proofs.acyclic.shapes import Shapes
from support.tables import sample

MODEL = """
import collections, functools, json, math, operator
from dataclasses import dataclass
from types import SimpleNamespace
from roamcheck import *

SITE = {{"gw-1": ["m-2"], "m-2": ["gw-1", "m-3"], "m-3": ["m-2"]}}

class Byte:
    def __get__(self, packet, owner): return vars(packet)["code"]
    def __set__(self, packet, value): vars(packet)["code"] = value

class Error:
    code = Byte()
    def __init__(self): self.code = 1

@dataclass
class Box:
    value: object = None
    size = 0

class Reset(Box):
    def __deepcopy__(self, memo): return Reset()

class Loadable(Box):
    def load(self, path): self.value = json.load(open(path))

@dataclass(frozen=True)
class Entry:
    is_stale: bool = False
    def expire(self): object.__setattr__(self, "is_stale", True)

WIRED = [Box({{"m-3"}})]
UPLINK = operator.itemgetter("m-3")
IS_WIRED = functools.partial(operator.contains, {{"m-3"}})
SPACE = SimpleNamespace(ends={{"m-3": 1}})

class Router(Node):
    def __init__(self, is_root, setting):
        self.is_root, self.setting = is_root, setting
        self.seq, self.hops, self.via = 0, 0, None
        {init}

    def timers(self):
        return ["beacon"] if self.is_root else []

    def timeout(self, name):
        self.seq += 1
        self.send(IN_RANGE, (self.seq, 0, {extra}))

    def receive(self, sender, message):
        seq, hops, extra = message
        {first}
        is_better = (-seq, hops + 1) < (-self.seq, self.hops)
        if {listens} and (is_better or (seq > 700 and ({bug}))):
            self.seq, self.hops, self.via = seq, hops + 1, sender
            self.send(IN_RANGE, (seq, hops + 1, {extra}))

    def link_down(self, other):
        {lost}

def loop_free(router): return router.via
def other(router): return router.name if router.seq > 700 else router.via

def model(graph={default}):
    graph = graph or SITE
    {build}
    nodes = {{name: Router(name == min(graph), {setting}) for name in graph}}
    functions = [loop_free, other] if {has_other} else [loop_free]
    always = [acyclic(each, rank=lambda r: (-r.seq, r.hops)) for each in functions]
    return Network(nodes, graph, transport="link", may=[LinkDown], at_most=2, always=always)
"""
DEFAULTS = dict.fromkeys(("init", "first", "lost", "build", "extra", "setting", "bug"), "None")
DEFAULTS |= {"default": "SITE", "listens": "not self.is_root", "has_other": "False"}
POISON = "self.seq, self.hops, self.via = self.seq + {}, math.inf, None"
ADVERTISE = "self.send(IN_RANGE, (self.seq, self.hops, None))"
MAP = {"gate": ["mast"], "mast": ["gate", "roof"], "roof": ["mast"]}


@pytest.fixture
def prove(tmp_path, monkeypatch):
    monkeypatch.setattr(ranks, "SIZES", ())
    monkeypatch.setattr(ranks, "LINE_STEPS", 150)
    monkeypatch.setattr(premises, "SMALL", 8)
    monkeypatch.setattr(premises, "COUNTED_SIZES", ())
    monkeypatch.setattr(premises, "MAX_NODES", 20)

    def prove(graph=None, peers=None, **parts):
        path = tmp_path / "tree.py"
        path.write_text(MODEL.format(**DEFAULTS | parts))
        return prove_model(str(path), second_opinion=None, graph=graph, peers=peers).verdicts[-1]

    return prove


@pytest.mark.parametrize(
    "parts",
    [
        {"bug": "not self.send(IN_RANGE, (0, 0, Error()))"},
        {"bug": "f'{sender}:x' in {'m-3:x'}"},
        {"bug": "Box({sender}) in WIRED"},
        {"bug": "SimpleNamespace(ends={sender: 1}) == SPACE"},
        {"bug": "UPLINK(collections.Counter([sender]))"},
        {"bug": "any(filter(IS_WIRED, [sender]))"},
        {"bug": "sender == 'm-3'", "default": "None"},
        {"bug": "sender in {'roof'}", "graph": MAP},
        {"bug": "self.setting", "setting": "name.startswith('mast')", "graph": MAP},
        {"bug": "self.setting.value", "setting": "Reset(True)"},
        {"bug": "len({self.name, self.setting, self.via or sender, sender}) > 3"}
        | {"setting": "'n78'", "peers": 2},
        {"bug": "self.setting", "setting": "all(len(near) >= 8 for near in graph.values())"},
        {"has_other": "len(graph) > 3"},
        {"lost": POISON.format(0)},
        {"bug": "math.isfinite(hops)"},
        {"listens": "True", "lost": f"if self.seq > 700: {POISON.format(1)}; {ADVERTISE}"},
    ],
    ids=str,
)
def test_the_induction_reaches_the_faulty_step(prove, parts):
    verdict = prove(**parts)
    assert verdict.answer == NOT_PROVED
    assert verdict.broken_step, verdict.obstacle
    assert verdict.broken_step.reason in (RISES, NOT_LOWER)


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ({"setting": "Box()", "build": "Box.size = len(graph)"}, "outside the node"),
        ({"setting": "Box()", "lost": "type(self.setting).size = self.seq > 7"}, "outside"),
        ({"setting": "Loadable()", "bug": "self.setting.load('none.json')"}, "files"),
        ({"init": "self.a = self.b = Entry()", "lost": "self.a.expire()"}, "frozen Entry"),
        (
            {"setting": "[n for n in graph if n != name]", "extra": "self.setting"}
            | {"bug": "[extra] != [self.setting]"},
            "list of all nodes",
        ),
        ({"setting": "[*graph]", "bug": "list.copy(self.setting)"}, "not followed"),
        ({"has_other": "len(graph) == 7"}, "only some graphs"),
    ],
    ids=str,
)
def test_what_differs_from_a_network_prevents_a_proof(prove, parts, expected):
    obstacle = prove(**parts).obstacle
    assert expected in obstacle.reason
    assert "harmless" not in obstacle.reason + obstacle.advice  # which prevents a proof too


def test_an_exception_of_the_prover_deletes_no_step(prove, monkeypatch):
    fill = Shapes.fill

    def faulty(shapes, made, stored):
        return 1 // 0 if "code" in stored else fill(shapes, made, stored)

    monkeypatch.setattr(Shapes, "fill", faulty)
    verdict = prove(bug="not self.send(IN_RANGE, (0, 0, Error()))")
    assert "ZeroDivisionError in the prover" in verdict.obstacle.reason


@pytest.mark.parametrize(
    "parts",
    sample(
        [
            {"lost": f"if other == self.via: {POISON.format(1)}; {ADVERTISE}"},
            {"bug": "math.isinf(hops)"},
            {"listens": "True"},
            {"listens": "True", "lost": ADVERTISE},
            {"default": "None", "graph": MAP},
            {"extra": "Error()"},
            {"setting": "Reset(True)"},
            {"setting": "Loadable()"},
            {"setting": "Box(len(graph))"},  # as advised instead of `Box.size = len(graph)`
            {"setting": "'n78'"},
            {"setting": "{*graph}", "lost": "self.broadcast(self.setting, (0, 0, self.setting))"},
            {"init": "self.a = Entry()", "lost": "self.a.expire()"},
            {"init": "self.a = self.b = Entry()"},
            {"bug": "seq % 2 // 0"},
        ],
        rows=5,
    ),
    ids=str,
)
def test_a_correct_router_is_proved(prove, parts):
    verdict = prove(**parts)
    assert verdict.answer == PROVED, verdict.obstacle or verdict.broken_step
