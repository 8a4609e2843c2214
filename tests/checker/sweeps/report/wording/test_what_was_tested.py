"""A passing hunt of brokers says what it has tested, however it is run."""

import json
import sys

import pytest

import roamcheck as api
from roamcheck.checker.hunts.totals import HuntTotals, RunFacts
from roamcheck.checker.papers.families.hunt import LONG_PERIOD, NO_LONG_RUN
from roamcheck.checker.papers.variants.starter import starter
from roamcheck.checker.verdicts.unreached import MissedRange
from support.commands import roamcheck

needs_tracer = pytest.mark.skipif(sys.gettrace() is not None, reason="another tool is tracing")
SPILL = """\
from dataclasses import dataclass
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as events
from roamcheck.spec.repaired.state import ArrowBroker

@dataclass(frozen=True)
class Small(ArrowBroker):
    def direction(self, s):
        if len(self.directions) > 99:
            return None
        return super().direction(s)

def retain(i, e, s, z, y, rules):
    if len(i.queue(s)) >= 16:
        i = i.with_queue(s, ())
    return events.retain(i, e, s, z, y, rules)

protocol = variant("mft-pubsub-r", broker=Small, replace={events.retain: retain})
"""


def hunt(folder, text, **options):
    (folder / "spill.py").write_text(text)
    return api.hunt(protocol=str(folder / "spill.py"), brokers=2, strategy="swarm", **options)


def agreed(folder, moves, seeds, says):
    """Return the exit code and JSON of `hunt`, which workers, a sweep and its report repeat."""
    (folder / "spill.py").write_text(SPILL)
    words = "--protocol=spill.py", "--brokers=2", f"--moves={moves}", "--strategy=swarm"
    answers = []
    for command in (
        ("hunt", *words, f"--seeds={seeds}", "--workers=1"),
        ("hunt", *words, f"--seeds={seeds}", "--workers=2"),
        ("sweep", *words, f"--seeds={seeds}", "--master=none", "--out=swept"),
        ("report", "swept"),
    ):
        done = roamcheck(*command, "--json=out.json", cwd=folder)
        assert all(text in done.stdout + done.stderr for text in ("exercised", says))
        record = json.loads((folder / "out.json").read_text())
        record |= record.get("hunts", [{}])[0]
        keys = "exercised", "unreached", "judged_runs", "warning_codes"
        answers.append((done.returncode, {key: record[key] for key in keys}))
    assert answers == answers[:1] * 4
    return answers[0]


@needs_tracer
def test_unreached_lines_are_a_note(tmp_path):
    code, record = agreed(tmp_path, moves=8, seeds=12, says="spill.py:15")
    assert (code, [each["line"] for each in record["unreached"]]) == (0, [9, 14, 10, 15])
    assert 0 < record["judged_runs"]["delivered"] < record["judged_runs"]["arrow"]
    sizes = record["exercised"]
    assert 0 < sizes["longest_queue"] <= sizes["events"] <= 8 <= sizes["moves"]
    assert (sizes["filters"], sizes["highest_version"] > 1) == (3, True)


def test_a_hunt_without_events_does_not_pass(tmp_path):
    code, record = agreed(tmp_path, moves=1, seeds=1, says="--accept unused-function:retain")
    assert (code, record["warning_codes"]) == (3, [*["never-judged"] * 3, "unused-function"])
    assert hunt(tmp_path, SPILL, moves=1, examples=1, accept=record["warning_codes"]).ok


def test_a_pass_says_if_it_had_none_of_the_long_runs_of_its_heading(tmp_path):
    def notes(folder, *options):
        words = "--protocol=mft-pubsub-r", "--brokers=2", "--strategy=swarm", *options
        commands = (
            ("hunt", *words, "--seeds=1"),
            ("sweep", *words, "--seeds=1", "--master=none", "--out", tmp_path / folder),
        )
        return [NO_LONG_RUN in " ".join(roamcheck(*each).stdout.split()) for each in commands]

    assert notes("usual") == [True, True]
    assert notes("long", f"--seed={LONG_PERIOD - 1}") == [False, False]
    assert notes("cut", f"--seed={LONG_PERIOD - 1}", "--steps=300") == [True, True]
    assert notes("stated", "--moves=10-30") == [False, False]


def test_the_summary_of_pytest_gets_the_note_on_long_runs():
    result = api.hunt(protocol="mft-pubsub-r", brokers=2, strategy="swarm", examples=1)
    assert f"mft-pubsub-r: {NO_LONG_RUN}" in result.found.omissions()


@needs_tracer
def test_the_summary_of_pytest_gets_the_lines(tmp_path):
    lines = [*hunt(tmp_path, SPILL, moves=8, examples=12).found.omissions()]
    assert lines[-1] == "mft-pubsub-r+spill: spill.py:15: this line of retain never ran"


def test_an_unchanged_copy_need_not_run(tmp_path):
    assert hunt(tmp_path, starter("mftr_alg2_events"), moves=8, examples=12).passes_strict


def test_a_line_is_unreached_only_if_every_worker_has_missed_it():
    total = HuntTotals()
    for first, last, is_whole in (1, 9, True), (3, 5, False), (5, 8, False):
        facts = RunFacts(missed_lines=[MissedRange("v.py", first, last, "f", is_whole)])
        part = HuntTotals()
        part.add(0, RunFacts.from_text(facts.to_text()))
        total.merge(part)
        total.merge(HuntTotals())
    assert total.missed_lines == [("v.py", 5, 5, "f", False)]
