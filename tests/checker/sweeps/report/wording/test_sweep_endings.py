"""A sweep and its report end with the same verdict, its limits, and a command that works."""

import json
import re
from contextlib import contextmanager
from pathlib import Path

import pytest

from roamcheck.app.cli.options.sweeps import starting_spark
from roamcheck.app.cli.terminal import report
from roamcheck.checker.stored.wording import current_heading
from roamcheck.checker.sweeps.plans.assumptions import in_words
from roamcheck.checker.sweeps.plans.sweep import SweepPlan
from roamcheck.checker.verdicts.ending import Ending, Word
from roamcheck.checker.verdicts.exit_code import ExitCode
from support.commands import roamcheck
from support.endings import closing, flat
from support.reports import report_json

MODEL = """
from roamcheck import Inject, Network, Node, Program

class Sink(Node):
    def __init__(self, total=0):
        self.total = total

    def receive(self, sender, message):
        self.total = message
        if self.name == "a":
            self.send("b", message)

class Large(Program):
    total = 0

    async def main(self):
        self.total = 9

def is_small(net):
    return all(node.total < 9 for node in net.nodes.values())

def blind(net):
    return len(net.nodes) == 2

def grid(n=1, losses=0):
    if n == 0:
        raise ValueError("too few")
    nodes = {"a": Sink(), "b": Sink()}
    always = [blind if n == 2 else is_small]
    return Network(nodes, [("a", "b")], [Inject("a", n)], losses=losses, always=always)

def rival(n=1):
    return grid(n)

def drawn(graph, n=1):
    return Network({name: Sink(n) for name in graph}, links=graph, always=[is_small])

def program():
    return Network({"a": Large()}, always=[is_small])
"""
HUNT = "--brokers=3-4 --subscribers=1 --moves=6 --seed=100 --seeds=12 --strategy=random"


@pytest.fixture(autouse=True)
def model(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("model.py").write_text(MODEL)


def sweep(words):
    return roamcheck("sweep", *words.split(), "--master=none", "--out=my results")


@pytest.mark.parametrize(
    ("words", "word", "code"),
    [
        ("model.py:grid", "PASSED", 0),
        ("model.py:grid --set=n=1,9", "FAILED", 1),
        ("model.py:grid --set=n=9,0", "FAILED", 2),
        ("model.py:grid --set=n=1,0", "UNDECIDED", 2),
        ("model.py:grid --max-states=1", "UNDECIDED", 3),
        ("model.py:grid --set=n=9 --max-states=1 --seeds=3", "FAILED", 1),
        ("model.py:grid --set=n=2", "NOT PASSED", 3),
        ("model.py:grid --set=n=9 --loss=0.1", "FAILED", 1),
        ("model.py:grid model.py:rival --set=n=9", "FAILED", 1),
        ("model.py:drawn --nodes=2-3 --seeds=2", "NOT PASSED", 3),
        ("model.py:drawn --nodes=2-3 --seeds=2 --set=n=9", "FAILED", 1),
        ("model.py:drawn --nodes=2 --concurrent-moves=1 --set=n=9", "FAILED", 1),
        ("model.py:program --deviations=1", "FAILED", 1),
        pytest.param("client-then-broker", "FAILED", 1, marks=pytest.mark.slow),
        ("broker-migration --protocol=phoenix", "UNDECIDED", 3),  # which does not apply
        pytest.param(f"{HUNT} --kinds=migrate", "FAILED", 1, marks=pytest.mark.slow),
    ],
)
def test_each_step_leads_to_the_next(words, word, code):
    swept = sweep(words)
    first = closing(swept.stdout)
    assert (first.word, swept.returncode) == (word, code)
    assert first.command[:3] == ["roamcheck", "report", "my results"]
    reported = roamcheck(*first.command[1:])
    second = closing(reported.stdout)
    assert (second.word, reported.returncode) == (word, code)
    usual = {"PASSED": 0, "FAILED": 1}.get(word, 3)
    for done, block in (swept, first), (reported, second):
        assert (f"exit code {done.returncode}" in block.text) == (done.returncode != usual)
    assert ("--open" in second.command) == (word == "FAILED" and "--loss" not in words)
    following = roamcheck(*(each for each in second.command[1:] if each != "--open"))
    assert following.returncode == (0 if "replay" in second.command else code), following.stderr


@pytest.mark.parametrize(("options", "code"), [("--accept=idle-network", 0), ("", 3)])
def test_a_hunt_without_a_failure_passes_once_its_doubts_are_accepted(options, code):
    swept = sweep(f"model.py:drawn --nodes=2 --seeds=2 {options}")
    for done in swept, roamcheck("report", "my results"):
        assert (closing(done.stdout).word == "PASSED", done.returncode) == (code == 0, code)


def test_ctrl_c_after_the_last_job_is_no_pass(monkeypatch):
    run = SweepPlan.run

    def interrupt(*arguments):
        run(*arguments)
        raise KeyboardInterrupt

    monkeypatch.setattr(SweepPlan, "run", interrupt)
    done = sweep("model.py:grid")
    assert (closing(done.stdout).word, done.returncode) == ("UNDECIDED", 130)


@pytest.mark.parametrize("code", ExitCode)
def test_passed_is_printed_only_with_exit_code_0(code, capsys):
    report.print_ending(Ending(Word.PASSED, "all hold", exit_code=code, exit_reason="it broke off"))
    block = closing(capsys.readouterr().out)
    assert block.word == ("UNDECIDED" if code else "PASSED")
    assert ("it broke off" in block.text or f"exit code {code:d}" in block.text) == bool(code)


def test_a_grid_states_every_assumption_and_warning():
    texts = [sweep("model.py:grid --set=n=1,2 --set=losses=0,1"), roamcheck("report", "my results")]
    summary = report_json(Path("my results").absolute(), "--accept=vacuous")
    phrases = [text for row in summary["combinations"] for text in in_words(row["fault_model"])]
    assert summary["warning_codes"]
    for done in texts:
        block = closing(done.stdout).text
        assert [each for each in (*phrases, *summary["warning_codes"]) if each not in block] == []


def test_a_hunt_states_its_bounds_and_what_it_has_judged():
    texts = [sweep(f"{HUNT} --protocol=mft-pubsub-r"), roamcheck("report", "my results")]
    (hunt,) = report_json(Path("my results").absolute())["hunts"]
    (entry,) = json.loads(Path("my results/sweep.json").read_text())["asked"]["configurations"]
    limits = [current_heading(line).partition(": ")[2] for line in entry["bounds"]]
    limits += [f"{12 - hunt['judged_runs']['delivered']} of 12 runs could not test", "not a proof"]
    limits.append("reliable radio")
    for done in texts:
        assert set(re.findall(r"(\d+) moves", flat(done.stdout))) == {"6"}
        assert [each for each in limits if each not in flat(done.stdout)] == []


def test_an_enumeration_ends_with_its_size_and_each_protocol():
    words = "--enumerate --moves=1 --kinds=migrate --unordered --property=delivered"
    swept = sweep(f"{words} --protocol=mft-pubsub-r --protocol=mft-pubsub --workers=1")
    outcomes = report_json(Path("my results").absolute())["outcomes"]
    failed = sum(row["violated"] for row in outcomes)
    total = outcomes[0]["configurations"]
    for done in swept, roamcheck("report", "my results"):
        block = closing(done.stdout).text
        assert f"mft-pubsub fails {failed} of {total} scenarios; mft-pubsub-r passes all" in block
        assert f"all {total} that the solver Z3 lists with 3 brokers" in block
        assert re.search(r"event not delivered\. Concurrent moves: .* migrates to", block)
        assert "b3-s1" not in block.partition("help:")[0]


def test_a_hunt_ends_with_each_protocol_and_names_its_failures():
    words = "--brokers=3,4 --moves=5 --seeds=4 --protocol=mft-pubsub-r --protocol=mft-pubsub"
    text = flat(sweep(f"{words} --workers=1").stdout)
    assert re.search(r"mft-pubsub fails \d of 8 random runs; mft-pubsub-r fails none of 8", text)
    assert "- route loops or ends" in text


def test_an_interrupted_sweep_says_how_to_go_on(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(SweepPlan, "run", interrupt)
    block = closing(sweep("model.py:grid").stdout)
    assert block.word == "UNDECIDED"
    assert "--resume" in block.text
    assert "exit code 130" in block.text


def test_a_spinner_runs_only_while_spark_starts(monkeypatch):
    events = []

    @contextmanager
    def logged(name):
        events.append(name)
        yield events.append
        events.append(f"end of {name}")

    monkeypatch.setattr(report, "has_status_line", lambda: True)
    monkeypatch.setattr(report, "spinner_line", lambda: logged("spinner"))
    with starting_spark(logged("session"), on_spark=True):
        assert events == ["spinner", "starting Spark", "session", "end of spinner"]
