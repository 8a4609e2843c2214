"""Hunts agree with `check` on cycles that need endless bad luck, or break strong fairness."""

from pathlib import Path

import pytest

from roamcheck import check, hunt, simulate
from roamcheck.checker.counterexamples.traces import traps
from roamcheck.checker.hunts.networks import graph_hunter, own_network
from support.commands import roamcheck
from support.twins import MODELS, source

# An idle radio counts its inputs, so only a search from a later state can end.
ENDLESS = """
import random
from roamcheck import Inject, Network, Node

class Radio(Node):
    def __init__(self, channels):
        self.channels, self.count, self.stage = channels, 0, "idle"
    def receive(self, sender, message):
        self.count += self.stage == "idle"
    def timers(self):
        return [] if self.stage == "done" else ["hop"]
    def timeout(self, name):
        if self.stage == "idle":
            self.count, self.stage = 0, "asked"
        elif self.stage == "jammed":
            self.stage = "trying"
        else:
            self.stage = random.choice(self.channels)

def asked(radio):
    return radio.stage == "asked"

def done(radio):
    return radio.stage == "done"

def network(channels):
    return Network({"radio": Radio(channels)}, may=[Inject("radio", 1)], leads_to=[(asked, done)])

def correct():
    return network(("trying", "done"))

def buggy():
    return network(("trying", "jammed"))
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(params=["sampler", "fast path"])
def path(request, monkeypatch):
    """Leave out the sampler's runs for the fast path, since they would find the failure first."""
    if request.param == "fast path":
        monkeypatch.setattr(own_network, "MAX_SAMPLED_NODES", 0)
        monkeypatch.setattr(graph_hunter, "SEARCHED_SHARE", 0)
    return request.param


def written(text):
    Path("m.py").write_text(text, encoding="utf-8")
    return "m.py"


def only(result):
    (name,) = (name for name in result if name != "no_exception")
    return result[name]


@pytest.mark.parametrize("name", MODELS)
def test_a_correct_model_passes(name, path):
    assert hunt(written(source(name)), examples=6).ok


@pytest.mark.parametrize("name", MODELS)
def test_a_buggy_twin_is_violated(name, path):
    result = hunt(written(source(name, is_buggy=True)), examples=60, first=True)
    assert only(result).failed
    assert not result.disagreements
    assert (path == "sampler") == bool(result.sampler_runs)


def test_a_model_too_large_to_check_is_searched_from_the_cycle(path, monkeypatch):
    monkeypatch.setattr(traps, "MAX_STATES", 50)
    monkeypatch.setattr(traps.TrapSearch, "from_start", lambda *_: None)  # it would find the trap
    written(ENDLESS)
    assert only(hunt("m.py:buggy", examples=10, first=True)).failed
    assert hunt("m.py:correct", examples=6).ok


def test_a_search_that_is_cut_short_leaves_a_suspicion(path, monkeypatch):
    monkeypatch.setattr(traps, "MAX_STATES", 1)
    result = hunt(written(source("choose_order")), examples=20)
    assert only(result).suspected
    assert result.exit_code == 3


def test_invariants_are_judged_under_strong_fairness(path):
    text = source("mule").replace("may=may,", "may=may, always=[empty],")
    text += "def empty(sink): return not sink.has"
    result = hunt(written(text), examples=8)
    assert result["empty"].failed
    assert not result["arrived"].failed


@pytest.mark.parametrize("name", ["mule", "choose_order", "backoff"])
def test_a_simulation_reports_no_false_violation(name):
    result = simulate(written(source(name)), runs=5)
    assert result.runs == 5
    assert not any(result[each].runs for each in result)


@pytest.mark.parametrize(
    ("name", "reason"),
    [("choose_order", "can stay in the states of this cycle"), ("backoff", "lead the run back")],
)
def test_a_counterexample_says_why_luck_does_not_help(name, reason):
    trace = only(check(written(source(name, is_buggy=True)))).trace
    (note,) = (note for note in trace.notes if note.startswith("luck does not help"))
    assert reason in note


@pytest.mark.parametrize(("name", "is_unlucky"), [("model", True), ("relapsing", False)])
def test_an_old_trace_replays_and_says_whether_it_needs_bad_luck(name, is_unlucky):
    folder = Path(__file__).parents[3] / "compat" / "samples" / "0.17.0" / "luck"
    done = roamcheck("replay", folder / f"{name}.jsonl", "--model", f"{folder}/hopping.py:{name}")
    assert "done is violated" in done.stdout
    assert ("needs endless bad luck" in done.stdout) == is_unlucky
    assert ("luck does not help" in done.stdout) != is_unlucky
