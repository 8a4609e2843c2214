"""The second opinion refutes a prover that passes everything, and leaves right proofs alone."""

import json
from contextlib import nullcontext

import pytest

from roamcheck import prove
from roamcheck.app.testing.fixture import Checker
from roamcheck.checker.proofs.acyclic import proving
from roamcheck.checker.proofs.acyclic.answers import NOT_PROVED, PROVED, VIOLATED, Obstacle
from roamcheck.checker.questions import second_opinion
from support.commands import roamcheck as command
from support.endings import closing

MODEL = """
from roamcheck import *

SEEN = []

class Router(Node):
    def __init__(self):
        self.via = None

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        if {bug}:
            self.via = sender

@acyclic
def loop_free(node):
    return node.via

def model(graph={default}):
    assert {accepts}
    nodes = {{name: Router() for name in graph}}
    return Network(nodes, graph, transport="link", always=[loop_free] * (len(graph) >= {least}))
"""
LINE = {"a": ["b"], "b": ["a", "c"], "c": ["b"]}


@pytest.fixture(autouse=True)
def credulous_prover(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(second_opinion, "HUNTED_RUNS", 5)
    answer(monkeypatch, answer=PROVED)


def answer(monkeypatch, **fields):
    monkeypatch.setattr(proving.Attempt, "run", lambda self: vars(self.verdict).update(fields))


@pytest.fixture
def write(tmp_path):
    def write(bug="False", default=LINE, accepts="True", least=0):
        path = tmp_path / "hello.py"
        path.write_text(MODEL.format(bug=bug, default=default, accepts=accepts, least=least))
        return str(path)

    return write


@pytest.mark.parametrize(
    ("bug", "expected"),
    [
        ("sender in 'ab'", VIOLATED),  # only the check has these names
        ("sender not in 'abc'", VIOLATED),
        ("sender in 'ab' or sender == 'c' and self.typo", VIOLATED),
        ("sender == 'a' and SEEN.append(1)", NOT_PROVED),
    ],
)
@pytest.mark.quick
def test_a_false_proof_does_not_pass(write, bug, expected):
    assert prove(write(bug))["loop_free"].answer == expected


def test_a_large_default_network_is_hunted(write):
    star = {"a": [*"bcdefghij"]} | {name: ["a"] for name in "bcdefghij"}
    assert prove(write("sender in 'aj'", star))["loop_free"].answer == VIOLATED


@pytest.mark.parametrize(
    "parts",
    [
        {},
        {"default": None},
        {"default": {}},
        {"least": 5},
        {"accepts": "max(map(len, graph.values())) < 4"},
    ],
    ids=str,
)
def test_a_right_proof_says_what_was_tried(write, parts):
    result = prove(write(**parts))
    assert result.ok
    assert "tested no loop in" in closing(str(result)).text


def test_the_hunt_runs_on_the_given_map(write, tmp_path, request):
    model = write("sender.startswith('mast')")
    (tmp_path / "site.txt").write_text("gw mast1\nmast1 mast2\n")
    assert command("prove", model, "--graph", "site.txt").returncode == 1
    assert command("prove", model, "--graph", "missing.txt").returncode == 2
    assert prove(model, graph={"mast1": ["mast2"]}).exit_code == 1
    with pytest.raises(pytest.fail.Exception, match="form a loop"):
        Checker(request.node)(model, graph="site.txt").proved()


def test_an_exception_undoes_a_proof(write, request):
    model = write("self.typo")
    assert not prove(model, strict=False)
    done = command("prove", model, "--traces", "kept", "--json", "-")
    assert done.returncode == 3
    trace = json.loads(done.stdout)["exception_trace"]
    assert "typo" in command("replay", trace, "--model", model).stdout
    with pytest.raises(pytest.fail.Exception, match="typo"):
        Checker(request.node)(model).proved()


def test_an_exception_without_a_run_comes_with_advice(write, monkeypatch):
    answer(monkeypatch, answer=PROVED, raising=("KeyError in receive",))
    result = prove(write())
    assert result.exit_code == 3
    assert "if none can" in str(result)


@pytest.mark.parametrize(("bug", "code"), [("False", 0), ("self.typo", 3)])
def test_only_an_exception_without_a_run_can_be_accepted(write, monkeypatch, request, bug, code):
    answer(monkeypatch, answer=PROVED, raising=("KeyError in receive",))
    model = write(bug)
    assert prove(model, accept="may-raise:loop_free").exit_code == code
    assert command("prove", model, "--accept", "may-raise").returncode == code
    with pytest.raises(pytest.fail.Exception) if code else nullcontext():
        Checker(request.node)(model, accept="may-raise").proved()


def test_a_loop_comes_before_the_explanation(write, monkeypatch):
    answer(monkeypatch, obstacle=Obstacle("no rank falls"))
    text = command("prove", write("sender in 'ab'"), "-v").stdout
    assert text.index("form a loop") < text.index("no rank falls")
