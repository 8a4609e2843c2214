"""The command confirms one long burst, and lets no property pass that another has broken."""

import json
from pathlib import Path

import pytest

from roamcheck import hunt
from support.commands import roamcheck as command

MODEL = """
from roamcheck import Inject, Network, Node

class Tally(Node):
    def __init__(self):
        self.left = self.right = 0

    def receive(self, sender, message):
        if message == "left":
            self.left += 1
        else:
            self.right += 1

def left_fits(a):
    return a.left < 310

def right_fits(a):
    return a.right < 310

def network():
    inputs = [Inject("a", "left"), Inject("a", "right")]
    fits = [left_fits, right_fits]
    return Network({"a": Tally()}, may=inputs, at_most=float("inf"), always=fits)
"""
HUNT = "hunt", "tally.py", "--workers", "1", "--json", "result.json"
ADVICE = "--seed 8 --seeds 1"


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("tally.py").write_text(MODEL)


def record():
    return json.loads(Path("result.json").read_text())


def test_a_skipped_seed_is_named_and_its_property_does_not_pass():
    done = command(*HUNT, "--seeds", "9")
    properties = record()["properties"]
    assert (done.returncode, record()["unexamined_seeds"]) == (1, [8])
    assert properties["left_fits"]["verdict"] == "violated"
    assert properties["right_fits"]["verdict"] == "unknown"
    assert f"run it alone with {ADVICE}" in " ".join(done.stdout.split())


def test_the_advised_options_examine_the_skipped_seed():
    assert command(*HUNT, *ADVICE.split()).returncode == 1
    assert record()["properties"]["right_fits"]["verdict"] == "violated"


def test_a_caller_in_python_gets_a_verdict_for_each_broken_property():
    result = hunt("tally.py", examples=9, workers=1)
    assert result["left_fits"].failed
    assert result["right_fits"].failed


def test_pytest_passes_no_property_whose_failing_run_is_unconfirmed(roamcheck, monkeypatch):
    monkeypatch.setattr("roamcheck.checker.hunts.search.SeedSearch.examine_latest", lambda _: None)
    with pytest.raises(pytest.fail.Exception, match="alone with seed=8 examples=1"):
        roamcheck("tally.py", engine="hunt", examples=9).holds("right_fits")
