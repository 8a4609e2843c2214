"""`--set` heeds annotations, and a result names the networks that it has left out."""

import json
import re
import shlex
import typing
from enum import Enum

import pytest

from roamcheck import ALL, check
from roamcheck.checker.core.loading.arguments import argument
from roamcheck.checker.core.loading.factories import ParamText
from roamcheck.checker.sweeps.plans.grid import parse_axis
from support.commands import roamcheck

Mode = Enum("Mode", {"SAFE": 1, "FAST": "quick"})
MODEL = """
from enum import Enum
from roamcheck import Inject, Network, Node

Mode = Enum("Mode", "SAFE FAST")

class Peer(Node):
    def __init__(self, step):
        self.step, self.got = step, 0

    def receive(self, sender, message):
        self.got += self.step

def once(peer: Peer):
    return peer.got <= 1

def model(graph={"a": []}, mode: Mode = Mode.SAFE, root: str = "", plain=""):
    step = 2 if mode is Mode.FAST else {"2": 3, 2: 4}.get(root, 1)
    return Network({n: Peer(step) for n in graph}, graph, [Inject(min(graph), "x")], always=[once])

def build(mode):
    return model(mode=mode)

def deployed():
    return build(Mode.FAST)

def size():
    return len(model().nodes)

def show():
    print(model())
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    (tmp_path / "mine.py").write_text(MODEL)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def passed(parameter, text):
    names = {**vars(typing), "Mode": Mode, "Name": typing.NewType("Name", str)}
    exec(f"def model({parameter}): ...", names)
    return argument("model", names["model"], "x", ParamText(text))


@pytest.mark.parametrize(
    ("hint", "text", "value"),
    [
        ("str", "1.10", "1.10"),
        ("str", "'2'", "2"),
        ("str | int", "2", 2),
        ("'Optional[Annotated[Name, 0]]'", "2", "2"),
        ("str = None", "None", None),
        *(("Mode", text, Mode.FAST) for text in ("FAST", "fast", "quick", "Mode.FAST")),
        ("Mode | None", "1", Mode.SAFE),
        ("Literal['1', 2]", "1", "1"),
        ("Literal[False, 'auto']", "false", False),
        ("tuple['Mode', ...]", "fast,1", (Mode.FAST, Mode.SAFE)),
        ("str | Sequence[str]", "[1.10, 2]", ["1.10", "2"]),
        ("dict[str, tuple[str, int]]", "{1: (2, 3)}", {"1": ("2", 3)}),
        ("frozendict[str, int]", "{1: 2}", frozendict({"1": 2})),
        ("int", "ALL", ALL),
        ("float", "1", 1),
        ("bool", "0", 0),
        ("Any = 'a'", "2", 2),
        ("'Unknown'", "2", 2),
    ],
)
def test_a_value_is_fitted_to_its_annotation(hint, text, value):
    found = passed(f"x: {hint}", text)
    assert (repr(found.value), found.warning) == (repr(value), None)


@pytest.mark.parametrize(
    ("parameter", "text"),
    [
        ("x='a'", "2"),
        ("x=('a',)", "[1]"),
        ("x: Mode", "'slow'"),
        ("x: Literal['a'] = 'a'", "'b'"),
        ("x: list[Mode]", "'FAST'"),
        ("x: dict[str, int]", "1"),
        ("x: int", "1.5"),
        ("x: str", "None"),
        ("x: str", "['a']"),
    ],
)
def test_a_misfit_is_passed_with_advice_that_works(parameter, text):
    found = passed(parameter, text)
    assert (repr(found.value), found.warning.label) == (text, "mistyped-parameter:x")
    (advice,) = shlex.split(re.search("--set x=(.*?),? or ", found.warning)[1])
    assert passed(parameter, advice).warning is None


@pytest.mark.parametrize(
    "command",
    ["check", "check --nodes 2", "hunt --nodes 2 --seeds 2 --workers 1 --strategy swarm"],
)
def test_a_result_has_the_warning_and_the_other_networks(command):
    done = roamcheck(*f"{command} mine.py --set plain=2 --strict --json -".split())
    result = json.loads(done.stdout)
    assert done.returncode == 3
    assert "mistyped-parameter" in result["warning_codes"]
    assert result["unchecked_networks"] == ["deployed"]


def test_other_networks_are_listed_unless_one_was_named():
    assert "networks not checked: deployed;" in str(check("mine.py"))
    assert "not checked" not in str(check("mine.py:model"))


@pytest.mark.parametrize("setting", ["mode=fast", "root=2"])
def test_a_trace_converts_only_what_was_converted_for_it(folder, setting):
    assert roamcheck("check", "mine.py", "--set", setting, "--traces", "t").returncode == 1
    (path,) = folder.glob("t/*.jsonl")
    assert not roamcheck("replay", path, "--model", "mine.py").stderr
    # Without annotations, the trace is as release 0.9 wrote it.
    (folder / "old.py").write_text(MODEL.replace("root: str", "root"))
    roamcheck("check", "old.py", "--set", "root=2", "--traces", "u")
    (path,) = folder.glob("u/*.jsonl")
    assert re.search("got.*4", roamcheck("replay", path, "--model", "mine.py").stdout)


def test_a_member_from_python_is_stored_by_name():
    def model(modes: list[Mode]): ...

    assert argument("model", model, "modes", [Mode.FAST]).typed_text == "['FAST']"


def test_a_sweep_does_not_split_a_list():
    assert parse_axis("x", "[a,b],[],1..2") == ["[a,b]", "[]", "1", "2"]


def test_a_value_from_python_is_never_converted():
    def model(root: str = "", peers: list[str] = ()): ...

    root = argument("model", model, "root", 2)
    assert (root.value, root.warning.code) == (2, "mistyped-parameter")
    assert argument("model", model, "peers", ("a",)) == (("a",), None, None)
