"""What a failed check shows: the handlers' output, the limit that was hit, and trace pages."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import check
from roamcheck.checker.core.audit.rerun import output_of
from support.commands import roamcheck as command

GUIDE = Path(__file__).parents[3] / "docs" / "study.md"
MODEL = """
import logging
from roamcheck import Network, Node

log = logging.getLogger("dice")

class Dice(Node):
    def __init__(self):
        self.total = 0
    def start(self):
        print("starting")
        self.set_timer("idle", 1)
        self.set_timer("roll", 1)
    def timeout(self, name):
        log.warning("timer %s", name)
        if name == "roll" and self.total < 9:
            self.total += (eyes := self.choose([1, 2, 3]))
            print("rolled", eyes)
            self.set_timer("roll", 1)

def low(dice):
    return dice.total < 6

def positive(dice):
    return dice.total >= 0

def game():
    return Network({"dice": Dice()}, always=[low, positive])
"""
OUTPUT = """output of the handlers, by step:
   0  starting
   1  WARNING dice: timer roll
   1  rolled 3
   2  WARNING dice: timer roll
   2  rolled 3"""


@pytest.fixture
def model(tmp_path):
    (tmp_path / "protocol.py").write_text(MODEL)
    return tmp_path / "protocol.py"


def test_failure_shows_only_the_output_of_its_counterexample(
    roamcheck, model, request, monkeypatch, capsys, caplog
):
    monkeypatch.setattr(request.config.option, "capture", "fd")
    with pytest.raises(pytest.fail.Exception) as failure:
        roamcheck(model).holds()
    assert OUTPUT in str(failure.value)
    assert (capsys.readouterr().out, caplog.text) == ("", "")


def test_output_includes_the_step_that_raises(model):
    model.write_text(
        MODEL.replace('print("rolled", eyes)', 'print("rolled", eyes); 1 / (eyes - 2)')
    )
    assert output_of(check(model, first=True).failure.trace).endswith("   1  rolled 2")


def test_command_shows_only_the_output_of_its_counterexample(model):
    done = command("check", model.name, cwd=model.parent)
    assert re.findall(r"(\d+) +rolled (\d)", done.stderr) == [("1", "3"), ("2", "3")]
    assert done.stderr.count("rolled") == 2
    done = command("check", model.name, "--property", "positive", cwd=model.parent)
    assert "rolled" not in done.stderr
    assert "--debug shows it" in done.stderr
    assert "rolled 1" in command("check", model.name, "--debug", cwd=model.parent).stderr


@pytest.mark.roamcheck("child-above-parent", world="ideal", first=True)
def test_marker_takes_first(roamcheck_answer):
    assert roamcheck_answer.result.traces
    assert not roamcheck_answer.result.stats.complete


def test_first_reports_the_violation_and_explains_what_is_undecided(roamcheck, model):
    with pytest.raises(pytest.fail.Exception, match="low is violated") as failure:
        roamcheck(model, first=True).holds()
    assert "positive" not in str(failure.value)
    with pytest.raises(pytest.fail.Exception, match="first=True stopped the search"):
        roamcheck(model, first=True).holds("positive")


def test_limit_is_named(roamcheck, model):
    with pytest.raises(pytest.fail.Exception, match="after 3 states by max_states="):
        roamcheck(model, max_states=3).holds("positive")
    with pytest.raises(pytest.fail.Exception, match="after 3 states by max_states="):
        roamcheck(model, max_states=3).counts(states=100)


@pytest.mark.parametrize(
    "program", ["roamcheck check protocol.py", pytest.param("pytest", marks=pytest.mark.slow)]
)
def test_workflow_of_the_guide_fails_and_writes_a_page(model, program):
    workflow = GUIDE.read_text(encoding="utf-8")
    (line,) = re.findall(rf"- run: ({program} .*)", workflow)
    (folder,) = re.findall(r" path: (.*)", workflow)
    test = "def test_game(roamcheck):\n    roamcheck('protocol.py').holds()\n"
    (model.parent / "test_protocol.py").write_text(test)
    if program != "pytest":
        done = command(*shlex.split(line)[1:], cwd=model.parent)
    else:
        arguments = [sys.executable, "-m", *shlex.split(line)]
        done = subprocess.run(arguments, cwd=model.parent, capture_output=True, check=False)
    assert done.returncode == 1
    (page,) = (model.parent / folder).glob("*.low.html")
    assert "<svg" in page.read_text(encoding="utf-8")
    assert page.with_suffix(".jsonl").is_file()


@pytest.mark.slow
def test_workflow_of_the_guide_takes_deviations(tmp_path):
    (line,) = re.findall(r"- run: roamcheck (.* --deviations .*)", GUIDE.read_text("utf-8"))
    command("init", "--example", "payment", cwd=tmp_path)
    assert command(*shlex.split(line), cwd=tmp_path).returncode == 1
    assert [*tmp_path.glob("roamcheck-traces/*.html")]
