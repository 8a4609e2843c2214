"""roamcheck itself raises no warning in a process that treats warnings as errors."""

import os
import subprocess
import sys

import pytest

from support.sources import ROOT

FRAMES = ROOT / "tests/compat/samples/0.11.0/frames.py"
EXPLAINED = """
import hypothesis, roamcheck
from hypothesis import strategies

roamcheck.check("roamcheck.examples.classes.two_phase_commit")

@hypothesis.settings(database=None, derandomize=True)
@hypothesis.given(strategies.integers())
def test_fails(n):
    assert n < 9

try:
    test_fails()
except AssertionError:
    pass
"""


def strictly(*words, cwd):
    environment = os.environ | {"PYTHONWARNINGS": "error"}
    command = [sys.executable, *map(str, words)]
    return subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(
    "words",
    [
        ("hunt", FRAMES, "--first", "--workers=1"),  # its handler raises
        ("check", "client-then-broker", "--checkpoint=saved"),
    ],
    ids=["traceback", "checkpoint"],
)
def test_a_command_gives_its_verdict(words, tmp_path):
    done = strictly("-m", "roamcheck", *words, cwd=tmp_path)
    assert (done.returncode, "FAILED" in done.stdout) == (1, True), done.stderr
    assert "Warning" not in done.stderr


def test_hypothesis_can_trace_a_failure_after_a_check(tmp_path):
    done = strictly("-c", EXPLAINED, cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
