"""A stop while a confirmed violation is being explained keeps the verdict and the trace."""

import json
import shlex

import pytest

from support.commands import roamcheck

LINES = [
    "check client-then-broker --property delivered",
    "check client-then-broker --property delivered --world both",
    "check --brokers 2 --kinds migrate,client-move --world real --first",
    "hunt client-then-broker --seeds 20 --property delivered",
    "hunt --brokers 3 --first --workers 1",
    "hunt roamcheck.examples.classes.phone --first --workers 1",
]


@pytest.fixture(autouse=True)
def stop_in_the_clues(monkeypatch):
    def stop(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr("roamcheck.checker.counterexamples.clues.finder.ranked_clues", stop)


@pytest.mark.parametrize("line", LINES)
def test_a_stop_keeps_the_verdict_the_record_and_the_trace(line, tmp_path, monkeypatch):
    done = roamcheck(*line.split(), "--json", "result.json", cwd=tmp_path)
    assert (done.returncode, "\nFAILED  " in done.stdout) == (130, True)
    assert "withdrawn" not in done.stderr
    record = json.loads((tmp_path / "result.json").read_text())
    assert "violated" in [each["verdict"] for each in record["properties"].values()]
    monkeypatch.undo()
    words = shlex.split(done.stdout.partition("roamcheck replay")[2])
    words.remove("--open")
    assert roamcheck("replay", *words, cwd=tmp_path).returncode == 0


def test_a_stop_in_a_later_target_keeps_the_record_of_each(tmp_path):
    line = "check client-migration-publish client-then-broker --world ideal --property delivered"
    assert roamcheck(*line.split(), "--json=result.json", cwd=tmp_path).returncode == 130
    records = map(json.loads, (tmp_path / "result.json").read_text().splitlines())
    verdicts = [each["properties"]["delivered"]["verdict"] for each in records]
    assert verdicts == ["holds", "violated"]
