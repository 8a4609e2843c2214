"""`check` and `search` begin with the answer, give it early, and fit 80 columns."""

import json
import re
from dataclasses import replace

import pytest

from roamcheck import ALL, Network, Node, check
from roamcheck.app.cli.reporter import Reporter
from roamcheck.checker.core.results import early
from roamcheck.checker.engines import auto, handover, reference
from roamcheck.checker.hunts.sampling import sampler
from roamcheck.checker.verdicts.recorder import PathRecorder
from support.commands import roamcheck
from support.endings import COMMAND, closing
from support.fault_traces import pair
from support.sampling import search

MODEL = """
from roamcheck import Network, Node

SEEN = []


class Counter(Node):
    def __init__(self, flaw):
        self.count = 0
        self.flaw = flaw

    def actions(self):
        return ["add"] if self.count < 12 else []

    def act(self, _):
        self.count += 1
        if self.flaw == "raises" and self.name == "a" and self.count == 1:
            raise ValueError("too many")
        if self.flaw == "global" and self.count == 12:
            SEEN.append(self.name)


def small(a):
    return a.count < 3


def natural(a):
    return a.count >= 0


def large(a):
    return a.count == 2


def counters(flaw=None):
    nodes = {name: Counter(flaw) for name in "ab"}
    return Network(nodes, always=[small, natural], sometimes=[large])
"""
TRACE = "roamcheck-traces/counters.small.jsonl"
STILL_SEARCHING = "still searching (Ctrl-C stops; --first would have stopped here)"


@pytest.fixture
def run(tmp_path):
    (tmp_path / "m.py").write_text(MODEL)
    return lambda command, *options: roamcheck(command, "m.py", *options, cwd=tmp_path)


@pytest.fixture
def impatient(monkeypatch, no_early_reports):
    """Make every search count as long, and pause after each state."""
    monkeypatch.setattr(early, "QUIET_SECONDS", 0)
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    monkeypatch.setattr(sampler, "PROGRESS_INTERVAL", 0)


def few(b):
    return b.count < 3


def any_count(b):
    return b.count >= 0


class Idle(Node):
    def receive(self, sender, message):
        pass


class Waiter(Node):
    def timers(self):
        return []

    def timeout(self, name):
        pass


# ---- the summary and the assumptions -------------------------------------------------------------


def test_output_ends_with_the_answer(run):
    process = run("check")
    block = closing(process.stdout).text
    assert block.startswith("FAILED counters: small is violated; all 169 states explored")
    assert "assumes" not in block
    assert "violated after" not in process.stderr


def test_summary_says_how_much_was_searched():
    def summary(result):
        assert result.summary() in result._repr_html_()
        assert result.stats.coverage() in closing(repr(result)).text
        return re.sub(r"\d+ states", "N states", result.summary())

    network = pair(always=[any_count])
    assert summary(check(network)) == "network: PASSED (1 holds); all N states explored"
    bounded = summary(check(replace(network, capacity=2)))
    assert bounded == "network: PASSED (1 holds); all N states within the bounds explored"
    stopped = summary(check(network, max_states=2))
    assert stopped == "network: UNDECIDED (1 undecided); stopped after N states"
    sampled = summary(search(network, examples=3, strategy="swarm"))
    assert sampled == "network: UNDECIDED (1 undecided); 3 runs sampled"


def test_undecided_keeps_its_name_in_json():
    prop = check(pair(always=[any_count]), max_states=2)["any_count"]
    assert (prop.cells()[0], prop.to_json()["verdict"]) == ("undecided", "holds-within")


@pytest.mark.parametrize(
    ("keywords", "assumed"),
    [
        ({"order": "any"}, "links that may reorder, and lose messages only when they are down"),
        ({"losses": 1}, "FIFO links; at most 1 lost message"),
        ({"duplicates": ALL}, "FIFO links; any number of duplicates"),
        (
            {"capacity": 2},
            "FIFO links, which lose messages only when they are down;"
            " queues stay within capacity=2",
        ),
        (
            {"disconnects": 1},
            "FIFO links, which lose messages only when they are down;"
            " at most 1 disconnect; each end detects a disconnect separately",
        ),
    ],
)
def test_only_the_assumptions_that_apply_are_stated(keywords, assumed):
    network = Network({"a": Idle(), "b": Idle()}, **keywords)
    assert check(network, max_states=1).heading()[1:] == [f"assumes: {assumed}"]


def test_budget_that_begins_with_an_exemption_is_stated():
    network = Network({name: Idle() for name in "abc"}, disconnects={("a", "b"): 0, "b": 1})
    assumes = check(network, max_states=1).heading()[1]
    assert "no disconnects on the link between a and b" in assumes
    assert "at most 1 disconnect on the links of b" in assumes


def test_early_timeouts_are_mentioned_if_a_node_has_timers():
    nodes = {"a": Waiter(), "b": Waiter()}
    assert "at most 1 early timeout" in repr(check(Network(nodes, early_timeouts=1)))


# ---- 80 columns ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "arguments",
    [
        ("check", "child-above-parent"),
        ("check", "child-above-parent", "--world", "both", "--max-states", "60"),
        ("check", "m.py", "--max-states", "20"),
        ("hunt", "m.py", "--strategy", "swarm", "--seeds", "5"),
    ],
)
def test_piped_output_fits_80_columns(arguments, run, impatient, tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    process = roamcheck(*arguments, cwd=tmp_path)
    lines = (COMMAND.sub("", process.stdout) + process.stderr).splitlines()
    assert lines
    assert [line for line in lines if len(line) > 80 and len(line.split()) > 1] == []


def test_printed_result_fits_80_columns(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    result = check(pair(always=[few], crashes=1, partitions=1, losses=1), max_states=50)
    assert max(map(len, repr(result).splitlines())) <= 80


def test_error_for_bad_input_stays_one_line(run, monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    assert len(run("check", "--property", "missing").stderr.splitlines()) == 1


# ---- violations before the end -------------------------------------------------------------------


def test_violation_is_saved_and_reported_before_the_search_ends(
    run, impatient, engine, tmp_path, monkeypatch
):
    record = Reporter.record

    def keep_early_trace(*arguments, **keywords):
        (tmp_path / "early.jsonl").write_text((tmp_path / TRACE).read_text())
        return record(*arguments, **keywords)

    monkeypatch.setattr(Reporter, "record", keep_early_trace)
    process = run("check", "--engine", engine)
    announcement, hint = process.stderr.splitlines()
    assert re.fullmatch(rf"small: violated after \d+ states; 3 steps; {TRACE}", announcement)
    assert hint == STILL_SEARCHING
    assert "all 169 states explored" in process.stdout
    assert [*tmp_path.rglob("*.small*.jsonl")] == [tmp_path / TRACE]
    assert roamcheck("replay", "early.jsonl", "--model", "m.py", cwd=tmp_path).returncode == 0


@pytest.mark.parametrize("options", [(), ("--workers", "2"), ("--max-memory", "4G")])
def test_violation_is_reported_when_the_compiled_engine_takes_over(run, options, monkeypatch):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 20)
    monkeypatch.setattr(handover, "MIN_STATES_TIMES_QUEUE", 0)
    process = run("check", "--no-reduction", *options)
    assert process.stderr.count("small: violated after") == 1
    assert "all 169 states explored" in process.stdout


def test_exception_is_reported_before_the_search_goes_past_it(run, impatient):
    process = run("check", "--set", "flaw=raises")
    assert re.match(
        r"no_exception: violated after .*; 1 step; .*no_exception.jsonl", process.stderr
    )


def test_sampled_violation_is_reported_and_then_replaced_by_the_shrunk_one(
    run, impatient, tmp_path
):
    process = run("hunt", "--strategy", "random", "--seeds", "5")
    assert re.match(r"small: violated after .*\nstill searching \(Ctrl-C stops; ", process.stderr)
    assert json.loads((tmp_path / TRACE).read_text().splitlines()[0])["length"] == 3


def test_json_output_is_not_disturbed_and_saves_no_trace(run, impatient, tmp_path):
    process = run("check", "--json", "-")
    assert json.loads(process.stdout)["states"] == 169
    assert "3 steps; in counters" in process.stderr
    assert not (tmp_path / TRACE).exists()


def test_first_reports_the_violation_only_once(run, impatient):
    assert "violated after" not in run("check", "--first").stderr


def test_path_that_does_not_replay_is_not_reported(run, impatient, monkeypatch):
    record = PathRecorder.record

    def record_wrong_path(recorder, model, paths, *arguments):
        cut = {name: replace(path, steps=path.steps[:-1]) for name, path in paths.items()}
        record(recorder, model, cut, *arguments)

    monkeypatch.setattr(PathRecorder, "record", record_wrong_path)
    process = run("check")
    assert (process.returncode, process.stderr) == (1, "")


def test_violation_is_withdrawn_if_the_model_turns_out_to_break_a_rule(run, impatient, tmp_path):
    process = run("check", "--set", "flaw=global")
    assert process.returncode == 2
    assert "the violation of small is withdrawn" in process.stderr
    assert not (tmp_path / TRACE).exists()
