"""A trace's page says what the terminal says, and leads to the steps that matter."""

from dataclasses import replace
from html import escape

import pytest

from roamcheck import replay
from roamcheck.app.pages import page
from roamcheck.app.pages.export import view_of
from roamcheck.app.pages.view import Passage
from roamcheck.checker.counterexamples.traces.verdict_cause import cause_line
from roamcheck.checker.support.html import prose
from support.trace_kinds import KINDS, ROOT, trace_of
from support.truth.reading import Audit


def words(text):
    return " ".join(text.split())


@pytest.mark.parametrize("kind", KINDS)
def test_headline_and_clues_are_the_terminals(kind):
    trace = trace_of(kind)
    view = view_of(trace)
    statement = view.sentence.removeprefix(trace.outcome).removeprefix(": ")
    assert statement or view.sentence == "hears is reachable"
    assert cause_line(trace).startswith(statement)
    assert view.sentence in words(trace.text())
    assert view.is_failure == (kind != "goal")
    assert view.clues == trace.clues
    for clue in trace.clues:
        assert clue.text in view.rows[view.step_numbers.index(clue.step)].remarks


@pytest.mark.parametrize("kind", ["scenario", "scenario lasso", "loss", "variant"])
def test_sentences_of_a_scenarios_page_are_true(kind):
    audit = Audit()
    audit.read_page(trace_of(kind), view_of(trace_of(kind)))
    assert audit.claims
    assert audit.false + audit.unknown == []


def test_a_property_that_fails_does_not_read_as_a_fact():
    sentence = view_of(trace_of("network")).sentence
    assert sentence == 'arrives is violated: it is not true that "the event has arrived"'


@pytest.mark.parametrize(
    ("kind", "drops"), [("scenario", {15: "e1"}), ("pubsub", {3: "e1:a@b2"}), ("written state", {})]
)
def test_a_step_says_that_it_drops_the_event_unless_it_stores_it(kind, drops):
    view = view_of(trace_of(kind))
    assert {number: row.drops for number, row in enumerate(view.rows) if row.drops} == drops
    assert "".join(page.step_items(view)).count("is dropped</i>") == len(drops)


def test_a_page_leads_to_a_loss_that_no_clue_names(monkeypatch):
    monkeypatch.setattr("roamcheck.Trace.clues", ())
    trace = replace(trace_of("loss"))
    [number] = [step.number for step in trace.steps if step.action == "lose"]
    view = view_of(trace)
    assert page.opening_row(view) == number < trace.length
    assert f'data-step="{number}"' in page.deviation_list(view)


def test_a_long_list_of_losses_keeps_those_that_a_clue_names():
    view = view_of(trace_of("scenario"))
    losses = tuple(Passage([row], "lost") for row in range(1, 12))
    markup = page.deviation_list(replace(view, losses=losses))
    assert "11 messages" in markup
    assert markup.count("<li>") == page.MAX_LOSSES
    assert f'data-step="{view.marked_row}"' in markup


def test_the_first_row_shows_a_written_state():
    first = view_of(trace_of("written state")).rows[0]
    assert "b1.directions: {s1: b2} → {s1: (lost)}" in first.changes
    assert view_of(replay(ROOT / "traces" / "figure-2a.jsonl")).rows[0].changes == ()


def test_names_are_set_as_code_but_a_users_backticks_stay():
    def markups(kind):
        trace = trace_of(kind)
        return page.render_page(view_of(trace), "", ""), trace._repr_html_().split("<details><")[0]

    for markup in markups("written state"):
        assert '<code class="inline">queues</code>' in markup
        assert "`queues`" not in markup
    assert all(escape("a `bad` <b>message</b>") in markup for markup in markups("exception"))
    assert all('class="inline"' not in markup for markup in markups("backticks"))
    assert prose("`<b>` ` x") == '<code class="inline">&lt;b&gt;</code> ` x'
