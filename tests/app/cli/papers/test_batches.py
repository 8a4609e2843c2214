"""`check` of several scenarios: named, in a folder or enumerated."""

import json
import os
import re
import shutil
import signal
from pathlib import Path

import pytest

from roamcheck.app.cli.commands import check_workers
from roamcheck.checker.support import forks
from support.commands import roamcheck

VARIANT = Path(__file__).parents[4] / "examples/variants/announce.py"
# Where the subscriber leaves before the event is published, nothing is owed.
LEAVING = "--enumerate --brokers 2 --moves 1 --kinds unsubscribe"
MIGRATING = "--enumerate --moves 2 --kinds migrate --unordered --at-most 4"


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(line):
    return roamcheck(*line.split())


def verdicts(line):
    records = map(json.loads, run(f"{line} --json -").stdout.splitlines())
    return {
        each["scenario"]: {name: prop["verdict"] for name, prop in each["properties"].items()}
        for each in records
        if "properties" in each
    }


def test_a_folder_gets_the_verdicts_of_its_enumeration_and_of_each_file():
    run(f"scenarios {MIGRATING} --out moves/deep")
    alone = {
        k: v for file in Path("moves").rglob("*.toml") for k, v in verdicts(f"check {file}").items()
    }
    assert len(alone) == 4
    assert verdicts("check moves") == verdicts(f"check {MIGRATING}") == alone
    done = run("check moves")
    assert done.returncode == 1
    assert "violated in 2 of all 4 scenarios" in done.stdout
    assert "moves/deep/b3-s1-m2-000004.toml: " in done.stdout
    replay = done.stdout.rpartition("help:")[2].split()[1:3]
    assert roamcheck(*replay).returncode == 0


@pytest.mark.parametrize("command", ["check", "sweep --master none --out swept"])
@pytest.mark.parametrize("has_test", [True, False])
def test_a_property_is_vacuous_only_if_no_scenario_tests_it(command, has_test):
    run(f"scenarios {LEAVING} --out family")
    lines = run("check family --property delivered --json -").stdout.splitlines()
    is_vacuous = {
        each["scenario"]: "vacuous" in each["properties"]["delivered"]
        for each in map(json.loads, lines)
    }
    assert {*is_vacuous.values()} == {True, False}
    files = [f"family/{name}.toml" for name in is_vacuous if has_test or is_vacuous[name]]
    assert len(files) > 1
    done = run(f"{command} {' '.join(files)} --property delivered")
    assert done.returncode == (0 if has_test else 3), done.stdout


def test_a_bad_file_does_not_hide_the_others_nor_pass():
    run(f"scenarios {MIGRATING} --out moves")
    Path("moves/a.toml").write_text("[network")
    done = run("check moves --protocol mft-pubsub-r")
    assert (done.returncode, len(done.stderr.splitlines())) == (2, 1)
    assert "PASSED" not in done.stdout
    assert "no verdict  moves/a.toml" in done.stdout


@pytest.mark.parametrize(
    "words", ["empty", "moves --property nosuch", "moves --set n=1", "moves --checkpoint saved"]
)
def test_bad_input_for_a_folder_gets_one_line(words):
    Path("empty").mkdir()
    run(f"scenarios {MIGRATING} --out moves")
    done = run(f"check {words}")
    assert (done.returncode, done.stdout, len(done.stderr.splitlines())) == (2, "", 1)


def test_first_stops_at_the_first_failing_scenario():
    done = run(f"check {MIGRATING} --first")
    assert done.returncode == 1
    assert "in 1 of the first 2 scenarios" in done.stdout


@pytest.fixture
def from_workers(monkeypatch):
    """A list that tells for each scenario whether its results came from a worker."""
    answers = []
    original = check_workers.CheckWorkers.from_worker

    def spy(*arguments):
        results = original(*arguments)
        answers.append(bool(results))
        return results

    monkeypatch.setattr(check_workers.CheckWorkers, "from_worker", spy)
    monkeypatch.setattr(forks, "unasked_workers", lambda: 2)
    run(f"scenarios {MIGRATING} --out moves")
    return answers


def everything(line):
    """Return the exit code, text, JSON and traces of a check, without durations and `--workers`."""
    shutil.rmtree("roamcheck-traces", ignore_errors=True)
    done = run(f"check {line} --json out.jsonl")
    text = done.stdout + done.stderr + Path("out.jsonl").read_text()
    traces = {file.name: file.read_text() for file in Path("roamcheck-traces").glob("*.jsonl")}
    return done.returncode, re.sub(r'"seconds": [\d.]+| --workers \d', "", text), traces


@pytest.mark.parametrize(
    ("line", "code"), [(MIGRATING, 1), ("moves --first", 2), (f"moves --protocol {VARIANT}", 2)]
)
def test_workers_change_no_output(from_workers, line, code):
    Path("moves/a.toml").write_text("[network")
    alone = everything(f"{line} --workers 1")
    assert (alone[0], from_workers) == (code, [])
    assert everything(f"{line} --workers 2") == alone
    assert {*from_workers[1:]} == {True}


@pytest.mark.parametrize(("seconds", "answers"), [(1000, []), (0, [True] * 4)])
def test_only_a_long_batch_forks_unasked(from_workers, monkeypatch, seconds, answers):
    monkeypatch.setattr(check_workers, "SECONDS_ALONE", seconds)
    assert (run("check moves").returncode, from_workers) == (1, answers)


def test_a_check_outlives_workers_that_lack_memory(from_workers, monkeypatch):
    monkeypatch.setattr(check_workers, "available", lambda: -(1 << 30))
    assert everything("moves --workers 2") == everything("moves --workers 1")
    assert from_workers == [False]


def test_an_interrupt_ends_the_workers(from_workers, monkeypatch):
    workers = []

    def interrupt(calls, timeout):
        workers.extend(fork.pid for fork in calls.owners)
        if workers:
            signal.raise_signal(signal.SIGINT)
        return []

    monkeypatch.setattr(forks.PendingCalls, "ended", interrupt)
    assert (run("check moves --workers 2").returncode, len(workers)) == (130, 2)
    for pid in workers:
        with pytest.raises(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)
