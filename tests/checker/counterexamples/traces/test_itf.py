"""An export follows the grammar of the Informal Trace Format (ADR 015), and itf-py reads it."""

import json
import re

import itf_py
import pytest

import roamcheck
from roamcheck.checker.counterexamples.presenter import export

MODEL = """
from dataclasses import dataclass
from roamcheck import Network, Node

@dataclass(frozen=True)
class Tagged:
    tag: object
    value: object

@dataclass(frozen=True)
class Hidden:
    _part: object

class Peer(Node):
    def __init__(self, peer=None):
        self.peer = peer
        self.got = self.kept = None

    def start(self):
        if self.peer:
            self.send(self.peer, {value})

    def receive(self, sender, message):
        self.got = True
        setattr(self, {field!r}, message)

def is_empty(node: Peer):
    return not node.got

def net():
    nodes = {{"_#meta": Peer({name!r}), {name!r}: Peer()}}
    return Network(nodes, links=[[*nodes]], always=[is_empty])
"""


def is_expression(value):
    match value:
        case bool() | str():
            return True
        case list():
            return all(map(is_expression, value))
        case {"#bigint": str(digits), **rest}:
            return not rest and bool(re.fullmatch(r"-?[0-9]+", digits))
        case {"#tup": list(items), **rest} | {"#set": list(items), **rest}:
            return not rest and is_expression(items)
        case {"#map": list(pairs), **rest}:
            return not rest and all(len(pair) == 2 for pair in pairs) and is_expression(pairs)
        case dict():
            return all(key[:1] != "#" and is_expression(item) for key, item in value.items())
    return False


def assert_is_itf(text):
    data = json.loads(text)
    assert data.keys() <= {"#meta", "vars", "states", "loop"}
    assert 0 <= data.get("loop", 0) < len(data["states"])
    for index, state in enumerate(data["states"]):
        assert [*state] == ["#meta", *data["vars"]]
        assert state["#meta"]["index"] == index
        assert is_expression({name: state[name] for name in data["vars"]})
    assert len(itf_py.trace_from_json(data).states) == len(data["states"])


@pytest.mark.parametrize(
    ("name", "field", "value"),
    [
        ("b", "kept", "(1.5, None, b'x', -2**70, {1: {2}})"),
        ("b", "_private", "1"),
        ("b", "#set", "1"),
        ("b", "kept", "frozenset({Hidden((Hidden(1),))})"),
        ("b", "kept", "Tagged('word', Tagged('two words', 'x'))"),
        ("#meta", "kept", "1"),
    ],
)
def test_the_trace_of_a_network(name, field, value, tmp_path):
    path = tmp_path / "model.py"
    path.write_text(MODEL.format(name=name, field=field, value=value))
    assert_is_itf(export.itf(roamcheck.check(path)["is_empty"].trace))


@pytest.mark.parametrize("target", ["client-then-broker", "roamcheck.examples.classes.phone"])
def test_the_trace_of_an_example(target):
    traces = [each.trace for each in roamcheck.check(target).properties.values() if each.trace]
    assert traces
    for trace in traces:
        assert_is_itf(export.itf(trace))
