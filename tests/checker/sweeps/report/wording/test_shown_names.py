"""Text and pages say `terminates`, while JSON and files keep its stored name."""

import json
import re

import pytest

from support.commands import roamcheck

MODEL = """
from roamcheck import Inject, Network, Node
class Echo(Node):
    def __init__(self, peer):
        self.peer = peer
    def receive(self, sender, message):
        self.send(self.peer, message)
def rests(a):
    return False
def pair(own=False):
    asked = {"always": [rests]} if own else {"terminates": True}
    return Network({"a": Echo("b"), "b": Echo("a")}, [("a", "b")], [Inject("a", 1)], **asked)
def ring(graph):
    nodes = {name: Echo(min(graph[name], default=name)) for name in graph}
    return Network(nodes, graph, [Inject(min(graph), 1)], terminates=True)
"""


@pytest.mark.parametrize(
    ("function", "options", "name"),
    [
        ("pair", "--set own=false", "terminates"),
        ("pair", "--set own=true", "rests"),
        ("ring", "--nodes 2 --seeds 2", "terminates"),
        ("ring", "--nodes 2 --moves 0", "terminates"),
    ],
)
def test_a_sweep_and_its_traces_have_the_users_name(function, options, name, tmp_path):
    def output(command):
        return roamcheck(*command.split(), cwd=tmp_path).stdout

    (tmp_path / "echo.py").write_text(MODEL)
    model = f"echo.py:{function}"
    texts = [
        output(f"sweep {model} {options} --master none --out out.d"),
        output(f"report out.d -v --model {model} --html page.html"),
        (tmp_path / "page.html").read_text(encoding="utf-8"),
    ]
    (trace,) = tmp_path.glob("out.d/traces/*.rests.*jsonl")
    texts += [output(f"replay {trace} --model {model} {flag}") for flag in ("", "--steps-only")]
    for text in texts:
        names = {*re.findall(r"(?<!\.)\b(rests|terminates)\b", text)}
        assert name in names
        assert ("rests" in names) == (name == "rests")
    assert json.loads(output("report out.d --json -"))["causes"][0]["property"] == "rests"
