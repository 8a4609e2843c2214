"""A trace of programs means the same in every process, or its error says why not."""

import json
import os
import subprocess
import sys

import pytest

from roamcheck import ReplayMismatch, check, replay

MODEL = """
from roamcheck import Network, Program

print("imported")

class Lister(Program):
    order = ""

    async def main(self):
        self.order = str(hash(frozenset("letters")))

def empty(node):
    return not node.order

def letters():
    return Network({"node": Lister()}, always=[empty])
"""
TRACE = "roamcheck-traces/letters.empty.jsonl"
# Stands for the slow part of a command.
SHOW_SEED = """
import sys, types
from roamcheck.checker.support.hash_seed import hash_seed
sys.modules["roamcheck.app.cli.group"] = types.SimpleNamespace(main=lambda: print(hash_seed()))
from roamcheck.app.cli.launcher import main
main()
"""


def python(folder, *arguments, seed=""):
    environment = os.environ | {"PYTHONHASHSEED": seed}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("command", "seed", "expected"),
    [
        ("roamcheck check", "", "0"),
        ("roamcheck sweep", "7", "7"),
        ("-E roamcheck hunt", "7", "7"),
        ("-uI roamcheck check", "", "0"),
        ("roamcheck hunt", "", "0"),
        ("roamcheck simulate", "", "0"),
        ("roamcheck run", "", "random"),
        ("roamcheck serve", "", "random"),
        ("host.py check", "", "random"),
        ("-m cProfile -o profile roamcheck check", "", "random"),
    ],
)
def test_only_the_command_itself_fixes_a_seed(command, seed, expected, tmp_path):
    for name in "roamcheck", "host.py":
        (tmp_path / name).write_text(SHOW_SEED)
    assert python(tmp_path, *command.split(), seed=seed).stdout.split() == [expected]


def test_a_variable_that_is_set_too_late_is_not_believed(tmp_path):
    script = f"import os; os.environ['PYTHONHASHSEED'] = '7'{SHOW_SEED}"
    assert python(tmp_path, "-c", script).stdout.split() == ["random"]


def test_replay_uses_the_seed_of_the_trace_or_names_it(tmp_path):
    (model := tmp_path / "letters.py").write_text(MODEL)
    checked = python(tmp_path, "-m", "roamcheck", "check", model, seed="random")
    replayed = python(tmp_path, "-m", "roamcheck", "replay", TRACE, "--model", model, seed="1")
    assert (checked.returncode, replayed.returncode) == (1, 0), checked.stderr + replayed.stderr
    for run in checked, replayed:
        assert (run.stdout + run.stderr).splitlines().count("imported") == 1

    trace = tmp_path / TRACE
    seed = json.loads(trace.read_text().splitlines()[0])["hash_seed"]
    with pytest.raises(ReplayMismatch, match=f"start Python with PYTHONHASHSEED={seed}"):
        replay(trace, model)
    trace.write_text(trace.read_text().replace(f'"{seed}"', '"random"'))
    with pytest.raises(ReplayMismatch, match="recorded under a random hash seed"):
        replay(trace, model)


@pytest.mark.parametrize("seed", ["random", "0"])
def test_a_verdict_says_if_another_process_may_differ(seed, tmp_path, monkeypatch):
    monkeypatch.setattr("roamcheck.programs.model.facts.hash_seed", lambda: seed)
    (model := tmp_path / "letters.py").write_text(MODEL)
    assert ("PYTHONHASHSEED" in str(check(model))) == (seed == "random")
