"""Whole commands in a process that cannot import the extension."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import native
from support.commands import roamcheck

EXAMPLES = Path(__file__).parents[2] / "examples"
MAIN = (
    f"import sys; sys.modules[{native.EXTENSION!r}] = None\n"
    "from roamcheck.app.cli import main; main()"
)


def without_extension(folder, *arguments):
    command = [sys.executable, "-c", MAIN, *map(str, arguments)]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def outcome(process):
    record = json.loads(process.stdout)
    verdicts = {name: prop["verdict"] for name, prop in record["properties"].items()}
    return process.returncode, record["states"], record["transitions"], verdicts


@pytest.mark.parametrize(
    ("model", "options", "notes"),
    [
        ("classes/two_phase_commit.py", (), 0),
        pytest.param(
            "two_phase_commit.py", ("--set=workers=7", "--no-reduction"), 1, marks=pytest.mark.slow
        ),
    ],
    ids=["small", "large"],
)
def test_results_are_the_same_and_only_a_large_search_has_a_note(model, options, notes, tmp_path):
    command = ("check", EXAMPLES / model, *options, "--json=-")
    process = without_extension(tmp_path, *command)
    assert outcome(process) == outcome(roamcheck(*command, cwd=tmp_path))
    assert " ".join(process.stderr.split()).count("without its C extension") == notes


@pytest.mark.parametrize("option", ["--checkpoint=saved", "--max-memory=1G", "--engine=spark"])
def test_an_option_of_the_kernels_is_refused_with_the_fix(option, tmp_path):
    process = without_extension(tmp_path, "check", EXAMPLES / "two_phase_commit.py", option)
    assert process.returncode == 2
    (line,) = process.stderr.splitlines()
    assert "is unavailable" in line
    assert native.REINSTALL in line


def test_debug_gives_the_verdict_and_says_what_it_leaves_out(tmp_path):
    command = ("check", EXAMPLES / "two_phase_commit.py", "--debug", "--json=-")
    process = without_extension(tmp_path, *command)
    assert outcome(process) == outcome(roamcheck(*command, cwd=tmp_path))
    assert process.stderr.count("--debug") == 1


WITH_REPORT = f"""
import sys
sys.modules[{native.EXTENSION!r}] = None
from roamcheck import check

def report(progress):
    open("progress.txt", "w").close()

check(sys.argv[1], progress=report).assert_holds()
"""


def test_a_callback_of_the_user_may_write_a_file(tmp_path):
    command = [sys.executable, "-c", WITH_REPORT, EXAMPLES / "two_phase_commit.py"]
    process = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert process.returncode == 0, process.stderr
    assert (tmp_path / "progress.txt").exists()


SAVER = """
import os
from roamcheck import Network, Program

class Saver(Program):
    async def main(self):
        with open("saved", "w") as file:
            file.write("a")
        descriptor = os.open("saved", os.O_WRONLY | os.O_APPEND)
        os.write(descriptor, b"b")
        os.close(descriptor)
        with open("saved") as file:
            assert file.read() == "ab"

def saver():
    return Network({"a": Saver()})
"""


def test_a_program_writes_to_its_own_disk(tmp_path):
    (tmp_path / "saver.py").write_text(SAVER)
    done = without_extension(tmp_path, "check", "saver.py")
    assert done.returncode == 0, done
    assert not (tmp_path / "saved").exists()


PICKER = """
import ast
from roamcheck import Inject, Network, Node

class Picker(Node):
    def __init__(self):
        self.peers, self.first, self.count = {{"x", "y"}}, "x", 0

    def receive(self, sender, message):
        self.count += 1
        self.first = {}

def picks_x(a): return a.first == "x"
def network(): return Network(dict(a=Picker()), moves=[Inject("a", "xy")], always=[picks_x])
"""


@pytest.mark.parametrize(
    ("command", "expression", "code"),
    [
        ("check", "sorted(self.peers)[0]", 0),
        ("check", "next(iter(set(message)))", 1),
        ("hunt", "[*set(message)][0]", 1),
        ("check", "list(ast.literal_eval(str({*message})))[0] and 'x'", 3),
        ("check", "f'{self.peers}{list(self.peers)}' and list(message)[0]", 0),
        ("check", "repr([set(message)]) and 'x'", 3),
        ("check", "[*map(list, [set(message)])] and 'x'", 3),
        ("hunt", "set(message).pop() and 'x'", 3),
    ],
)
def test_a_read_of_a_set_is_explored_or_else_doubted(command, expression, code, tmp_path):
    (tmp_path / "picker.py").write_text(PICKER.format(expression))
    options = ("--seeds", 20, "--workers", 1) if command == "hunt" else ()
    done = without_extension(tmp_path, command, "picker.py", *options)
    assert done.returncode == code, done.stdout + done.stderr
    assert ("picker.py:11" in done.stderr and "set-order" in done.stdout) == (code == 3)
