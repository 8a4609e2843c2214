"""Clues about the papers' protocols show values as their traces do."""

from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import check, replay, variant
from roamcheck.app.pages.export import view_of
from roamcheck.app.pages.page import detail_markup
from roamcheck.checker.papers.presenter.changes import format_value
from roamcheck.checker.papers.presenter.clues import ScenarioInvestigation
from roamcheck.checker.papers.presenter.trace import config_of
from roamcheck.checker.verdicts.ending import Clue
from roamcheck.spec.messages import UNKNOWN, Entry, Rep
from roamcheck.spec.state import Broker

TRACES = Path(__file__).parents[3] / "traces"


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("mft-pubsub.no-stranded-event", "b2 changes its queue for s1 from [] to [e1]"),
        ("mft-pubsub.delivered", "T_j = (2, 2), s = s1, i.stamp(s) = (1, 3)"),
    ],
)
def test_a_clue_uses_the_notation_of_the_trace(name, expected):
    assert expected in str(replay(TRACES / f"{name}.jsonl").clues)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ((("s1", ("e1",)),), "{s1: [e1]}"),
        ({"s1": UNKNOWN}, "{s1: (0, ∞)}"),
        ((Entry("f1", "b2", "s1"),), "[(f1, b2, s1)]"),
        ((("s1", (Rep("e1", "s1"),)),), "{s1: [REP(e1, s1)]}"),
        ({"b2", "b1"}, "{b1, b2}"),
    ],
)
def test_an_operand_is_no_raw_tuple(value, text):
    assert format_value(value) == text


def test_a_write_shows_only_its_own_field():
    trace = replay(TRACES / "mft-pubsub.delivered.jsonl")
    case = ScenarioInvestigation(trace, config_of(trace))
    assert case.write_text(10, "b2", (".routing",)) == "b2's route to s1: b1 → b3"
    assert case.write_text(3, "s1", (".attached",)) == "s1 is attached to b1"


def test_the_collapsed_clues_of_a_page_escape_their_text():
    view = view_of(replay(TRACES / "figure-3.jsonl"))
    markup = detail_markup(replace(view, clues=(Clue("write", 1, "<img>"),)), shows_clues=False)
    assert markup.count("&lt;img&gt;") == 2
    assert "<img>" not in markup


def has_first_stamps(broker: Broker):
    return all(stamp.t < 2 for _, stamp in broker.timestamps)


def test_a_clue_about_an_added_property_cites_the_field_that_it_reads():
    protocol = variant("mft-pubsub", always=[has_first_stamps])
    result = check("client-then-broker", protocol=protocol, properties=["has_first_stamps"])
    [trace] = result.traces.values()
    writes = [clue.text for clue in trace.clues if clue.kind == "write"]
    assert "timestamp" in writes[0], writes
