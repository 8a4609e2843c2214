"""The default text of a scenario's trace, held against the trace's data and its page."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import check, load, replay
from roamcheck.app.pages.export import view_of
from roamcheck.checker.counterexamples.traces.conclusion import conclusion, violation_line
from roamcheck.checker.counterexamples.traces.printing import rows
from roamcheck.checker.papers.presenter.brief import TOPICS
from roamcheck.checker.papers.presenter.trace import executed_lines
from roamcheck.nodes.violation import Violation
from roamcheck.spec.properties import PROPERTIES
from support.commands import roamcheck
from support.tables import sample

TRACES = Path(__file__).parents[3] / "traces"
VARIANT = """\
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

def is_closer(broker, subscriber, hops, listed_hops, rules):
    print("compared")
    return any(False for _ in [hops])

def stays_near(b1):
    return all(stamp.t < 2 for _, stamp in b1.timestamps)

protocol = variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer}, always=[stays_near])
"""


@pytest.mark.parametrize(
    "path", sample(sorted(TRACES.glob("*.jsonl")), rows=12), ids=lambda path: path.stem
)
def test_the_text_has_every_step_its_algorithm_and_the_pages_critical_step(path):
    trace = replay(path)
    text = trace.text()
    _, *parts = re.split(r"(?m)^[ ◆][ \d]{2}\d  ", text)
    for step, part in zip(trace.steps, parts, strict=True):
        assert all(lines.algorithm in part for lines in executed_lines(step)[:1])
    if trace.violation is not None:
        assert f"{trace.outcome}: {violation_line(trace)}" in parts[-1]
        assert str(trace).splitlines()[-1] == text.splitlines()[-1]
        verbose = trace.text(is_verbose=True)
        assert verbose.endswith("\n".join([text.splitlines()[-1], *conclusion(trace)[1:]]))
    for number in re.findall(r"(?m)^◆ *(\d+)", text):
        assert int(number) == view_of(trace).marked_row


def test_a_lost_event_shows_routes_and_leaves_timestamps_to_verbose(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    trace = check("client-then-broker")["delivered"].trace
    text = trace.text()
    assert rows(text.splitlines()) <= 28
    assert "b2's route to s1: b1 → b3" in text
    assert "\n◆ 10  " in text
    assert "timestamp" not in text
    assert "b2 records timestamp 2 and hop count 3 for s1" in trace.text(is_verbose=True)
    assert trace.places() == []


def test_topics_are_those_of_known_properties():
    assert TOPICS.keys() <= PROPERTIES.keys()


def test_places_name_a_variants_functions_and_its_own_property(tmp_path, capsys):
    path = tmp_path / "mine.py"
    path.write_text(VARIANT)
    trace = check(load("broker-migration", protocol=str(path)))["routing-converged"].trace
    capsys.readouterr()
    (place,) = trace.places()
    assert re.fullmatch(r"mine\.py:5–6, step \d+", place)
    assert "mine.py:5–6, Alg. 6" in trace.text()
    assert capsys.readouterr() == ("", "")
    trace = check(load("client-then-broker", protocol=str(path)))["stays_near"].trace
    assert trace.places() == ["mine.py:8 (stays_near)"]
    assert "records timestamp 2" in trace.text()


@pytest.mark.parametrize("end", ["b2", "b1", "s1 (down)", "nowhere"])
def test_only_a_route_that_comes_back_over_live_links_is_called_a_loop(end):
    trace = check("client-then-broker")["no-routing-loop"].trace  # it ends with b1–b2–b3
    values = dict(trace.violation.values) | {"subscriber": "s1", "path": f"b1 → b2 → b3 → {end}"}
    text = replace(trace, violation=Violation("", tuple(values.items()))).text()
    assert ("has a loop" in text, "dead end" in text) == (end == "b2", end != "b2")


def test_a_schedule_that_a_fix_rules_out_ends_with_good_news(tmp_path):
    variant = tmp_path / "mine.py"
    variant.write_text(VARIANT)
    path = tmp_path / "trace.jsonl"
    check(load("broker-migration", protocol=str(variant)))["routing-converged"].trace.save(path)
    variant.write_text(VARIANT.replace("any(False", "any(True"))
    done = roamcheck("replay", path, "--protocol", variant, "--steps-only")
    assert done.returncode == 4
    news = done.stdout.splitlines()[-3]
    assert news == "The counterexample to routing-converged can no longer happen."
